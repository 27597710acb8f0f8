// Package subject erases the data of one person (a data subject, as in the GDPR), or moves it to another region.
//
// A region is a geo-partition of a fabric that only some locations store. A customer's documents in region "eu" have keys that begin
// with, say, "eu:ana". That prefix is the subject's name. All locations of the region accept writes and replicate them
// asynchronously, so one delete is not enough: a concurrent update would bring a document back, and the bytes would stay on disk.
// The steps below therefore wait until a write is stable, which means that every location of the region has it.
//
// An erasure first closes the name, so that writes to it fail. It deletes documents until the last deletion is stable and none is
// left. Then each location purges: it rewrites its files, so that the bytes are gone too, and confirms that it has done so.
//
// A move stops writes too, and offers the rows to the target region under a new name, in pages. If the target imports them, the old name
// is closed and cleaned up as in an erasure. If the target refuses, the old name accepts writes again.
//
//	open ──Move──> moving ──stable──> Offer ──> the target imports or refuses, once, and answers when that is stable
//	 │ ^                                          │
//	 │ └────────────── refused ───────────────────┤
//	 └──Erase──> closed <────── imported ─────────┘
//	               │ remove documents until a removal is stable and none is left
//	            removed ──stable──> each location purges and confirms ──> purged
//
// Each name has a progress record. One location at a time owns that record; it alone may write it, and it drives the steps. A State
// plans each step from what the region has stored, and returns a transaction or a message. It keeps nothing in memory, so no
// progress is lost when a location crashes or is removed by force. A Runner commits the transactions and sends the messages in
// production; the simulator does so in virtual time.
//
// # Stored form
//
// Two system collections hold the progress. The name must be erased too, so their keys use its HASH (region.RecordKey).
//
//	reserved.Subjects       HASH           the progress record, a linearizable document
//	reserved.Confirmations  a:HASH         the owner has steps to take; holds the name until the documents are removed
//	                        p:HASH         the locations have to purge
//	                        c:HASH:ORIGIN  the location with the replica ID ORIGIN has purged
//	                        s:HASH:ORIGIN  that location has deleted the points that a move has copied
//	                        m:ORIGIN       the last move that this location has imported or closed
//	                        l:LOCATION     its live queries have stored rows of this shard (package api)
//
// Only the progress record, m: and l: outlive the work. Every transaction but the confirmation of a purge is conditional on the record's
// revision, so a plan from a stale state fails.
//
// After a move, the old name's record holds the new name. A later erasure clears it there and begins another round of purges.
package subject

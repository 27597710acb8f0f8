// Package subject moves data subjects between regions and erases them.
//
// A data subject is a person with the rows that are filed under their name, which is the key prefix REGION:ID. A move gives the
// subject a new name. A closed name takes no more writes. A write is stable once every location of the region (member) has it.
// A removal deletes documents; a purge then rewrites a member's files, so that the bytes are gone too.
//
// A record holds the progress for one name. Only one member at a time, the record's home, is allowed to write it.
//
// A State plans each step from what the region has stored, and returns a transaction or a message. It keeps nothing in memory, so
// a crash or an eviction loses no progress. A Runner commits and sends them in production; the simulator does so in virtual time.
//
//	open ──Move──> moving ──stable──> Offer ──> the target imports or refuses, once, and answers when that is stable
//	 │ ^                                          │
//	 │ └────────────── refused ───────────────────┤
//	 └──Erase──> closed <────── imported ─────────┘
//	               │ remove documents until a removal is stable and none is left
//	            removed ──stable──> each member purges and confirms ──> purged
//
// # Stored form
//
// HASH is region.RecordKey of the subject's name.
//
//	reserved.Subjects       HASH           the record, a linearizable (strong) document; its home takes the steps
//	reserved.Confirmations  a:HASH         the home has steps to take; holds the name until the documents are removed
//	                        p:HASH         members have to purge
//	                        c:HASH:ORIGIN  the member with that number (clock.Origin) has purged
//
// Only the record outlives the work. Every transaction but a confirmation is conditional on the record's revision, so a plan
// from a stale state fails.
//
// The record of a moved subject holds its new name. An erasure clears that name and begins another round of purges.
package subject

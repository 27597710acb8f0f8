// Package replicated keeps the key-value stores of several machines equal, by sending every write batch through a raft log.
// The machines form one raft group, and together serve one location (a site of the database).
//
// The leader of the log commits a claim, a record that begins its epoch as the writer. Each of its later commits renews a
// lease, during which it may read without asking the others. It gets an Owner: a kv.DB whose Apply returns when a majority has the batch
// on disk and this machine has applied it. Every machine applies the same batches in the same order.
//
// # Guarantees
//
//   - A store holds only committed batches. Nothing is ever rolled back, and any machine can send a copy of its store to another.
//   - A batch takes effect only while the claim of its Owner is the latest in the log.
//   - If Owner.Confirm returns nil, no later Owner existed when it was called. This assumes that the monotonic clocks
//     of two machines differ by less than a tenth in speed. Writes and Owner.Verify assume nothing about clocks.
//   - An Owner never reads a batch that a later Owner wrote: its reads fail once its epoch has ended.
//   - A replica whose disk has failed sends nothing more. A leader whose log or store hangs for ten seconds is replaced.
//
// # Reads at followers
//
// A follower gets a log position (Commit) from Owner.ReadIndex and waits for it with Replica.Await. Its store then has all that the
// leader's store had at the time of ReadIndex.
// The leader announces a commit only after it has applied it, so a later read at any machine sees at least as much. Across a
// change of the leader, that needs an election Timeout above the lease of 200 ms, and the Owner must be closed before a Transfer
// of leadership.
//
// # Delegates
//
// To spread the load, the leader can let another machine write some keys; the caller decides which. The leader holds a Grant, and
// the other machine a Delegate, which sends its batches to Grant.Apply. Grant.Revoke commits a fence, a record that ends the grant in
// the log. The next writer of those keys may begin when Grant.Revoke has returned nil.
//
//   - A Delegate begins with all batches that preceded its Grant, and reads its own.
//   - No batch of a Delegate follows the fence that Revoke commits.
//   - A Delegate never reads a batch that follows its fence or the end of its owner's epoch.
//
// A fence is stored as a leaseRecord whose data is the number of the grant; releases without delegates ignore that data.
//
// # Registers
//
// A Register is a raft group of its own, whose members are locations. It keeps small records that are only compared and set, and shares
// nothing with the above but the form of its entries.
//
// # Storage
//
// The log has a store of its own, and only that one is synced for each batch. Each batch also writes its log Position, from which
// a restart continues. A raft snapshot holds no data, only the position that the store had synced: a machine that is behind it
// fails with ErrBehind, and copies another machine's store (ReceiveCopy) before it starts again.
package replicated

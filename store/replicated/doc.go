// Package replicated keeps the stores of several machines equal, by sending every batch through a raft log.
//
// The leader of the log commits a claim, and gets an Owner: a kv.DB whose Apply returns when a majority has the batch
// on disk and this machine has applied it. Every machine applies the same batches in the same order.
//
// # Guarantees
//
//   - A store holds only committed batches. Nothing is ever rolled back, and any machine can serve a copy.
//   - A batch counts only while the claim of its Owner is the latest in the log.
//   - If Owner.Confirm returns nil, no later Owner existed when it was called. This assumes that the monotonic clocks
//     of two machines differ by less than a tenth in speed. Writes assume nothing about clocks.
//   - An Owner never reads a batch of a later one: its reads fail once it has ended.
//   - A replica whose disk has failed sends nothing more. A leader whose log hangs for ten seconds is replaced.
//
// # Storage
//
// The log has a store of its own, and only that one is synced for each batch. Each batch also writes the Position, from which
// a restart continues. A raft snapshot holds no data, only the position that the store had synced: a machine that is behind it
// fails with ErrBehind, and takes a copy (ReceiveCopy) before it starts again.
package replicated

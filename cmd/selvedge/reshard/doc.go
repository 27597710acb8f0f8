// Package reshard copies a collection into a sharded one while it takes writes. It is an ordinary client: it notes a position in the
// change feed, copies an export, and then copies again each row that the feed names.
//
// Guarantees: every step can be repeated, and the checkpoint is in the target's metadata, so any computer can resume. Memory does not grow
// with the collection. A copy finishes only if no location can write the source any more, and both collections have the same rows.
// The server refuses the writes of a command once another has taken over.
//
// Not guaranteed: that an unfinished target shows any one state of the source, or keeps its constraints.
package reshard

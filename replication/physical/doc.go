// Package physical replicates the stored keys of a fabric between the replica sets of one location, and hands the fabric from one set
// to another.
//
// One set has the serving copy. While other sets have passive copies, each batch of the serving copy also appends its operations to a
// redo log. A passive copy pulls the keys page by page, and the log from the moment of its first page. It then equals the serving copy
// byte for byte, including the location's replica id, local collections and subscriptions. Other locations count no additional member.
//
// A move ends with a handover: a record of the log that names the next serving set. It is the last write of the source, and the target
// serves once it has applied it. So at most one copy takes writes, also after a crash, and no clock decides.
//
//	source: BeginMove ... Read ... HandOver ... Read ... Remove
//	target: CreatePassive ... Request, Ingest ... Request, Ingest: Status.Serving
//
// The package starts no goroutine and has no network. Package node and the simulator carry each Request and Reply, which may be lost,
// repeated or late. Both take their decisions from Status.Next and the other methods of Status.
//
// # Formats
//
//	'n' 'o' NUMBER 's'   the state of a copy, as JSON with a version
//	'n' 'o' NUMBER 'p'   its Position: offset and hash, 8 bytes each
//	'f' NUMBER 'P' OFFSET   a record: the version, the hash of the position before it (8 bytes), and operations
//
// An operation is a kind (1 byte), a key without the fabric's prefix, and a value, both with their lengths.
package physical

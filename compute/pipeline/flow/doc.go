// Package flow runs the programs that package pipeline has parsed. It turns events into rows, one step at a time.
//
// A Run is the state of one partition of the input: its open windows and its event time. It is pure: the caller commits the changed cells
// of its state table and its Header in the transaction that stores the rows and the position in the stream, and continues with Open.
//
// # Terms
//
//   - A step is one call of Run.Do, and one transaction. A step that reaches its size limits is "full", and leaves the rest for the next one.
//   - The state table is an ordered key-value store, and a cell is one of its entries. A timer is a cell that is ordered by its due time.
//   - A part is the rows with one key of PARTITION WITH. One Run has many parts. A window "with a length" counts rows instead of time.
//   - A fabric is a database, and a location is a site that replicates it. An origin identifies a location until it leaves, is evicted or is restored.
//   - A preview, or provisional row, is an early result of a window that waits only for unreachable locations.
//   - A scope is the encoded key of a group: its key of PARTITION WITH, followed by its values of GROUP BY or its join key.
//   - The depth of a row is a hop count through pipelines, with which the caller ends loops.
//   - Language 1 and 2 are versions of the pipeline language. "Version 1" is unrelated: it is the older format of the state.
//
// # Guarantees
//
//   - How events are divided into steps changes nothing: the rows are the same, in the same order, and so are the late events.
//   - Opening the stored state again does not change the results either, nor does the size of the cache.
//   - An event that cannot be processed is a Fault, and does not affect the others.
//
// # Time
//
// Windows use event time. Each origin has a clock: the highest event time seen from it, but never later than
// the time of publication. The clock advances with real time while the origin is idle. Events more than a minute ahead of their
// publication, and messages that do not fit their declaration, do not move it. The watermark is the slowest clock minus the lateness of
// the program. A window closes when the watermark reaches its end. Further events for it are late: they are counted and dropped.
//
// # State
//
// A query is a chain of operators (operator.go). Each group, buffered row, distinct value, partial match and timer is one cell, whose key is
// query id | slot of the operator | key space | the rest. The comment of each operator lists its key spaces as "key -> value",
// with | for concatenation. "part" there is the key of PARTITION WITH.
// The cells take at most Run.MaxBytes, and events that need more are faults.
//
// New, Resume and State keep the same cells in memory, and store them as one record of at most MaxStateBytes (version1.go).
package flow

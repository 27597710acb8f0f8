// Package flow is a stream processor. It runs the continuous queries that package pipeline has parsed, such as a count of clicks per user
// and minute, and turns input events into output rows.
//
// A Run is the state of one partition of the input: its open windows and its event time. It keeps a Header and a state table, an ordered
// key-value store whose entries are called cells. A Run commits nothing itself. After each step, which is one call of Run.Do, the caller
// commits the changed cells, the Header, the output rows and the input position in one transaction. Open resumes from that state.
//
// # Terms
//
//   - A step that reaches its size limits is "full", and leaves the rest for the next one.
//   - A timer is a cell that is ordered by its due time.
//   - The clause PARTITION WITH runs a query separately for each value of a key. A part is the rows with one value; a Run has many parts.
//   - A window "with a length" counts rows instead of time.
//   - A preview, or provisional row, is an early result of a window that waits only for unreachable locations.
//   - A scope is the encoded key of a group: its key of PARTITION WITH, followed by its values of GROUP BY or its join key.
//   - The depth of a row is a hop count through pipelines, with which the caller stops pipelines that feed each other.
//   - Language 1 and 2 are versions of the pipeline language. "Version 1" is unrelated: it is the older format of the state.
//
// # Guarantees
//
//   - How events are divided into steps changes nothing: the rows are the same, in the same order, and so are the late events.
//   - Opening the stored state again does not change the results either, nor does the size of the cache.
//   - An event that cannot be processed is a Fault (a dead letter), and does not affect the others.
//
// # Time
//
// Windows use event time. Every location can publish events, and they replicate with different delays. So there is one clock per origin,
// the replica id that a location has until it leaves, is evicted or is restored. The clock is the highest event time seen from that
// origin, but never later than the time of publication. It advances with real time while the origin is idle. Events more than a minute
// ahead of their publication, and messages that do not fit the declared fields, do not move it.
//
// The watermark is the slowest clock minus the program's allowed lateness. A window closes when the watermark reaches its end. Further
// events for it are late: they are counted and dropped.
//
// # State
//
// A query is a chain of operators (operator.go). Each group, buffered row, distinct value, partial match and timer is one cell, whose key is
// query id | slot of the operator | key space | the rest. The comment of each operator lists its key spaces as "key -> value",
// with | for concatenation. "part" there is the key of PARTITION WITH.
// The cells take at most Run.MaxBytes, and events that need more are faults.
//
// New keeps the same cells in memory. Open also imports the single record of earlier releases (version1.go).
package flow

// Package flow runs pipelines (package pipeline reads them): events in, rows out, a step at a time.
//
// A Run is what one slice of a stream has come to: open windows, and the clock of its events. It is pure: whoever runs it stores what State
// gives in the transaction that stores the rows and the position in the stream, and goes on with Resume.
//
// # Guarantees
//
//   - How events are divided into steps changes nothing: the rows are the same, in the same order, and so are the late events.
//   - State and Resume change nothing either.
//   - An event that cannot be taken in is a Fault, and the others go on.
//
// # Time
//
// Windows go by the time of events. The clock of an origin is the highest event time seen, but never later than the publication, and
// goes on with the time while the origin is silent. Events more than a minute ahead of their publication, and messages that do not fit their
// declaration, do not move it. The watermark is that of the slowest origin, less the lateness of the program. A window closes
// when the watermark reaches its end. Events for it are late then: they are counted and dropped.
//
// # Limits
//
// MostState bytes for the windows of a slice. Events that need more are faults.
package flow

// Package sandbox runs functions with the engines of packages quickjs and wasi. A Pool runs
// them in this process and reuses instances. A Process runs them in a child process, which
// can be killed. An action is a function that runs
// several transactions, and may wait for other servers between them.
//
// # Guarantees
//
//   - Only calls of functions with the same key share an instance, one after another.
//   - A Process answers within its limits whatever a function does: a function that ignores a stop is killed with the process.
//     Other functions that ran in it get ErrLost: they have returned no result, and can be called again in a new process.
//   - An action shares its process only with actions, and tenants share one only when more than four run actions at once.
//   - A call of an Exclusive shares its process with no other running call.
//   - Tenants get call slots in a Process in turn, so none keeps others from running. An action that waits holds no slot.
//   - A function that nobody has called for 30 seconds has no instance. A Process that nobody has called for a minute has ended,
//     or for 15 minutes if it has compiled shared modules.
//
// # Frames
//
// A Process and its child exchange frames. Most calls have their own pair of pipes, a lane.
// The others share the standard input and output, which also carry cancellations.
//
//	| length of the rest | call    | kind   | content |
//	| 4 bytes            | 4 bytes | 1 byte |         |
//
// The child begins with a frame of noCall, when it is ready. A call begins with kindCall (key, name, export, the key of the shared script, and event), and
// ends with kindDone. Between them the child may make host calls (kindHostCall: method, arguments), one at a time, and gets
// kindHostReply for each. Numbers are little-endian; a string is preceded by its length in 4 bytes.
package sandbox

import (
	"errors"

	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// Function is code that can be called.
type Function struct {
	Key    string                 // identifies the code and its tenant
	Name   string                 // the module name in errors
	Tenant string                 // call slots are shared fairly among tenants
	Export string                 // the export to call with a JSON array of arguments; empty for the default export
	Module bool                   // the code is WebAssembly instead of JavaScript
	Nested bool                   // a nested call, which needs no slot of its own
	Source func() (string, error) // called if no instance exists
	Shared quickjs.Shared         // the script that runs before the code, if any

	quickjs.Options
}

// Errors besides those of package quickjs.
var (
	ErrStart  = errors.New("the sandbox process failed to start: the log of the location has the cause")
	ErrLost   = errors.New("the sandbox process was killed because of another function: call again")
	ErrClosed = errors.New("the location is shutting down")
)

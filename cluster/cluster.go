// Package cluster holds the protocols by which locations join a fabric, leave it and are evicted from it, and by which the role of
// its anchor moves. The anchor is the member that decides on membership. Each move of that role begins a new epoch.
//
// Each join starts a new incarnation of the location, with a new number: its origin, or identity. A fabric's list names the locations
// that should hold it, and is stored in the directory (package listing). The member table has those that have joined.
//
// # Shape
//
// A run of a protocol is a state machine at one location. Next takes the Outcome of the
// previous Effect, zero at first, and returns the next Effect. Done is the last. The caller
// performs the effects: package node over the network and on disk, and package sim in
// virtual time.
//
//	        Next(now, Outcome)
//	runner ────────────────────► Join, Admit, Evict, MoveAnchor, …
//	       ◄────────────────────
//	              Effect
//
// A run holds no state that must survive a crash. It reads the member table before each
// step, so a restarted run sees what an earlier one has done.
//
// # Guarantees
//
//   - A location that repeats its request to join, with the same nonce, gets the same identity: also after its anchor has
//     crashed between the join and the answer. No other location gets that identity.
//   - No location learns of a membership change before it is durable.
//   - A location leaves gracefully only after every other member has reported that it has all of that location's commits.
//
// # Not guaranteed
//
// A run may not end while the anchor, or a member that must report, is unreachable. A new
// location that proposed no identity and lost the reply is refused if the anchor has moved
// since. The identity that was admitted for it must then be evicted.
//
// # Units and errors
//
// Times are milliseconds of a monotonic clock. A refusal is a *mesh.CallError with one of
// the codes below. Other errors mean that a location was unreachable or a change could not
// be committed, and may be transient.
package cluster

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// Methods of calls between locations.
const (
	MethodJoin   = "join"
	MethodEvict  = "evict"
	MethodAnchor = "anchor"
)

// Codes of refusals.
const (
	CodeNoFabric = "no-fabric" // the fabric is not at the location that was asked
	CodeRefused  = "refused"   // asking again does not help
	CodeNoMember = "no-member" // the named location is not a member
	CodeNotYet   = "not-yet"   // a later attempt may succeed
	CodeLate     = "late"      // the run was cancelled before the other members had caught up
)

// Effect is the next action that a run asks its caller to perform.
type Effect interface{ effect() }

// Call sends a request to another location. Its Outcome has the reply.
type Call struct {
	Address string
	Method  string
	Body    []byte
	Timeout int64 // milliseconds
}

// Append durably commits a membership change at this location.
type Append struct {
	Change member.Change
	// Cause is the anchor's failure, if this location commits in its place on an operator's order.
	Cause error
}

// Flush makes earlier local commits durable.
type Flush struct{}

// Remember durably records the join request to which an origin is assigned, before the anchor grants it. See Fabric.Remembered.
type Remember struct {
	Name string // of the location
	Admission
}

// Sleep waits. Its Outcome has an error if the run is cancelled first.
type Sleep struct{ Millis int64 }

// Await waits until an entry of another location is applied here.
type Await struct{ Stamp clock.Stamp }

// Gate enables (Open) or disables writes to the fabric while this location leaves it. Final means that the other members have
// all local commits and that the departure cannot be undone.
type Gate struct{ Open, Final bool }

// Done ends the run.
type Done struct {
	Body []byte // the reply to the calling location
	Err  error
}

func (Call) effect()     {}
func (Append) effect()   {}
func (Flush) effect()    {}
func (Remember) effect() {}
func (Sleep) effect()    {}
func (Await) effect()    {}
func (Gate) effect()     {}
func (Done) effect()     {}

// Outcome is the result of an effect.
type Outcome struct {
	Body []byte // the reply to a Call
	Err  error
}

// Admission links an identity to the join request that received it.
type Admission struct {
	Nonce  string       `json:"nonce"`
	Origin clock.Origin `json:"origin"`
}

// Fabric is the local state of a fabric that a run reads.
type Fabric interface {
	ID() string
	Title() string // the name for messages
	// Members returns this location's origin (the number of its incarnation) and the member table. The newest changes may not
	// be durable yet.
	Members() (self clock.Origin, members member.Table)
	// Address returns the address at which a member takes calls.
	Address(m member.Member) string
	// Remembered returns the last admission that this anchor recorded for a location.
	Remembered(name string) (Admission, error)
	// Up reports whether a location is connected.
	Up(name string) bool
	// LaggingMember names a member that has not reported all local commits, or is empty.
	LaggingMember() string
	// End returns the time of the last local commit.
	End() clock.Time
	// WritesRefused returns why this location must not commit, or nil.
	WritesRefused() error
}

// refuse ends a run with a refusal.
func refuse(code, format string, args ...any) Done {
	return Done{Err: &mesh.CallError{Code: code, Message: fmt.Sprintf(format, args...)}}
}

// doneWithReply ends a run with a reply.
func doneWithReply(v any) Done {
	body, err := json.Marshal(v)
	return Done{Body: body, Err: err}
}

// isPermanentRefusal reports whether err is a permanent refusal.
func isPermanentRefusal(err error) bool {
	var call *mesh.CallError
	return errors.As(err, &call) && call.Code == CodeRefused
}

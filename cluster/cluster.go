// Package cluster holds the protocols that change which locations replicate a fabric: joining, leaving, and eviction, which
// removes a location without its cooperation. One member, the anchor, decides on these changes and commits them to the fabric's
// replicated member table. A further protocol hands the anchor's role to another member, which begins a new epoch. The member
// table has the locations that have joined; the fabric's list (package listing) names those that should hold it.
//
// For example, a location joins by sending a request with a nonce, and optionally the replica id that it wants. The anchor
// chooses an unused replica id (a clock.Origin), stores it with the nonce, commits the join and replies. A location that leaves and
// joins again gets a new replica id.
//
// # Shape
//
// A run of a protocol is a state machine at one location. Next takes the Outcome of the
// previous Effect, zero at first, and returns the next Effect. Done is the last. The caller
// performs the effects: package internal/location/membership over the network and on disk,
// and package sim in virtual time.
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
//   - A location that repeats its request to join, with the same nonce, gets the same replica id, even if the anchor has
//     crashed between the join and the answer. No other location gets that id.
//   - No location learns of a membership change before it is durable.
//   - A location leaves gracefully only after every other member has reported that it has all of that location's commits.
//
// # Not guaranteed
//
// A run may wait forever while the anchor, or a member that must report, is unreachable.
//
// Suppose that a new location proposes no replica id, the reply is lost, and another member becomes the anchor. The new anchor
// refuses the repeated request, and the replica that the first request added must be evicted. With failover, it answers the request.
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
	CodeUnlisted = "unlisted"  // the location is neither a member of the region nor on its list; like CodeNotYet otherwise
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

// Append durably commits a membership change at this location. The caller runs a Decide for it, unless that is where it comes from.
type Append struct {
	Change member.Change
	// Cause is set if an operator has forced this location to commit in place of the anchor. It says why the call to the anchor failed.
	Cause error
}

// Confirm waits until a deputy has all local commits.
type Confirm struct{}

// Flush makes earlier local commits durable.
type Flush struct{}

// SaveAdmission durably stores the nonce and replica id of a join before the anchor commits it, so that the anchor recognizes a
// repeated request after a crash. Fabric.StoredAdmission reads it back.
type SaveAdmission struct {
	Name string // of the location
	Admission
}

// Sleep waits. Its Outcome has an error if the run is cancelled first.
type Sleep struct{ Millis int64 }

// Await waits until another location's commit with this timestamp is applied here.
type Await struct{ Stamp clock.Stamp }

// Gate enables (Open) or disables writes to the fabric while this location leaves it. Final means that the other members have
// all local commits and that the departure cannot be undone.
type Gate struct{ Open, Final bool }

// Done ends the run.
type Done struct {
	Body []byte // the reply to the calling location
	Err  error
}

func (Call) effect()          {}
func (Append) effect()        {}
func (Confirm) effect()       {}
func (Flush) effect()         {}
func (SaveAdmission) effect() {}
func (Sleep) effect()         {}
func (Await) effect()         {}
func (Gate) effect()          {}
func (Done) effect()          {}

// Outcome is the result of an effect.
type Outcome struct {
	Body []byte // the reply to a Call
	Err  error
}

// Admission links a replica id to the join request that received it.
type Admission struct {
	Nonce  string       `json:"nonce"`
	Origin clock.Origin `json:"origin"`
}

// Fabric is the local state of a fabric that a run reads.
type Fabric interface {
	ID() string
	Title() string // the name for messages
	// Members returns this location's replica id and the member table. The newest changes may not be durable yet.
	Members() (self clock.Origin, members member.Table)
	// Address returns the address at which a member takes calls.
	Address(m member.Member) string
	// StoredAdmission returns the last admission that this anchor recorded for a location.
	StoredAdmission(name string) (Admission, error)
	// Up reports whether a location is connected.
	Up(name string) bool
	// LaggingMember names a member that has not yet reported that it has all local commits, or is empty.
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

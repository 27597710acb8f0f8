package cluster

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// An eviction removes a location from a fabric without its cooperation, say because it is lost for good. Of the locations that replicate a
// fabric (its members), only one, the anchor, commits evictions. The others forward the request to it.

// anchorTimeout is how long a call waits before the anchor counts as unreachable, in milliseconds.
const anchorTimeout = 2000

// EvictRequest asks the anchor to evict a location.
type EvictRequest struct {
	Fabric, Location string
	// Origin is the replica id to evict; a location gets a new one each time it joins. Zero means its current one.
	Origin clock.Origin `json:",omitempty"`
	// Departs is set if the location itself asks, after it has handed over its commits.
	Departs bool `json:",omitempty"`
}

// Evict is the state machine of one eviction. It does no I/O itself.
type Evict struct {
	Fabric  Fabric
	Request EvictRequest

	begun  bool
	anchor string // the anchor that was called; empty if it is this location
}

// Next returns the next action for the caller to perform, given the outcome of the last one: Call sends the request to the anchor, Append
// commits the eviction here, and Done ends the run.
func (e *Evict) Next(_ int64, last Outcome) Effect {
	if e.begun {
		return Done{Err: e.wrapError(last.Err)}
	}
	e.begun = true
	self, members := e.Fabric.Members()
	anchor, ok := members.ByOrigin(members.Anchor())
	if !ok {
		return Done{Err: fmt.Errorf("fabric %s has no anchor known to this location", e.Request.Fabric)}
	}
	if anchor.Origin != self {
		e.anchor = anchor.Name
		return callAnchor(e.Fabric, anchor, MethodEvict, e.Request)
	}
	m, isMember := members.ByName(e.Request.Location)
	switch {
	case !isMember:
		return refuse(CodeNoMember, "location %q is not a member of fabric %q", e.Request.Location, e.Fabric.Title())
	case e.Request.Origin != 0 && m.Origin != e.Request.Origin:
		return Done{} // that replica is already gone; the location has since joined again under a new id
	}
	// A member that still runs may be confirming answers. That includes one that leaves the planet, which evicts itself from each fabric.
	departs := e.Request.Departs || members.Failover().On() && e.Fabric.Up(m.Name)
	return Append{Change: member.Change{Kind: member.Evict, Origin: m.Origin, Departs: departs}}
}

func (e *Evict) wrapError(err error) error {
	switch {
	case err == nil:
		return nil
	case e.anchor == "":
		return &mesh.CallError{Code: CodeRefused, Message: fmt.Sprintf("fabric %s: %v", e.Fabric.Title(), err)}
	}
	return fmt.Errorf("evicting %s from fabric %s: %w", e.Request.Location, e.Fabric.Title(), anchorUnreachable(e.anchor, err))
}

func callAnchor(f Fabric, anchor member.Member, method string, request any) Effect {
	body, err := json.Marshal(request)
	if err != nil {
		return Done{Err: err}
	}
	call := Call{Address: f.Address(anchor), Method: method, Body: body, Timeout: anchorTimeout}
	if _, members := f.Members(); !members.Failover().Voters.IsZero() {
		call.Timeout += DecisionTimeout
	}
	return call
}

// anchorUnreachable adds advice for the operator to the error of a call to the anchor. It leaves refusals unchanged.
func anchorUnreachable(anchor string, err error) error {
	var call *mesh.CallError
	if errors.As(err, &call) {
		return err
	}
	return fmt.Errorf("the fabric's anchor %s, which decides on its members, cannot be reached: try again when it can, or, when it is gone for good, "+
		"let another member take over first (location anchor NAME --force): %w", anchor, err)
}

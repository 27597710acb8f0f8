package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// One of the locations that replicate a fabric, the anchor, decides which others join or are removed. This file hands that role to
// another member, which begins a new epoch. Normally the anchor commits its own successor. Another location commits the change only if an
// operator declares the anchor lost (Force or Gone). Nothing but that declaration prevents two anchors from deciding at once.
// An automatic takeover is ordered by the voters instead; see Decide.
//
// MoveAnchor runs at the requesting location, and PassAnchor at the anchor. Neither does I/O: Next returns an Effect, such as a call or a
// commit, and the caller performs it and passes the Outcome back. A member's Origin is its replica id.

// AnchorRequest asks the anchor to hand its role to another location.
type AnchorRequest struct {
	Fabric   string `json:"fabric"`
	Location string `json:"location"`
	// Epoch is the anchor epoch that the sender knows. The receiver may not have learned yet
	// that it is the anchor.
	Epoch uint16 `json:"epoch,omitempty"`
}

// MoveAnchor is the state machine that makes a location the anchor of a fabric.
type MoveAnchor struct {
	Fabric  Fabric
	Request AnchorRequest
	// Force lets the location take over if the anchor does not answer. MoveAnchor must then run at that location.
	Force bool
	// Gone declares that the current anchor will not return. The location takes over without asking it.
	Gone bool

	state     moveState
	oldAnchor member.Member
	newAnchor member.Member
}

// moveState is the phase of a MoveAnchor run.
type moveState uint8

const (
	moveStart moveState = iota
	moveAwaitReply
	moveDone
)

// Next takes the outcome of the previous effect and returns the next effect.
func (a *MoveAnchor) Next(_ int64, last Outcome) Effect {
	switch a.state {
	case moveStart:
		return a.begin()
	case moveAwaitReply:
		return a.onReply(last)
	}
	return Done{Err: last.Err}
}

// Check returns the refusals that follow from the membership alone, so it also works on a read-only replica.
func (a *MoveAnchor) Check() error {
	self, members := a.Fabric.Members()
	local, _ := members.ByOrigin(self)
	var joined, known bool
	a.newAnchor, joined = members.ByName(a.Request.Location)
	a.oldAnchor, known = members.ByOrigin(members.Anchor())
	asksAnchor := a.oldAnchor.Origin != a.newAnchor.Origin && a.oldAnchor.Origin != self && !a.Gone
	switch {
	case !joined:
		return refuseNonMember(a.Fabric, a.Request.Location).Err
	case !known:
		return refuse(CodeRefused, "fabric %q is still being copied to this location", a.Fabric.Title()).Err
	case asksAnchor && a.Force && a.newAnchor.Origin != self:
		return refuse(CodeRefused, "a takeover is committed by the location that takes over: ask %s for it, not %s", a.newAnchor.Name, local.Name).Err
	}
	return nil
}

func (a *MoveAnchor) begin() Effect {
	if err := a.Check(); err != nil {
		return Done{Err: err}
	}
	self, members := a.Fabric.Members()
	switch {
	case a.oldAnchor.Origin == a.newAnchor.Origin:
		return Done{}
	case a.oldAnchor.Origin == self || a.Gone:
		return a.commitHandover(nil)
	}
	a.state, a.Request.Epoch = moveAwaitReply, members.Epoch()
	return callAnchor(a.Fabric, a.oldAnchor, MethodAnchor, a.Request)
}

func refuseNonMember(f Fabric, location string) Done {
	return refuse(CodeNoMember, "location %q is not a member of fabric %q", location, f.Title())
}

// onReply handles the anchor's reply.
func (a *MoveAnchor) onReply(last Outcome) Effect {
	var committed Stamp
	err := last.Err
	if err != nil {
		err = anchorUnreachable(a.oldAnchor.Name, err)
	} else if err = json.Unmarshal(last.Body, &committed); err != nil {
		err = fmt.Errorf("answer of the anchor %s: %w", a.oldAnchor.Name, err)
	}
	if err == nil {
		a.state = moveDone
		return Await{clock.Stamp(committed)} // until the handover has replicated here
	}
	if !a.Force || !isAnchorLost(last.Err) {
		return Done{Err: err}
	}
	return a.commitHandover(err)
}

// isAnchorLost reports whether the result of a call allows a takeover: the anchor is silent, lacks the fabric or cannot commit. One that
// has evicted the successor still decides.
func isAnchorLost(err error) bool {
	if reply, ok := errors.AsType[*mesh.CallError](err); ok {
		return reply.Code != CodeNoMember
	}
	return err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, mesh.ErrClosed)
}

func (a *MoveAnchor) commitHandover(cause error) Effect {
	a.state = moveDone
	return passAnchor(a.Fabric, a.newAnchor, cause)
}

// passAnchor commits next as the anchor of the next epoch. In a forced takeover, cause says why the call to the anchor failed.
func passAnchor(f Fabric, next member.Member, cause error) Effect {
	if err := f.WritesRefused(); err != nil {
		return Done{Err: err}
	}
	_, members := f.Members()
	return Append{Change: member.Change{Kind: member.Anchor, Origin: next.Origin, Epoch: members.Epoch() + 1}, Cause: cause}
}

// epochPollInterval is how often a location checks whether it has become the anchor, in milliseconds.
const epochPollInterval = 20

// PassAnchor answers an AnchorRequest. It commits the successor and replies with the log
// position that includes the change.
type PassAnchor struct {
	Fabric  Fabric
	Request AnchorRequest

	passed bool
}

// Next takes the outcome of the previous effect and returns the next effect.
func (p *PassAnchor) Next(_ int64, last Outcome) Effect {
	if last.Err != nil {
		return Done{Err: &mesh.CallError{Code: CodeRefused, Message: last.Err.Error()}}
	}
	self, members := p.Fabric.Members()
	if members.Epoch() < p.Request.Epoch {
		return Sleep{Millis: epochPollInterval}
	}
	next, ok := members.ByName(p.Request.Location)
	if !ok {
		// An anchor on an old copy or an empty disk may not know the successor, and must not prevent its takeover.
		code := CodeRefused
		wasMember := slices.ContainsFunc(members.Members(), func(m member.Member) bool { return m.Name == p.Request.Location })
		if wasMember && p.Fabric.WritesRefused() == nil {
			code = CodeNoMember
		}
		return refuse(code, "location %q is not a member of %s", p.Request.Location, p.Request.Fabric)
	}
	if !p.passed && members.Anchor() != next.Origin {
		p.passed = true
		e := passAnchor(p.Fabric, next, nil)
		if done, ok := e.(Done); ok {
			return refuse(CodeRefused, "%v", done.Err)
		}
		return e
	}
	return doneWithReply(Stamp{Time: p.Fabric.End(), Origin: self})
}

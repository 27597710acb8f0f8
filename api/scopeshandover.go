package api

import (
	"context"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/regional"
)

// This file takes requests to another member while this location joins or leaves their region.

// Handovers is implemented by a regional.Directory whose regions can change their members.
type Handovers interface {
	// Handover returns the handover of a region that exists.
	Handover(regional.Ref) *locationroute.Handover
}

// holdWrite makes a write that any member could run wait while this location leaves the region. For a query it leaves that to
// Service.Query, which knows the text.
func (s scopeRouter) holdWrite() error {
	r, op := s.request, s.request.Operation
	if r.scope.region == "" || r.Call.parent == nil || !r.routed || r.scope.location != "" || r.Transaction != "" {
		return nil
	}
	keyed, beginsTransaction := op.Retry == operation.Keyed, op.Regional == operation.ByDeclaration
	if keyed && (op.Class == operation.Writes || op.Splits) || op.RunsCode || beginsTransaction { // Splits adds truncations
		return s.awaitHandover(r.context(), r.Call)
	}
	r.Call.movableQuery = keyed && op.Regional == operation.ByQuery
	return nil
}

// awaitHandover precedes the first effect of a request in a region. It fails if this location is no longer a member.
func (s *Scopes) awaitHandover(ctx context.Context, c *Call) error {
	directory, ok := s.service.Regions.(Handovers)
	if !ok || c.handover != nil {
		return nil
	}
	name := c.Fabric.Scope.Region
	h := directory.Handover(s.ref(c, name))
	if !h.TryEnter() {
		c.work.Wait(ctx, func() { h.Enter(ctx) })
	}
	c.handover = h
	if c.Fabric.WritesRefused() == nil {
		return nil
	}
	info, err := s.Find(c, name)
	if err != nil || info.Member {
		return err
	}
	c.declined = locationroute.ErrNotMember
	return s.OutsideError(c, info)
}

// AwaitHandover precedes the first effect of a resumed call, and waits while this location leaves the region. If it has left, the error is
// locationroute.ErrNotMember, which the handler must return so that the sender asks another member. Without an error, the caller must call leave.
func (k Continuations) AwaitHandover(ctx context.Context, c *Call) (leave func(), err error) {
	if c.Fabric.Scope.Region != "" {
		err = k.service.Scopes.awaitHandover(ctx, c)
	}
	if err == nil {
		return c.leaveHandover, nil
	}
	if c.leaveHandover(); c.declined != "" {
		return nil, c.declined
	}
	return nil, err
}

// leaveHandover ends the write that awaitHandover has begun, if any.
func (c *Call) leaveHandover() {
	if c.handover != nil {
		c.handover.Leave()
		c.handover = nil
	}
}

// tryOtherMember passes a failed request on if it has not run because this location is joining its region, or has left it. One that
// was forwarded goes back to its sender instead. Any other error is returned as it is.
func (s scopeRouter) tryOtherMember(err error) error {
	c, routing := s.request.Call, &s.request.Envelope.Routing
	if s.request.scope.region != "" && c.Fabric == nil {
		c.declined = s.whyNotOpened(err)
	}
	if c.declined == "" {
		return err
	}
	if routing.RegionChosen {
		e := *AsError(err)
		return e.WithCause(c.declined)
	}
	c.declined = ""
	if routing.RegionForwardable {
		s.request.scope.passedOn = true
		return s.toMember()
	}
	return err
}

// whyNotOpened explains the error of a request that has not opened its region. It is empty if another member would not help.
func (s scopeRouter) whyNotOpened(err error) locationroute.Declined {
	r := s.request
	switch code := AsError(err).Code; {
	case code == RegionUnreachable, code == ReadOnly && r.Envelope.Routing.RegionChosen:
		return locationroute.ErrCopying
	case code == OutsideRegion:
		if info, err := s.Find(r.Call, r.scope.region); err == nil && !info.Member {
			return locationroute.ErrNotMember
		}
	}
	return ""
}

package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// This file gives a locationroute.Router what it needs to change the member of a region safely. It runs on leaders, at both ends of a call.

// regionBehindTimeout is how long a member waits for what another has shown to the caller. It is short, so that even a caller with a
// short deadline learns the reason. The router asks again.
const regionBehindTimeout = 100 * time.Millisecond

var _ locationroute.KeyedDirectory = (*regionDirectory)(nil)

// IsUp implements locationroute.MemberCall. Every location replicates the system fabric, so its replication knows which ones are alive.
func (c regionCall) IsUp(location string) bool {
	return c.node.transport.StartOf(c.servingPeer(mesh.Peer{Name: location}).Name) != 0 || c.node.regions.system.Load().heard()[location]
}

// RunAt implements locationroute.MemberCall.
func (c regionCall) RunAt(ctx context.Context, location string, after clock.Vector) ([]byte, clock.Vector, error) {
	if location != c.From && c.hasOtherRouter(ctx) {
		return nil, nil, errOtherRouter
	}
	if c.Key != "" {
		c.Key = locationroute.GuardOf(ctx).Encode()
	}
	if location != c.From {
		c.Seen = after.Max(c.Seen)
		return c.send(ctx, location)
	}
	c.Seen = after
	if err := c.awaitRegion(ctx); err != nil {
		return nil, nil, err
	}
	reply, err := c.run(ctx)
	return reply, nil, err
}

// StatusOf implements locationroute.MemberCall.
func (c regionCall) StatusOf(reply []byte) int { return dispatch.ReplyStatus(c.Method, reply) }

// Succeeds implements locationroute.MemberCall.
func (c regionCall) Succeeds(ctx context.Context, location, former string) bool {
	c.System, c.Seen = nil, nil // the departure may be newer than the call
	_, err := succeedMemberCall.Over(regionChange{Change: regional.Change{Locations: []string{former}}}, func(method string, body []byte) ([]byte, error) {
		c.Method, c.Body = method, body
		reply, _, err := c.RunAt(ctx, location, nil)
		return reply, err
	})
	return err == nil
}

// awaitRegion declines the call unless this location has what the caller has seen of the region.
func (c regionCall) awaitRegion(ctx context.Context) error {
	if len(c.Seen) == 0 || c.node.routes.OtherSet(c.scope()) != "" || c.regionVector().Dominates(c.Seen) {
		return nil
	}
	h, err := c.node.regions.awaitCopy(ctx, c.ref())
	if err != nil {
		return declineUnopened(err)
	}
	ctx, cancel := context.WithTimeout(ctx, regionBehindTimeout)
	defer cancel()
	if h.fabric.Await(ctx, c.Seen) != nil {
		return locationroute.ErrBehind
	}
	return nil
}

// declineUnopened declines a call whose region has failed to open here.
func declineUnopened(err error) error {
	switch e := api.AsError(err); {
	case e.Code == api.OutsideRegion:
		return locationroute.ErrNotMember
	case errors.Is(err, errNoCopyYet):
		return locationroute.ErrCopying
	default:
		return regioncall.Declined("cannot serve it: " + e.Message)
	}
}

var _ api.Handovers = (*regionDirectory)(nil)

// Handover implements api.Handovers. A region runs on the leader while the location leaves it.
func (d *regionDirectory) Handover(ref regional.Ref) *locationroute.Handover {
	return d.routers.Of(ref).Handover()
}

// holdWrites makes clients' writes to the regions among leaving wait until release, which may be called twice. By then this location
// must be off their listings, or take writes again.
func (d *regionDirectory) holdWrites(ctx context.Context, leaving ...regional.Ref) (release func()) {
	var handovers []*locationroute.Handover
	for _, ref := range leaving {
		if ref.Region != "" {
			handovers = append(handovers, d.Handover(ref))
		}
	}
	end := locationroute.BeginHandovers(ctx, handovers...)
	return func() {
		d.version.Add(1) // the observer that invalidates the catalog may not have run yet
		end()
	}
}

// regionVector returns the version vector of the region here, or nil. It includes the writes that were acknowledged before their sync.
func (c regionCall) regionVector() clock.Vector {
	r := c.node.regions.catalog().regions[c.ref()]
	if r == nil {
		return nil
	}
	h := c.node.fabricByID(r.ID)
	if h == nil {
		return nil
	}
	return h.fabric.Core().VisibleVector()
}

// ownCopyVector returns the version vector of the copy that this set has, also while it leaves the region, or nil. Requests that ran
// in that copy have not passed the router, so a member without its writes would repeat or overtake them.
func (c regionCall) ownCopyVector() clock.Vector {
	r := c.node.regions.catalog().regions[c.ref()]
	if r == nil {
		return nil
	}
	if h := c.node.fabricByID(r.ID); h != nil && h.fabric.Here() && directory.FoundedBy(r.founders, h.fabric) {
		return h.fabric.Core().VisibleVector()
	}
	return nil
}

// succeed declines unless the named locations have left the region, and this one has all that remains of their writes.
func (c regionChange) succeed(ctx context.Context) error {
	h, err := c.node.regions.awaitCopy(ctx, c.ref)
	if err != nil {
		return regioncall.Declined("has no complete copy yet")
	}
	for _, former := range c.Locations {
		if !h.hasLeft(ctx, former) {
			return regioncall.Declined("may still get writes of " + former)
		}
	}
	return nil
}

// hasLeft reports whether the log of a location is closed in the local copy. The entry that closes a log depends on its end, so the copy
// then has every idempotency record of that location that will ever arrive. hasLeft waits briefly for a departure that is under way.
func (h *hosted) hasLeft(ctx context.Context, location string) bool {
	n := h.node
	listed, err := n.regions.reader().ListsLocation(h.reg, location)
	_, planet := n.regions.system.Load().fabric.Known()
	if _, exists := planet.ByName(location); err != nil || listed && exists { // it may have joined again without this copy knowing
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, regionCatchUpTimeout)
	defer cancel()
	isNamed := func(m member.Member) bool { return m.Name == location }
	for {
		_, members := h.fabric.Known()
		if h.holdsAll() && slices.ContainsFunc(members.Closed(), isNamed) && !slices.ContainsFunc(members.Counted(), isNamed) {
			return true
		}
		if env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil {
			return false
		}
	}
}

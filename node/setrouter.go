package node

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A locationroute.Router binds an idempotency key to the member that has got it, keeps messages in order, and reads after writes. The
// next call may begin at another replica set, so all sets use one router for a region: that of the set which serves it, or that of the
// first if the location does not store it. A set that joins a region takes over the state of the first set's router.
const (
	callRouteRegion  = "region.route"
	callExportRouter = "region.router" // regional.Ref; locationroute.RouterState
)

// errOtherRouter declines a call whose key belongs to the router of another set.
const errOtherRouter = locationroute.Declined("was not asked, because the region is moving to another set")

func (s *replicaSet) handleRouterCalls(conn *rpc.Conn) {
	conn.Handle(callRouteRegion, s.serveRoute)
	handleSetCall(conn, callExportRouter, s.exportRouter)
}

// routerSet returns the set that must route the call, or "" for this one.
func (c regionCall) routerSet(ctx context.Context, r *listedRegion) (set string) {
	n, keyed, hasChoice := c.node, c.Key != "", len(r.nearest) > 1
	switch {
	case !keyed && !hasChoice || !n.sets.hasOthers() || c.adminHandler() != nil:
		return ""
	case r.Locations[c.From] || n.fabricByID(r.ID) != nil:
		if keyed && hasChoice {
			set = n.routes.OtherSet(c.scope())
		}
	case keyed && hasChoice, locationroute.HasIdempotencyKey(c.Key): // a sole member's key matters once a second joins
		set = firstSet
	case n.sets.isFurther(): // the other calls go on without the first set, whose restart would forget them too
		if _, err := n.sets.links.connect(ctx, firstSet); err == nil {
			set = firstSet
		}
	}
	if set == n.sets.name {
		return ""
	}
	return set
}

// hasOtherRouter reports whether the call has an idempotency key that belongs to the router of another set.
func (c regionCall) hasOtherRouter(ctx context.Context) bool {
	if !locationroute.HasIdempotencyKey(c.Key) || !c.node.sets.hasOthers() {
		return false
	}
	r, err := c.node.regions.find(c.ref())
	return err == nil && c.routerSet(ctx, r) != ""
}

// routeAtSet returns again if the two sets disagree on the router, as they do for a moment during a move.
func (c regionCall) routeAtSet(ctx context.Context, set string, r *listedRegion) (reply []byte, again bool, err error) {
	if _, parent, err := c.callerVectors(); err == nil { // the first set may lack the parent
		c.Parent = parent
	}
	scope := systemID
	if r.Locations[c.From] {
		scope = r.Name
	}
	conn, err := c.awaitSet(ctx, set, scope)
	if err != nil {
		return nil, false, err
	}
	c.Timeout = mesh.TimeLeft(ctx, realClock())
	if reply, err = conn.Call(ctx, callRouteRegion, c.Encode()); err != nil {
		return nil, false, c.inDoubt("set " + set)
	}
	if reply, err = regioncall.DecodeReply(reply); !isDeclined(err) {
		return reply, false, err
	}
	again = cmp.Or(c.node.ctx.Err(), env.Sleep(ctx, c.node.env.Clock, copyPollInterval)) == nil
	return nil, again, locationroute.RegionError(c.Region, "region %q is moving to another set", c.Region)
}

// serveRoute does not pass a call on, because two sets would send it to each other during a handover.
func (s *replicaSet) serveRoute(ctx context.Context, message []byte) ([]byte, error) {
	request, err := regioncall.Decode(message)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	c := regionCall{request, s.node}
	if r, err := s.node.regions.find(c.ref()); err == nil && c.routerSet(ctx, r) != "" {
		return regioncall.EncodeReply(nil, errOtherRouter), nil
	}
	return regioncall.EncodeReply(c.route(ctx)), nil
}

// exportRouter runs on the first set. regionCall.RunAt checks the directory after a key is bound, so no key that is sent is missing.
func (s *replicaSet) exportRouter(ctx context.Context, ref regional.Ref) (state locationroute.RouterState, err error) {
	n := s.node
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	for ; err == nil; err = env.Sleep(ctx, n.env.Clock, copyPollInterval) { // passive copies see a commit before its source does
		if r, _ := n.regions.find(ref); r != nil && n.isInOtherSet(r.Listing) {
			return n.regions.routers.Of(ref).Export(ctx), nil
		}
	}
	return state, api.Fail(api.Overloaded, "set %s does not know that another set joins region %q: repeat the request", s.name, ref.Region)
}

// routerImport makes concurrent calls share one transfer.
type routerImport struct {
	lock chan struct{}
	rev  string // of the region's listing at the last transfer
}

// importRouter precedes the join of a region by a further set, and the keyed calls that the set routes until then.
func (s *replicaSet) importRouter(ctx context.Context, l listing.Listing) error {
	if !s.isFurther() || !l.IsRegion() || !l.Locations[s.node.cfg.Location.Name] || !s.mayAdopt(l) {
		return nil
	}
	ref := refOf(l.Tenant, l.Name)
	entry, _ := s.routerImports.LoadOrStore(ref, &routerImport{lock: make(chan struct{}, 1)})
	last := entry.(*routerImport)
	select {
	case last.lock <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-last.lock }()
	if last.rev == l.Rev {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, setWaitTimeout)
	defer cancel()
	state, err := callSet[locationroute.RouterState](ctx, s, firstSet, callExportRouter, ref)
	if err != nil {
		return locationroute.RegionError(ref.Region, "%s", api.AsError(err).Message)
	}
	s.node.regions.routers.Of(ref).Import(state)
	last.rev = l.Rev
	return nil
}

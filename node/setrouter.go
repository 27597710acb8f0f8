package node

import (
	"cmp"
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A locationroute.Router binds an idempotency key to the member that has got it, keeps messages in order, and reads after writes. The
// next call may begin at another replica set, so all sets use one router for a region: that of the set which serves it, or that of the
// first if the location does not store it. A set that joins a region takes over the state of the first set's router,
// and the first set takes it back when the location leaves the region.
const (
	callRouteRegion  = "region.route"
	callExportRouter = "region.router" // regional.Ref; locationroute.RouterState
	callReturnRouter = "region.return" // routerReturnRequest; routerReturn
)

// errOtherRouter declines a call whose key belongs to the router of another set.
const errOtherRouter = locationroute.Declined("was not asked, because the region is moving to another set")

func (s *replicaSet) handleRouterCalls(conn *rpc.Conn) {
	conn.Handle(callRouteRegion, s.serveRoute)
	handleSetCall(conn, callExportRouter, s.exportRouter)
	handleSetCall(conn, callReturnRouter, s.returnRouter)
}

// routerSet returns the set that must route the call, or "" for this one.
func (c regionCall) routerSet(ctx context.Context, r *listedRegion) (set string) {
	n, keyed, hasChoice := c.node, c.Key != "", len(r.nearest) > 1
	switch {
	case !keyed && !hasChoice || !n.sets.hasOthers() || c.adminHandler() != nil:
		return ""
	case r.Locations[c.From] || !keyed && n.fabricByID(r.ID) != nil:
		if keyed && hasChoice {
			set = n.routes.OtherSet(c.scope())
		}
	case keyed && hasChoice, locationroute.HasIdempotencyKey(c.Key): // a sole member's key matters once a second joins
		set = registry.FirstSet
	case n.sets.isFurther(): // the other calls go on without the first set, whose restart would forget them too
		if _, err := n.sets.links.connect(ctx, registry.FirstSet); err == nil {
			set = registry.FirstSet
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
	scope := registry.SystemID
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
	again = cmp.Or(c.node.ctx.Err(), env.Sleep(ctx, c.node.env.Clock, directory.CopyPollInterval)) == nil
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
	for ; err == nil; err = env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) { // passive copies see a commit before its source does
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
	// copyGone says that the set which has returned its router has also given up its copy of the region.
	copyGone bool
}

// lockRouterImport waits for a running transfer of the region's router. The caller must call unlock.
func (s *replicaSet) lockRouterImport(ctx context.Context, ref regional.Ref) (last *routerImport, unlock func(), err error) {
	entry, _ := s.routerImports.LoadOrStore(ref, &routerImport{lock: make(chan struct{}, 1)})
	last = entry.(*routerImport)
	select {
	case last.lock <- struct{}{}:
		return last, func() { <-last.lock }, nil
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
}

// importRouter precedes the join of a region by a further set, and the keyed calls that the set routes until then.
func (s *replicaSet) importRouter(ctx context.Context, l listing.Listing) error {
	if !s.isFurther() || !l.IsRegion() || !l.Locations[s.node.cfg.Location.Name] || !s.mayAdopt(l) {
		return nil
	}
	ref := registry.RefOf(l.Tenant, l.Name)
	last, unlock, err := s.lockRouterImport(ctx, ref)
	if err != nil {
		return err
	}
	defer unlock()
	if last.rev == l.Rev {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, setWaitTimeout)
	defer cancel()
	state, err := callSet[locationroute.RouterState](ctx, s, registry.FirstSet, callExportRouter, ref)
	if err != nil {
		return locationroute.RegionError(ref.Region, "%s", api.AsError(err).Message)
	}
	s.node.regions.routers.Of(ref).Import(state)
	last.rev = l.Rev
	return nil
}

// returnedRouterPrefix and the id of a region are the key of the listing.Assignment whose set has returned its router and has no copy.
const returnedRouterPrefix = "nR"

type routerReturnRequest struct {
	Region    regional.Ref
	WithState bool
}

type routerReturn struct {
	State locationroute.RouterState
	Copy  clock.Vector // of the copy that the set has not given up yet, or nil
}

// returnRouter runs on the further set that served a region. Once it knows that the location has left, it routes no keyed calls.
func (s *replicaSet) returnRouter(ctx context.Context, request routerReturnRequest) (reply routerReturn, err error) {
	n, ref := s.node, request.Region
	ctx, cancel := context.WithTimeout(ctx, placeTimeout)
	defer cancel()
	for ; err == nil; err = env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) {
		if r, _ := n.regions.find(ref); r == nil || r.Locations[n.cfg.Location.Name] {
			continue
		}
		if request.WithState {
			reply.State = n.regions.routers.Of(ref).Export(ctx)
		}
		reply.Copy = regionCall{regioncall.Request{Tenant: ref.Tenant, Fabric: ref.Fabric, Region: ref.Region}, n}.ownCopyVector()
		return reply, nil
	}
	return reply, api.Fail(api.Overloaded, "set %s does not know that the location has left region %q: repeat the request", s.name, ref.Region)
}

// reclaimRouter precedes the keyed calls that the first set routes for a region that a further set has served. It returns what a member
// must have, because requests that ran in that set's copy have passed no router.
func (s *replicaSet) reclaimRouter(ctx context.Context, l listing.Listing) (clock.Vector, error) {
	if !s.hasOthers() || s.isFurther() || l.Locations[s.node.cfg.Location.Name] {
		return nil, nil
	}
	former, ref := s.node.regions.setCatalog().listedIn(l).Set, registry.RefOf(l.Tenant, l.Name)
	if former == registry.FirstSet {
		return nil, nil
	}
	last, unlock, err := s.lockRouterImport(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if last.rev == l.Rev && last.copyGone {
		return nil, nil
	}
	// The listing names the set for good. The stored note keeps a restart from depending on that set again.
	noteKey, assignment := []byte(returnedRouterPrefix+l.ID), l.AssignmentAt(s.node.cfg.Location.Name)
	var returned listing.Assignment
	if note, found, _ := s.node.db.Get(noteKey); found && json.Unmarshal(note, &returned) == nil && returned == assignment {
		last.rev, last.copyGone = l.Rev, true
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, setWaitTimeout)
	defer cancel()
	reply, err := callSet[routerReturn](ctx, s, former, callReturnRouter, routerReturnRequest{ref, last.rev != l.Rev})
	if err != nil {
		e := locationroute.RegionError(ref.Region, "set %s has served region %q, and may know an earlier attempt of this request: %s", former, ref.Region, api.AsError(err).Message)
		e.InDoubt = true
		return nil, e.WithHelp("Repeat the request when the set is back or replaced, or send it to a member of the region.")
	}
	s.node.regions.routers.Of(ref).Import(reply.State)
	last.rev, last.copyGone = l.Rev, len(reply.Copy) == 0
	if last.copyGone {
		_ = s.node.registry.Put(noteKey, assignment) // without it, the next process asks again
	}
	return reply.Copy, nil
}

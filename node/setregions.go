package node

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// scope returns the fabric or region whose replica set must run the call.
func (c regionCall) scope() machineroute.Fabric {
	needsCopy := !c.isAdmin() || c.Method == probeRegionCall.Method || c.Method == shrinkRegionCall.Method || c.Method == succeedMemberCall.Method
	if needsCopy {
		return machineroute.Fabric{Tenant: c.Tenant, Name: c.ref().FabricName()}
	}
	return machineroute.Fabric{Tenant: c.Tenant, Name: c.Fabric}
}

type fromSetKey struct{}

// relayToSet passes the call to the owner of the set that serves its scope. A set that is down fails the call, because another
// location may lack this one's last writes.
func (c regionCall) relayToSet(ctx context.Context, set string) ([]byte, error) {
	s := c.node.sets
	if s == nil || set == s.Name() || ctx.Value(fromSetKey{}) == c.scope() { // the sender finds the way again
		return nil, locationroute.ErrMoving
	}
	conn, err := c.awaitSet(ctx, set, c.scope().Name)
	if err != nil {
		return nil, err
	}
	return c.relayTo(ctx, conn, "set "+set)
}

// awaitSet gives up early, because the caller would replace an error that comes at its deadline with a timeout, which names no set.
func (c regionCall) awaitSet(ctx context.Context, set, scope string) (conn *rpc.Conn, err error) {
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())*3/4)
	defer cancel()
	if c.Method == functions.FindResultMethod { // it precedes calls that do not need the set
		conn, err = c.node.sets.Connect(ctx, set)
	} else {
		conn, err = c.node.sets.Await(ctx, set, scope)
	}
	if err != nil {
		return nil, locationroute.RegionError(c.Region, "%s", api.AsError(err).Message)
	}
	return conn, nil
}

// retriesMove reports whether this machine, and not the sender of the call, waits for the end of a move.
func (c regionCall) retriesMove(ctx context.Context, err error) bool {
	routes := c.node.routes
	return errors.Is(err, locationroute.ErrMoving) && !routes.Follower() && (ctx.Value(fromSetKey{}) != c.scope() || routes.OtherSet(c.scope()) == "")
}

// serveRegionCall serves a call that another set has relayed.
func (s setRegionCalls) serveRegionCall(ctx context.Context, request regioncall.Request) ([]byte, error) {
	c := regionCall{request, s.node}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, fromSetKey{}, c.scope()), request.Timeout)
	defer cancel()
	if err := c.awaitRegion(ctx); err != nil {
		return regioncall.EncodeReply(nil, err), nil
	}
	ctx, guard := locationroute.WithGuard(ctx, c.Key)
	return regioncall.WithGuardReport(regioncall.EncodeReply(c.run(ctx)), guard), nil
}

// errOtherRouter declines a call whose key belongs to the router of another set.
const errOtherRouter = locationroute.Declined("was not asked, because the region is moving to another set")

// routerSet returns the set that must route the call, or "" for this one.
func (c regionCall) routerSet(ctx context.Context, r *listedRegion) (set string) {
	n, keyed, hasChoice := c.node, c.Key != "", len(r.nearest) > 1
	switch {
	case !keyed && !hasChoice || !n.sets.HasOthers() || c.isAdmin():
		return ""
	case r.Locations[c.From] || !keyed && n.fabricByID(r.ID) != nil:
		if keyed && hasChoice {
			set = n.routes.OtherSet(c.scope())
		}
	case keyed && hasChoice, locationroute.HasIdempotencyKey(c.Key): // a sole member's key matters once a second joins
		set = registry.FirstSet
	case n.sets.IsFurther(): // the other calls go on without the first set, whose restart would forget them too
		if _, err := n.sets.Connect(ctx, registry.FirstSet); err == nil {
			set = registry.FirstSet
		}
	}
	if set == n.sets.Name() {
		return ""
	}
	return set
}

// hasOtherRouter reports whether the call has an idempotency key that belongs to the router of another set.
func (c regionCall) hasOtherRouter(ctx context.Context) bool {
	if !locationroute.HasIdempotencyKey(c.Key) || !c.node.sets.HasOthers() {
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
	if reply, err = routeRegionCall.Call(ctx, conn, c.Request); err != nil {
		return nil, false, c.inDoubt("set " + set)
	}
	if reply, err = regioncall.DecodeReply(reply); !isDeclined(err) {
		return reply, false, err
	}
	again = cmp.Or(c.node.ctx.Err(), env.Sleep(ctx, c.node.env.Clock, directory.CopyPollInterval)) == nil
	return nil, again, locationroute.RegionError(c.Region, "region %q is moving to another set", c.Region)
}

// serveRoute does not pass a call on, because two sets would send it to each other during a handover.
func (s setRegionCalls) serveRoute(ctx context.Context, request regioncall.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, request.Timeout)
	defer cancel()
	c := regionCall{request, s.node}
	if r, err := s.node.regions.find(c.ref()); err == nil && c.routerSet(ctx, r) != "" {
		return regioncall.EncodeReply(nil, errOtherRouter), nil
	}
	return regioncall.EncodeReply(c.route(ctx)), nil
}

// servingVector returns the version vector of the region from the set that serves it. If that is this one, it calls local.
func (c regionCall) servingVector(ctx context.Context, local func() clock.Vector) (clock.Vector, error) {
	n := c.node
	if n.sets == nil || c.Region == "" || c.isAdmin() {
		return local(), nil
	}
	for scope := c.scope(); ; {
		set := n.routes.OtherSet(scope)
		if set == "" {
			if vector := local(); n.routes.OtherSet(scope) == "" {
				return vector, nil
			}
		} else if set != n.sets.Name() {
			if _, err := c.awaitSet(ctx, set, scope.Name); err != nil {
				return nil, err
			}
			if vector, err := sets.Call[clock.Vector](ctx, n.sets, set, callVector, c.Request); err == nil {
				return vector, nil
			}
		}
		if err := env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval); err != nil {
			return nil, err
		}
	}
}

const callVector = "mesh.vector"

var routeRegionCall = rpc.Method[regioncall.Request, []byte]{Name: "region.route", Request: regioncall.RequestCodec(), Reply: rpc.Opaque()}

// setRegionCalls serves the calls to regions that other sets pass on.
type setRegionCalls struct{ node *Node }

// HandleCalls implements sets.Handler.
func (s setRegionCalls) HandleCalls(conn *rpc.Conn) {
	relayedRegionCall.Handle(conn, s.serveRegionCall)
	routeRegionCall.Handle(conn, s.serveRoute)
	sets.Handle(conn, callVector, func(_ context.Context, r regioncall.Request) (clock.Vector, error) {
		c := regionCall{r, s.node}
		if vector := c.ownCopyVector(); s.node.routes.OtherSet(c.scope()) == "" {
			return vector, nil
		}
		return nil, locationroute.ErrMoving
	})
}

func (n *Node) setRouters() sets.Routers {
	return sets.Routers{Set: n.sets, Regions: routedRegions{n.regions}}
}

// routedRegions implements sets.Regions.
type routedRegions struct{ directory *regionDirectory }

func (r routedRegions) Find(ref regional.Ref) (l listing.Listing, exists bool) {
	if listed, _ := r.directory.find(ref); listed != nil {
		return listed.Listing, true
	}
	return l, false
}

func (r routedRegions) Router(ref regional.Ref) *locationroute.Router {
	return r.directory.routers.Of(ref)
}

func (r routedRegions) CopyVector(ref regional.Ref) clock.Vector {
	return r.directory.newCall(ref, "", nil).ownCopyVector()
}

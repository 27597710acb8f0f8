package node

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// scope returns the fabric or region whose replica set must run the call.
func (c regionCall) scope() machineroute.Fabric {
	needsCopy := c.adminHandler() == nil || c.Method == methodProbeRegion || c.Method == methodShrinkRegion || c.Method == methodSucceedMember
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
	if s == nil || set == s.name || ctx.Value(fromSetKey{}) == c.scope() { // the sender finds the way again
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
		conn, err = c.node.sets.links.connect(ctx, set)
	} else {
		conn, err = c.node.sets.links.await(ctx, set, scope)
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
func (s *replicaSet) serveRegionCall(ctx context.Context, message []byte) ([]byte, error) {
	request, err := regioncall.Decode(message)
	if err != nil {
		return nil, err
	}
	c := regionCall{request, s.node}
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, fromSetKey{}, c.scope()), request.Timeout)
	defer cancel()
	if err := c.awaitRegion(ctx); err != nil {
		return regioncall.EncodeReply(nil, err), nil
	}
	ctx, guard := locationroute.WithGuard(ctx, c.Key)
	return regioncall.WithGuardReport(regioncall.EncodeReply(c.run(ctx)), guard), nil
}

package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A locationroute.Router binds an idempotency key to the member that has got it, and keeps a producer's messages in order. A repeat may
// arrive at another replica set, or after the parent has moved. So the router of the first set takes these calls for all regions that
// the location does not store.
const callRouteRegion = "region.route"

func (c regionCall) needsFirstRouter(r *listedRegion) bool {
	return c.Key != "" && c.node.sets.isFurther() && !r.Locations[c.From] && c.node.fabricByID(r.ID) == nil
}

func (c regionCall) routeAtFirstSet(ctx context.Context) (_ []byte, err error) {
	if _, c.Parent, err = c.callerVectors(); err != nil { // the first set may lack the parent
		return nil, err
	}
	conn, err := c.node.sets.links.await(ctx, firstSet, systemID)
	if err != nil {
		return nil, locationroute.RegionError(c.Region, "%s", api.AsError(err).Message)
	}
	c.Timeout = mesh.TimeLeft(ctx, realClock())
	reply, err := conn.Call(ctx, callRouteRegion, c.Encode())
	if err != nil {
		return nil, c.inDoubt("set " + firstSet)
	}
	return regioncall.DecodeReply(reply)
}

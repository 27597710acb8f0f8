package node

import (
	"context"

	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// A locationroute.Router binds an idempotency key to the member that has got it, keeps messages in order, and reads after writes. The
// next call may begin at another replica set, so all sets use the router of the first for the regions that the location does not store.
const callRouteRegion = "region.route"

func (c regionCall) needsFirstRouter(ctx context.Context, r *listedRegion) bool {
	n, keyed, hasChoice := c.node, c.Key != "", len(r.nearest) > 1
	switch {
	case !n.sets.isFurther() || c.adminHandler() != nil || !keyed && !hasChoice:
		return false
	case r.Locations[c.From] || n.fabricByID(r.ID) != nil: // see assignJoin
		return keyed && hasChoice && n.routes.OtherSet(c.scope()) == firstSet
	case keyed && hasChoice:
		return true
	}
	// The other calls go on without the first set, whose restart would forget them too. The key of a sole member matters once a second joins.
	_, err := n.sets.links.connect(ctx, firstSet)
	return err == nil
}

func (c regionCall) routeAtFirstSet(ctx context.Context) (_ []byte, err error) {
	if _, c.Parent, err = c.callerVectors(); err != nil { // the first set may lack the parent
		return nil, err
	}
	conn, err := c.awaitSet(ctx, firstSet, systemID)
	if err != nil {
		return nil, err
	}
	c.Timeout = mesh.TimeLeft(ctx, realClock())
	reply, err := conn.Call(ctx, callRouteRegion, c.Encode())
	if err != nil {
		return nil, c.inDoubt("set " + firstSet)
	}
	return regioncall.DecodeReply(reply)
}

package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/restore"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
)

// answer serves an RPC from a location, or from one of its replica sets.
func (n *Node) answer(ctx context.Context, endpoint, method string, body []byte) ([]byte, error) {
	from := mesh.LocationOf(endpoint)
	switch {
	case method == membership.MethodStanding: // asks for the membership status of the caller's replicas
		return n.members.AnswerStanding(ctx, endpoint, body)
	case n.sets != nil && n.regions.hasSystemData() && len(n.regions.setCatalog().Sets) > 0:
		return n.setRelay().Answer(ctx, sets.RelayedCall{From: from, Method: method, Body: body})
	}
	return n.answerHere(ctx, from, method, body)
}

// answerHere dispatches an RPC from the location named from.
func (n *Node) answerHere(ctx context.Context, from, method string, body []byte) ([]byte, error) {
	switch method {
	case locationroute.Method: // a client's request that another location has passed on
		return forwardedHandler(n).Answer(ctx, from, body)
	case methodRegion: // a request for a geo-partition of a fabric
		return n.regions.serveLocationCall(ctx, from, body)
	case restore.MethodPoll:
		return n.elections.Serve(from, body)
	case restore.MethodLog, restore.MethodErasures:
		return n.elections.ServeBackup(from, method, body)
	case sets.MethodScopeSizes:
		return serveScopeSizes(ctx, n, from, body)
	case methodEnableSets:
		return nil, nil
	case sets.MethodIsReplaced:
		return answerIsReplaced(ctx, n, from, body)
	}
	return n.members.Answer(ctx, from, method, body)
}

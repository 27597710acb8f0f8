package node

import (
	"context"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/location/meshcall"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// The calls that carry a request to this location's copy of a fabric or region.
var (
	forwardedCall = meshcall.Call[locationroute.HolderCall, *locationroute.Reply]{Method: locationroute.Method, From: meshcall.Tunnel,
		Fabric: func(c *locationroute.HolderCall) string { return c.Fabric }, MalformedCode: locationroute.CodeDeclined,
		Request: call.Gob[locationroute.HolderCall](), Reply: call.Gob[*locationroute.Reply]()}
	regionCallOfLocation = meshcall.Call[regioncall.Request, []byte]{Method: methodRegion, From: meshcall.Tunnel, Request: regioncall.RequestCodec(), Reply: rpc.Opaque()}
)

// newMeshCalls registers all calls that other locations can make.
func newMeshCalls(n *Node) *meshcall.Table {
	t := meshcall.NewTable(func() (planet member.Table) {
		if system := n.fabricByID(registry.SystemID); system != nil {
			_, planet = system.fabric.Known()
		}
		return planet
	}, n.env.Clock)
	forwardedCall.Handle(t, forwardedHandler(n).Answer)
	regionCallOfLocation.Handle(t, n.regions.serveLocationCall)
	n.members.HandleCalls(t)
	n.voters.HandleCalls(t)
	n.elections.HandleCalls(t)
	sets.Witness{Location: n.local, Catalog: setDirectory{n.regions}, SetName: n.cfg.Machine.setName(), HasStarted: n.started.Load}.HandleCalls(t)
	return t
}

// answer serves an RPC from a location, or from one of its replica sets.
func (n *Node) answer(ctx context.Context, endpoint, method string, body []byte) ([]byte, error) {
	if n.sets != nil && n.regions.hasSystemData() && len(n.regions.setCatalog().Sets) > 0 {
		return n.setRelay().Answer(ctx, sets.RelayedCall{From: mesh.LocationOf(endpoint), Endpoint: endpoint, Method: method, Body: body})
	}
	return n.meshCalls.Answer(ctx, endpoint, method, body)
}

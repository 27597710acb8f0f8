package node

import (
	"cmp"
	"context"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// This file tells sets.Relay which set must answer the call of another location.

// codeSetUnavailable refuses a call that has not reached the serving set.
const codeSetUnavailable = "set-unavailable"

func (n *Node) setRelay() sets.Relay { return sets.Relay{Set: n.sets, Calls: meshCalls{n}} }

// meshCalls implements sets.Calls.
type meshCalls struct{ node *Node }

func (m meshCalls) Answer(ctx context.Context, c *sets.RelayedCall) ([]byte, error) {
	return m.node.meshCalls.Answer(ctx, cmp.Or(c.Endpoint, c.From), c.Method, c.Body)
}

// MayHaveMissedScope reports whether the outcome could be that of a scope which has just moved away. A leave succeeds without its scope.
func (meshCalls) MayHaveMissedScope(method string, err error) bool {
	return membership.HasCode(err, cluster.CodeNoFabric) || method == membership.MethodLeaveCheck || method == membership.MethodLeave || method == membership.MethodLeaveForced
}

// Decline tells the caller that the call has not run.
func (meshCalls) Decline(method, reason string) ([]byte, error) {
	switch method {
	case methodRegion:
		return regioncall.EncodeReply(nil, regioncall.Declined("cannot serve it: "+reason)), nil
	case locationroute.Method:
		return nil, locationroute.DeclineCall(reason)
	}
	return nil, &mesh.CallError{Code: codeSetUnavailable, Message: reason}
}

// SetFor returns the scope of a call and the set that serves it, or "" if this set answers. That includes malformed calls.
func (m meshCalls) SetFor(ctx context.Context, c *sets.RelayedCall) (scope machineroute.Fabric, set string) {
	if c.Method == methodRegion {
		return m.setForRegion(ctx, c)
	}
	id := m.node.meshCalls.FabricOf(c.Method, c.Body)
	if id == "" {
		return scope, ""
	}
	scope, known := m.node.sets.ScopeByID(id)
	if !known || m.node.sets.IsRestoring(scope) {
		return scope, ""
	}
	_ = m.node.routes.AwaitMove(ctx, scope) // the handler reports the end of ctx
	return scope, m.node.routes.OtherSet(scope)
}

// setForRegion looks for a set that has the parent, which regionCall.admit reads. From there regionCall.run follows the region.
func (m meshCalls) setForRegion(ctx context.Context, relayed *sets.RelayedCall) (scope machineroute.Fabric, set string) {
	n := m.node
	request, err := regioncall.Decode(relayed.Body)
	if err != nil {
		return scope, ""
	}
	if system := n.regions.system.Load().fabric; !system.Seen().Dominates(request.System) {
		ctx, cancel := context.WithTimeout(ctx, min(regionCatchUpTimeout, mesh.TimeLeft(ctx, realClock())/2))
		defer cancel()
		if system.Await(ctx, request.System) != nil {
			return scope, ""
		}
	}
	scope = regionCall{request, n}.scope()
	if set = n.routes.OtherSet(scope); set != "" && relayed.Hops == 0 {
		return scope, set
	}
	if n.named(registry.FabricName{Tenant: request.Tenant, Name: request.Fabric}) != nil {
		return scope, ""
	}
	scope.Name = request.Fabric
	return scope, n.routes.OtherSet(scope)
}

package node

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/membership"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/restore"
	"github.com/selvedge-db/selvedge/internal/location/sets"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// This file answers the calls of other locations that concern replica sets.

// codeSetUnavailable refuses a call that has not reached the serving set.
const codeSetUnavailable = "set-unavailable"

func (n *Node) setRelay() sets.Relay { return sets.Relay{Set: n.sets, Calls: meshCalls{n}} }

// meshCalls implements sets.Calls.
type meshCalls struct{ node *Node }

func (m meshCalls) Answer(ctx context.Context, c *sets.RelayedCall) ([]byte, error) {
	return m.node.answerHere(ctx, c.From, c.Method, c.Body)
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
	var request struct{ Fabric string }
	switch c.Method {
	case methodRegion:
		return m.setForRegion(ctx, c)
	case cluster.MethodJoin, cluster.MethodEvict, cluster.MethodAnchor, restore.MethodPoll, restore.MethodLog, restore.MethodErasures:
		_ = json.Unmarshal(c.Body, &request)
	case membership.MethodLeave, membership.MethodLeaveForced, membership.MethodLeaveCheck:
		request.Fabric = string(c.Body)
	case locationroute.Method:
		request.Fabric = locationroute.FabricOfCall(c.Body)
	default:
		return scope, ""
	}
	scope, known := m.node.sets.ScopeByID(request.Fabric)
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

// serveScopeSizes leaves out the scopes that do not list the caller, because the policy of a region may hide its size.
func serveScopeSizes(ctx context.Context, n *Node, from string, body []byte) ([]byte, error) {
	var r sets.SizesRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, &mesh.CallError{Code: codeMalformedCall, Message: err.Error()}
	}
	system := n.fabricByID(registry.SystemID)
	if system == nil || !n.started.Load() {
		return nil, local.NoFabric(registry.SystemID)
	}
	ctx, cancel := context.WithTimeout(ctx, sets.PlaceTimeout/2)
	defer cancel()
	_ = system.fabric.Await(ctx, r.System) // the listings may be here even if other entries are not
	sizes := map[string]int64{}
	for _, id := range r.IDs {
		if h := n.fabricByID(id); h != nil {
			if listed, _ := n.regions.reader().ListsLocation(h.reg, from); listed {
				sizes[id] = sets.ScopeBytes(n.db, h.reg.Number)
			}
		}
	}
	return json.Marshal(sizes)
}

// methodEnableSets is how 0.4.0 asks the anchor of the system fabric to keep out versions without sets, which the floor does anyway.
const methodEnableSets = "enable-sets"

func answerIsReplaced(ctx context.Context, n *Node, location string, body []byte) ([]byte, error) {
	var asker sets.Identity
	if err := json.Unmarshal(body, &asker); err != nil {
		return nil, &mesh.CallError{Code: "malformed", Message: err.Error()}
	}
	// Two further sets that were replaced together must not confirm each other.
	if !n.regions.hasSystemData() || n.sets.IsFurther() && asker.Set != registry.FirstSet && !n.started.Load() {
		return nil, &mesh.CallError{Code: cluster.CodeNotYet, Message: "it is starting"}
	}
	replaced, err := sets.IsReplaced(ctx, n.fabricByID(registry.SystemID).fabric, location, asker)
	if err != nil {
		return nil, err
	}
	return json.Marshal(replaced)
}

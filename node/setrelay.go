package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/restore"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/node/regioncall"
)

// Another location may call any replica set about a scope. This file takes the call to the set that serves it.

const (
	callRelay   = "mesh.relay"
	callEvicted = "mesh.evicted"
	callVector  = "mesh.vector"

	// maxRelayHops ends a call that two sets pass to each other during a handover. It pauses for directory.CopyPollInterval at each further hop.
	maxRelayHops = 32
	// codeSetUnavailable refuses a call that has not reached the serving set.
	codeSetUnavailable = "set-unavailable"
)

// relayedCall is the call of another location. Between sets it is a line of JSON and the body, and its reply is a line with a
// mesh.CallError or null, and the body.
type relayedCall struct {
	From, Method string
	Timeout      time.Duration
	Hops         int
	body         []byte
}

func joinHead(head any, body []byte) []byte {
	line, _ := json.Marshal(head) // strings and numbers always encode
	return slices.Concat(line, []byte{'\n'}, body)
}

func cutHead(message []byte, head any) (body []byte, err error) {
	line, body, _ := bytes.Cut(message, []byte{'\n'})
	return body, json.Unmarshal(line, head)
}

func (s *replicaSet) handleMeshCalls(conn *rpc.Conn) {
	conn.Handle(callRelay, s.serveRelayed)
	handleSetCall(conn, callClocks, s.peerClocks)
	handleSetCall(conn, callEvicted, func(_ context.Context, origins map[string]clock.Origin) ([]string, error) {
		return evictedAmong(s.node, origins), nil
	})
	handleSetCall(conn, callVector, func(_ context.Context, r regioncall.Request) (clock.Vector, error) {
		c := regionCall{r, s.node}
		if vector := c.ownCopyVector(); s.node.routes.OtherSet(c.scope()) == "" {
			return vector, nil
		}
		return nil, locationroute.ErrMoving
	})
}

func (s *replicaSet) serveRelayed(ctx context.Context, message []byte) (_ []byte, err error) {
	var c relayedCall
	if c.body, err = cutHead(message, &c); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	reply, err := s.answer(ctx, c)
	refusal, isRefusal := errors.AsType[*mesh.CallError](err)
	if err != nil && !isRefusal {
		return nil, err
	}
	return joinHead(refusal, reply), nil
}

// answer serves the call here, or relays it.
func (s *replicaSet) answer(ctx context.Context, c relayedCall) ([]byte, error) {
	n := s.node
	for ; ; c.Hops++ {
		scope, set := s.setFor(ctx, &c)
		if set == "" {
			reply, err := n.answerHere(ctx, c.From, c.Method, c.body)
			if scope.Name == "" || !c.mayHaveMissedScope(err) {
				return reply, err
			}
			if set = n.routes.OtherSet(scope); set == "" {
				return reply, err
			}
		}
		if c.Hops >= maxRelayHops || c.Hops > 1 && env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval) != nil {
			return c.decline(scope.Name + " is moving to another set: repeat the request")
		}
		if set == s.name { // the scope is about to open here
			continue
		}
		conn, err := s.links.connect(ctx, set)
		if err != nil {
			return c.decline(dispatch.SetUnavailable(set, scope.Name))
		}
		c.Timeout, c.Hops = mesh.TimeLeft(ctx, realClock()), c.Hops+1
		reply, err := conn.Call(ctx, callRelay, joinHead(c, c.body))
		if err != nil {
			return nil, err
		}
		var refusal *mesh.CallError
		if reply, err = cutHead(reply, &refusal); refusal != nil {
			return nil, refusal
		}
		return reply, err
	}
}

// mayHaveMissedScope reports whether the outcome could be that of a scope which has just moved away. A leave succeeds without its scope.
func (c *relayedCall) mayHaveMissedScope(err error) bool {
	return hasCode(err, cluster.CodeNoFabric) || c.Method == methodLeaveCheck || c.Method == methodLeave || c.Method == methodLeaveForced
}

// decline tells the caller that the call has not run.
func (c *relayedCall) decline(reason string) ([]byte, error) {
	switch c.Method {
	case methodRegion:
		return regioncall.EncodeReply(nil, regioncall.Declined("cannot serve it: "+reason)), nil
	case locationroute.Method:
		return nil, locationroute.DeclineCall(reason)
	}
	return nil, &mesh.CallError{Code: codeSetUnavailable, Message: reason}
}

// setFor returns the scope of a call and the set that serves it, or "" if this set answers. That includes malformed calls.
func (s *replicaSet) setFor(ctx context.Context, c *relayedCall) (scope machineroute.Fabric, set string) {
	var request struct{ Fabric string }
	switch c.Method {
	case methodRegion:
		return s.setForRegion(ctx, c)
	case cluster.MethodJoin, cluster.MethodEvict, cluster.MethodAnchor, restore.MethodPoll, restore.MethodLog, restore.MethodErasures:
		_ = json.Unmarshal(c.body, &request)
	case methodLeave, methodLeaveForced, methodLeaveCheck:
		request.Fabric = string(c.body)
	case locationroute.Method:
		request.Fabric = locationroute.FabricOfCall(c.body)
	default:
		return scope, ""
	}
	scope, known := s.scopeByID(request.Fabric)
	if !known || s.restored(registry.FabricName{Tenant: scope.Tenant, Name: scope.Name}) != nil {
		return scope, ""
	}
	_ = s.node.routes.AwaitMove(ctx, scope) // the handler reports the end of ctx
	return scope, s.node.routes.OtherSet(scope)
}

func (s *replicaSet) scopeByID(id string) (scope machineroute.Fabric, known bool) {
	if h := s.node.fabricByID(id); h != nil {
		return h.reg.Route(), true
	}
	for name, l := range s.node.regions.setCatalog().listings {
		if l.ID == id {
			return machineroute.Fabric{Tenant: name.Tenant, Name: name.Name}, true
		}
	}
	return scope, false
}

// setForRegion looks for a set that has the parent, which regionCall.admit reads. From there regionCall.run follows the region.
func (s *replicaSet) setForRegion(ctx context.Context, relayed *relayedCall) (scope machineroute.Fabric, set string) {
	n := s.node
	request, err := regioncall.Decode(relayed.body)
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

// evictedElsewhere is evictedAmong for the scopes of other sets. It skips those that do not answer, because the caller asks again.
func (s *replicaSet) evictedElsewhere(ctx context.Context, origins map[string]clock.Origin) (ids []string) {
	catalog, bySet := s.node.regions.setCatalog(), map[string]map[string]clock.Origin{}
	for name, l := range catalog.listings {
		if set := catalog.listed(name).Set; origins[l.ID] != 0 && set != s.name && s.node.fabricByID(l.ID) == nil {
			if bySet[set] == nil {
				bySet[set] = map[string]clock.Origin{}
			}
			bySet[set][l.ID] = origins[l.ID]
		}
	}
	ctx, cancel := context.WithTimeout(ctx, standingTimeout/2)
	defer cancel()
	for set, asked := range bySet {
		evicted, _ := callSet[[]string](ctx, s, set, callEvicted, asked)
		ids = append(ids, evicted...)
	}
	return ids
}

// servingVector returns the version vector of the region from the set that serves it. If that is this one, it calls local.
func (c regionCall) servingVector(ctx context.Context, local func() clock.Vector) (clock.Vector, error) {
	n := c.node
	if n.sets == nil || c.Region == "" || c.adminHandler() != nil {
		return local(), nil
	}
	for scope := c.scope(); ; {
		set := n.routes.OtherSet(scope)
		if set == "" {
			if vector := local(); n.routes.OtherSet(scope) == "" {
				return vector, nil
			}
		} else if set != n.sets.name {
			if _, err := c.awaitSet(ctx, set, scope.Name); err != nil {
				return nil, err
			}
			if vector, err := callSet[clock.Vector](ctx, n.sets, set, callVector, c.Request); err == nil {
				return vector, nil
			}
		}
		if err := env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval); err != nil {
			return nil, err
		}
	}
}

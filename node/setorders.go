package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/api/regionfeed"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
)

// Only the set that serves a scope can change its membership. This file takes such work there.

const callScopeOrder = "members.order"

// The actions of a scopeOrder.
const (
	actionSetLocations = "locations"
	actionSetAnchor    = "anchor"
	actionEvict        = "evict"
	actionEvictionStep = "eviction-step"
	actionCheckLeave   = "check-leave"
	actionLeave        = "leave"
	actionLeaveRegion  = "leave-region"
	actionConfirmLeft  = "confirm-left" // fails until the location has handed the scope over
)

type scopeOrder struct {
	Action    string
	Scope     scopeID // the methods of api.Planet give no id
	Locations []string
	Force     bool
	Timeout   time.Duration
}

type scopeOrderReply struct {
	Moved   bool            // the set does not serve the scope, and has done nothing
	Refusal *mesh.CallError // callers tell its codes apart
}

func (s *replicaSet) handleMemberCalls(conn *rpc.Conn) {
	handleSetCall(conn, callScopeOrder, func(ctx context.Context, o scopeOrder) (reply scopeOrderReply, err error) {
		ctx, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		if reply.Moved, err = o.runIfServed(ctx, s.node); errors.As(err, &reply.Refusal) {
			err = nil
		}
		return reply, err
	})
	handleSetCall(conn, callSurveySet, s.serveSurvey)
	handleSetCall(conn, callStranded, s.finishReplacement)
	handleSetCall(conn, callDropped, s.serveDropped)
	handleSetCall(conn, callTraces, s.traces)
	handleSetCall(conn, callStop, s.serveStop)
	(&setDeparture{set: s, link: conn.Context()}).handleCalls(conn)
}

// SetFabricLocations implements api.Planet.
func (n *Node) SetFabricLocations(ctx context.Context, tenant, name string, locations []string, force bool) error {
	return scopeOrder{Action: actionSetLocations, Scope: scopeID{"", tenant, name}, Locations: locations, Force: force}.run(ctx, n)
}

// SetAnchor implements api.Planet.
func (n *Node) SetAnchor(ctx context.Context, tenant, name, location string, force bool) error {
	return scopeOrder{Action: actionSetAnchor, Scope: scopeID{"", tenant, name}, Locations: []string{location}, Force: force}.run(ctx, n)
}

// Evict implements api.Planet.
func (n *Node) Evict(ctx context.Context, tenant, name, location string) error {
	return scopeOrder{Action: actionEvict, Scope: scopeID{"", tenant, cmp.Or(name, registry.SystemID)}, Locations: []string{location}}.run(ctx, n)
}

// Leave implements api.Planet.
func (n *Node) Leave(ctx context.Context, tenant, name string, force bool) error {
	return scopeOrder{Action: actionLeave, Scope: scopeID{"", tenant, cmp.Or(name, registry.SystemID)}, Force: force}.run(ctx, n)
}

func (id scopeID) route() machineroute.Fabric {
	return machineroute.Fabric{Tenant: id.Tenant, Name: id.Name}
}

// run follows the scope through moves.
func (o scopeOrder) run(ctx context.Context, n *Node) error {
	s := n.sets
	if !s.hasOthers() || o.Scope.Name == "" {
		return o.execute(ctx, n)
	}
	for {
		if moved, err := o.runIfServed(ctx, n); !moved {
			return err
		}
		if set := n.ServingSet(o.Scope.Tenant, o.Scope.Name); set != s.name {
			if _, err := s.links.await(ctx, set, o.Scope.Name); err != nil {
				return err
			}
			o.Timeout = timeForSet(ctx)
			reply, err := callSet[scopeOrderReply](ctx, s, set, callScopeOrder, o)
			if reply.Refusal != nil {
				return reply.Refusal
			}
			if !reply.Moved {
				return err
			}
		}
		if err := cmp.Or(n.ctx.Err(), env.Sleep(ctx, n.env.Clock, directory.CopyPollInterval)); err != nil {
			return err
		}
	}
}

// timeForSet leaves time for the reply of another set, which says why it has failed.
func timeForSet(ctx context.Context) time.Duration { return mesh.TimeLeft(ctx, realClock()) * 9 / 10 }

// runIfServed keeps the scope from moving while the order runs. Unlike delegator.pin, it leaves a recall to the action.
func (o scopeOrder) runIfServed(ctx context.Context, n *Node) (moved bool, err error) {
	d, f := n.delegator, o.Scope.route()
	d.mu.Lock()
	defer d.addPin(f)()
	for d.moving[f] {
		d.moved.Wait()
	}
	d.mu.Unlock()
	if n.otherSet(f) != "" {
		return true, nil
	}
	return false, o.execute(ctx, n)
}

func (o scopeOrder) execute(ctx context.Context, n *Node) error {
	id, tenant, name := o.Scope.ID, o.Scope.Tenant, o.Scope.Name
	switch o.Action {
	case actionSetLocations:
		return n.setFabricLocations(ctx, tenant, name, o.Locations, o.Force)
	case actionSetAnchor:
		return n.setAnchor(ctx, tenant, name, o.Locations[0], o.Force)
	case actionEvict:
		return n.evictLocation(ctx, tenant, name, o.Locations[0])
	case actionEvictionStep:
		return (&evictionOrder{Targets: o.Locations, Fabrics: map[string]bool{id: o.Force}}).executeIn(ctx, n, id)
	case actionCheckLeave:
		return n.checkLeave(ctx, id)
	case actionLeave:
		return n.leaveFabric(ctx, tenant, name, o.Force)
	case actionLeaveRegion:
		return n.regions.leave(ctx, o.Scope)
	case actionConfirmLeft:
		if h := n.fabricByID(id); h != nil && !h.departure.sent.Load() {
			return api.Fail(api.Refused, "%s is not handed over yet", name)
		}
		return nil
	}
	return api.Fail(api.Refused, "set %s runs an older version, which does not know %q: upgrade it", n.cfg.Machine.setName(), o.Action)
}

// otherNames returns the location's other sets.
func (s *replicaSet) otherNames() []string {
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(s.node.regions.setCatalog().names(), func(name string) bool { return name == s.name })
}

// callSets calls several sets at once.
func callSets[Reply any](ctx context.Context, s *replicaSet, sets []string, method string, request any) ([]Reply, []error) {
	return regionfeed.Each(sets, func(set string) (Reply, error) { return callSet[Reply](ctx, s, set, method, request) })
}

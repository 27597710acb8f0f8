package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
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

// scopeOrder is a change of the membership of a scope.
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
		if reply.Moved, err = s.runIfServed(ctx, o); errors.As(err, &reply.Refusal) {
			err = nil
		}
		return reply, err
	})
	handleSetCall(conn, callSurveySet, s.serveSurvey)
	handleSetCall(conn, callStranded, s.finishReplacement)
	handleSetCall(conn, callTraces, s.traces)
	handleSetCall(conn, callEvicted, func(_ context.Context, origins map[string]clock.Origin) ([]string, error) {
		return s.members.EvictedAmong(origins), nil
	})
}

func (id scopeID) route() machineroute.Fabric {
	return machineroute.Fabric{Tenant: id.Tenant, Name: id.Name}
}

// runOrder has the set that serves a scope execute an order. It follows the scope through moves.
func (s *replicaSet) runOrder(ctx context.Context, o scopeOrder) error {
	for {
		if moved, err := s.runIfServed(ctx, o); !moved {
			return err
		}
		if set := s.servingSet(o.Scope.Tenant, o.Scope.Name); set != s.name {
			if _, err := s.await(ctx, set, o.Scope.Name); err != nil {
				return err
			}
			o.Timeout = s.timeForSet(ctx)
			reply, err := callSet[scopeOrderReply](ctx, s, set, callScopeOrder, o)
			if reply.Refusal != nil {
				return reply.Refusal
			}
			if !reply.Moved {
				return err
			}
		}
		if err := cmp.Or(s.ctx.Err(), env.Sleep(ctx, s.env.Clock, directory.CopyPollInterval)); err != nil {
			return err
		}
	}
}

// timeForSet leaves time for the reply of another set, which says why it has failed.
func (s *replicaSet) timeForSet(ctx context.Context) time.Duration {
	return mesh.TimeLeft(ctx, s.wall) * 9 / 10
}

// runIfServed keeps the scope from moving while the order runs.
func (s *replicaSet) runIfServed(ctx context.Context, o scopeOrder) (moved bool, err error) {
	defer s.mover.Hold(o.Scope.route())()
	if s.OtherSet(o.Scope.name()) != "" {
		return true, nil
	}
	return false, s.members.Execute(ctx, o)
}

// otherNames returns the location's other sets.
func (s *replicaSet) otherNames() []string {
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(s.catalog().names(), func(name string) bool { return name == s.name })
}

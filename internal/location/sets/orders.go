package sets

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

// The actions of a Order.
const (
	ActionSetLocations = "locations"
	ActionSetAnchor    = "anchor"
	ActionEvict        = "evict"
	ActionEvictionStep = "eviction-step"
	ActionCheckLeave   = "check-leave"
	ActionLeave        = "leave"
	ActionLeaveRegion  = "leave-region"
	ActionConfirmLeft  = "confirm-left" // fails until the location has handed the scope over
)

// Order is a change of the membership of a scope.
type Order struct {
	Action    string
	Scope     ScopeID // the methods of api.Planet give no id
	Locations []string
	Force     bool
	Timeout   time.Duration
}

type scopeOrderReply struct {
	Moved   bool            // the set does not serve the scope, and has done nothing
	Refusal *mesh.CallError // callers tell its codes apart
}

func (s *Set) handleMemberCalls(conn *rpc.Conn) {
	Handle(conn, callScopeOrder, func(ctx context.Context, o Order) (reply scopeOrderReply, err error) {
		ctx, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		if reply.Moved, err = s.runIfServed(ctx, o); errors.As(err, &reply.Refusal) {
			err = nil
		}
		return reply, err
	})
	Handle(conn, callSurveySet, s.ServeSurvey)
	Handle(conn, callStranded, s.finishReplacement)
	Handle(conn, callTraces, s.traces)
	Handle(conn, callEvicted, func(_ context.Context, origins map[string]clock.Origin) ([]string, error) {
		return s.members.EvictedAmong(origins), nil
	})
}

func (id ScopeID) Route() machineroute.Fabric {
	return machineroute.Fabric{Tenant: id.Tenant, Name: id.Name}
}

// RunOrder has the set that serves a scope execute an order. It follows the scope through moves.
func (s *Set) RunOrder(ctx context.Context, o Order) error {
	for {
		if moved, err := s.runIfServed(ctx, o); !moved {
			return err
		}
		if set := s.servingSet(o.Scope.Tenant, o.Scope.Name); set != s.name {
			if _, err := s.Await(ctx, set, o.Scope.Name); err != nil {
				return err
			}
			o.Timeout = s.timeForSet(ctx)
			reply, err := Call[scopeOrderReply](ctx, s, set, callScopeOrder, o)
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
func (s *Set) timeForSet(ctx context.Context) time.Duration {
	return mesh.TimeLeft(ctx, s.wall) * 9 / 10
}

// runIfServed keeps the scope from moving while the order runs.
func (s *Set) runIfServed(ctx context.Context, o Order) (moved bool, err error) {
	defer s.mover.Hold(o.Scope.Route())()
	if s.OtherSet(o.Scope.FabricName()) != "" {
		return true, nil
	}
	return false, s.members.Execute(ctx, o)
}

// otherNames returns the location's other sets.
func (s *Set) otherNames() []string {
	if s == nil {
		return nil
	}
	return slices.DeleteFunc(s.catalog().Names(), func(name string) bool { return name == s.name })
}

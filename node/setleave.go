package node

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
	"github.com/selvedge-db/selvedge/mesh"
)

// The first set takes a location out of the planet. It has each further set check and hand over its scopes, takes the location off all
// lists, and has it evicted. A further set takes writes again if it loses the first before the lists have changed.
const (
	callCheckDeparture = "leave.check"
	callBeginDeparture = "leave.begin" // a timeout; the result of replicaSet.inventory
	callEndDeparture   = "leave.end"   // whether the location is off the lists
	callStop           = "leave.stop"  // stopOrder
)

// checkOtherSets is checkNoLocalData for the rest of the scopes that the location would leave with h.
func (s *replicaSet) checkOtherSets(ctx context.Context, h *hosted) error {
	if !s.hasOthers() {
		return nil
	}
	n := s.node
	if h.reg.ID == registry.SystemID {
		_, errs := callSets[any](ctx, s, s.otherNames(), callCheckDeparture, nil)
		return cmp.Or(errs...)
	}
	regions, err := n.regions.regionsOf(h.reg.Tenant, h.reg.Name)
	for _, r := range regions {
		if err == nil && r.Locations[n.cfg.Location.Name] {
			err = scopeOrder{Action: actionCheckLeave, Scope: scopeOfListing(r.Listing)}.run(ctx, n)
		}
	}
	if refusal, ok := errors.AsType[*mesh.CallError](err); ok {
		return api.Fail(api.Refused, "%s", refusal.Message)
	}
	return err
}

// beginDepartures returns the ids of the scopes that the other sets have handed over. The caller has pinned those of this set.
func (s *replicaSet) beginDepartures(ctx context.Context, own []*hosted) (held map[string]bool, err error) {
	if !s.hasOthers() {
		return nil, nil
	}
	inventories, errs := callSets[map[string]bool](ctx, s, s.otherNames(), callBeginDeparture, timeForSet(ctx))
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	held = s.inventory(own)
	for _, inventory := range inventories {
		maps.Copy(held, inventory)
	}
	if missing := s.node.regions.setCatalog().missingFrom(held); len(missing) > 0 {
		return nil, api.Fail(api.Overloaded, "%s is moving between sets: repeat the request", missing[0].Name)
	}
	return held, nil
}

func (s *replicaSet) endDepartures(ctx context.Context, delisted bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), setWaitTimeout)
	defer cancel()
	_, errs := callSets[any](ctx, s, s.otherNames(), callEndDeparture, delisted)
	return cmp.Or(errs...)
}

// setDeparture is the part of a further set, for one connection of the first.
type setDeparture struct {
	set      *replicaSet
	link     context.Context
	finisher atomic.Pointer[func(delisted bool)] // set while the scopes refuse writes
}

func (d *setDeparture) handleCalls(conn *rpc.Conn) {
	handleSetCall(conn, callCheckDeparture, func(ctx context.Context, _ any) (any, error) { return nil, checkNoLocalData(ctx, d.set.node.all()) })
	handleSetCall(conn, callBeginDeparture, d.begin)
	handleSetCall(conn, callEndDeparture, func(_ context.Context, delisted bool) (any, error) {
		finish := d.finisher.Swap(nil)
		if finish == nil {
			return nil, api.Fail(api.ShuttingDown, "set %s was interrupted while it handed over: repeat the request", d.set.name)
		}
		(*finish)(delisted)
		return nil, nil
	})
}

func (d *setDeparture) begin(ctx context.Context, timeout time.Duration) (map[string]bool, error) {
	n := d.set.node
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	unpin := n.delegator.pinAll()
	n.parting.Lock()
	leaving := n.all()
	release := n.regions.holdWrites(ctx, leaving...)
	lease, endLease := context.WithTimeout(d.link, timeout+setWaitTimeout)
	finish := func(delisted bool) {
		for _, h := range leaving {
			if delisted {
				h.departure.sent.Store(true)
				h.fabric.RefuseWrites(delistedGate, delistedText)
			}
			h.fabric.AllowWrites(leavingGate)
		}
		release()
		n.parting.Unlock()
		unpin()
		endLease()
		n.changed.Add(1)
	}
	if err := cmp.Or(n.sendAll(ctx, leaving), ctx.Err()); err != nil {
		finish(false)
		return nil, err
	}
	d.finisher.Store(&finish)
	context.AfterFunc(lease, func() {
		if d.finisher.CompareAndSwap(&finish, nil) {
			finish(false)
		}
	})
	return d.set.inventory(leaving), nil
}

type stopOrder struct {
	FirstSetID string // a first set that was replaced must not stop the sets of its successor
	Left       bool   // as opposed to an eviction
}

// stopOthers ends the further sets of a location that is out of the planet.
func (s *replicaSet) stopOthers(left bool) {
	if !s.hasOthers() || s.isFurther() {
		return
	}
	ctx, cancel := context.WithTimeout(s.node.ctx, setWaitTimeout)
	defer cancel()
	if !left && errors.Is(s.askIfReplaced(ctx), errReplacementHeard) { // the other sets stay in the planet
		return
	}
	id, _, _ := s.node.registry.Identity() // without it they go on, and other locations reject them
	callSets[any](ctx, s, s.otherNames(), callStop, stopOrder{id.SetID, left})
}

func (s *replicaSet) serveStop(_ context.Context, o stopOrder) (any, error) {
	n := s.node
	if n.regions.setCatalog().sets[registry.FirstSet].ID != o.FirstSetID {
		return nil, nil
	}
	if !o.Left {
		n.fail(ErrEvicted)
		return nil, nil
	}
	n.salvageLocalData(n.ctx, n.all())
	n.fail(ErrLeft)
	return nil, nil
}

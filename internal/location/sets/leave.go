package sets

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/location/lifecycle"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/rpc"
)

// The first set takes a location out of the planet. It has each further set check and hand over its scopes, takes the location off all
// lists, and has it evicted. A further set takes writes again if it loses the first before the lists have changed.
const (
	callCheckDeparture = "leave.check"
	callBeginDeparture = "leave.begin" // a timeout; the result of Set.inventory
	callEndDeparture   = "leave.end"   // whether the location is off the lists
	callStop           = "leave.stop"  // stopOrder
)

// CheckDepartures is Leaver.Check in the other sets.
func (s *Set) CheckDepartures(ctx context.Context) error {
	_, errs := callEach[any](ctx, s, s.otherNames(), callCheckDeparture, nil)
	return cmp.Or(errs...)
}

// BeginDepartures returns the ids of the scopes that the other sets have handed over. The caller has pinned those of this set.
func (s *Set) BeginDepartures(ctx context.Context, own []Scope) (held map[string]bool, err error) {
	if !s.HasOthers() {
		return nil, nil
	}
	inventories, errs := callEach[map[string]bool](ctx, s, s.otherNames(), callBeginDeparture, s.timeForSet(ctx))
	if err := cmp.Or(errs...); err != nil {
		return nil, err
	}
	held = s.inventory(own)
	for _, inventory := range inventories {
		maps.Copy(held, inventory)
	}
	if missing := s.catalog().missingFrom(held); len(missing) > 0 {
		return nil, api.Fail(api.Overloaded, "%s is moving between sets: repeat the request", missing[0].Name)
	}
	return held, nil
}

func (s *Set) EndDepartures(ctx context.Context, delisted bool) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), setWaitTimeout)
	defer cancel()
	_, errs := callEach[any](ctx, s, s.otherNames(), callEndDeparture, delisted)
	return cmp.Or(errs...)
}

// Departure is the part of a further set.
type Departure struct {
	Set    *Set
	Leaver Leaver
}

// Leaver takes the scopes of this set out of the planet.
type Leaver interface {
	// Check fails if a scope has local data.
	Check(context.Context) error
	// HandOver stops the writes of all scopes, and waits until other locations have them. Unless it fails, the caller must call finish.
	HandOver(context.Context) (leaving []Scope, finish func(delisted bool), err error)
	// Salvage saves the local data of all scopes.
	Salvage()
}

// setDeparture is a Departure for one connection of the first set.
type setDeparture struct {
	Departure
	link     context.Context
	finisher atomic.Pointer[func(delisted bool)] // set while the scopes refuse writes
}

// HandleCalls implements Handler.
func (departure Departure) HandleCalls(conn *rpc.Conn) {
	d := &setDeparture{Departure: departure, link: conn.Context()}
	Handle(conn, callStop, d.serveStop)
	Handle(conn, callCheckDeparture, func(ctx context.Context, _ any) (any, error) { return nil, d.Leaver.Check(ctx) })
	Handle(conn, callBeginDeparture, d.begin)
	Handle(conn, callEndDeparture, func(_ context.Context, delisted bool) (any, error) {
		finish := d.finisher.Swap(nil)
		if finish == nil {
			return nil, api.Fail(api.ShuttingDown, "set %s was interrupted while it handed over: repeat the request", d.Set.name)
		}
		(*finish)(delisted)
		return nil, nil
	})
}

func (d *setDeparture) begin(ctx context.Context, timeout time.Duration) (map[string]bool, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	leaving, release, err := d.Leaver.HandOver(ctx)
	if err != nil {
		return nil, err
	}
	lease, endLease := context.WithTimeout(d.link, timeout+setWaitTimeout)
	finish := func(delisted bool) {
		release(delisted)
		endLease()
	}
	d.finisher.Store(&finish)
	context.AfterFunc(lease, func() {
		if d.finisher.CompareAndSwap(&finish, nil) {
			finish(false)
		}
	})
	return d.Set.inventory(leaving), nil
}

type stopOrder struct {
	FirstSetID string // a first set that was replaced must not stop the sets of its successor
	Left       bool   // as opposed to an eviction
}

// StopOthers ends the further sets of a location that is out of the planet.
func (s *Set) StopOthers(left bool) {
	if !s.HasOthers() || s.IsFurther() {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, setWaitTimeout)
	defer cancel()
	if !left && errors.Is(s.askIfReplaced(ctx), ErrReplacementHeard) { // the other sets stay in the planet
		return
	}
	id, _, _ := s.registry.Identity() // without it they go on, and other locations reject them
	callEach[any](ctx, s, s.otherNames(), callStop, stopOrder{id.SetID, left})
}

func (d Departure) serveStop(_ context.Context, o stopOrder) (any, error) {
	s := d.Set
	if s.catalog().Sets[registry.FirstSet].ID != o.FirstSetID {
		return nil, nil
	}
	if !o.Left {
		s.owner.Fail(lifecycle.ErrEvicted)
		return nil, nil
	}
	d.Leaver.Salvage()
	s.owner.Fail(lifecycle.ErrLeft)
	return nil, nil
}

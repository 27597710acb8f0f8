package api

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/compute/streaming"
	"github.com/selvedge-db/selvedge/compute/subscription"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// slice is a part of a global subscription that this location handles. Its methods belong to package streaming, which calls them one after
// another, but for Read.
type slice struct {
	*storedStream
	key, term string // of its document
	self      clock.Origin
	begun     *slicing.Tracker // never changes
	tracker   *slicing.Tracker
	position  subscription.Position // as stored last
	reached   string                // likewise, as the document has it
	state     []byte                // likewise, of a pipeline

	// Of a pipeline's slice whose incarnation was replaced (pipelinehandover.go):
	timeLimit  int64 // its clock stops here, in Unix milliseconds, so that no event of the next incarnation is late; 0 for no limit
	handedOver bool  // it is final, and the next slice has a home
}

// Read is for package streaming.
func (x *slice) Read(from uint64, visit func(number uint64, messages []streaming.Message) bool) error {
	if err := x.here(); err != nil {
		return err
	}
	return x.storedStream.Read(from, visit)
}

// here fails with ErrMoved when another location has the home of the slice, or the slice has a later term: the home has left and come back.
func (x *slice) here() error {
	if home, err := fabric.HomeOf(x.core, fabric.SlicesCollection, x.key); err != nil || home != x.self {
		return errors.Join(streaming.ErrMoved, err)
	}
	term, err := storedTerm(x.storedStream, x.key)
	if err == nil && term != x.term {
		err = streaming.ErrMoved
	}
	return err
}

// after is for transactions that acknowledge messages.
func (x *slice) after(p *subscription.Position) ([]fabric.PositionWrite, func(), error) {
	v, in, err := x.open()
	if err != nil {
		return nil, nil, err
	}
	defer shut(v)
	reached, next, err := x.tracker.Advance(v, in, p)
	w := fabric.PositionWrite{Stream: x.name, Slice: &fabric.SliceWrite{Key: x.key, Term: x.term, Reached: reached}}
	return []fabric.PositionWrite{w}, func() { x.tracker, x.position, x.reached = next, *p, fabric.ReachedText(&reached) }, err
}

// Store is for package streaming.
func (x *slice) Store(ctx context.Context, position []byte, dead []streaming.Message) error {
	p, err := subscription.DecodePosition(position)
	if err != nil {
		return err
	}
	positions, stored, err := x.after(&p)
	if err != nil {
		return err
	}
	if len(dead) == 0 && fabric.ReachedText(&positions[0].Slice.Reached) == x.reached {
		stored() // only messages of other slices have passed
		return nil
	}
	t := fabric.Transaction{Positions: positions}
	if len(dead) > 0 {
		if err := x.bury(ctx, &t, dead); err != nil {
			return err
		}
	}
	if _, err = x.fabric.Commit(ctx, t); err != nil {
		if fabric.CodeOf(err) == fabric.SliceMoved {
			err = errors.Join(streaming.ErrMoved, err)
		}
		return fmt.Errorf("storing the position of %s: %w", x.subscription, ended(err))
	}
	stored()
	return nil
}

// sharing is what a location knows of a global subscription between the requests of its consumers.
type sharing struct {
	mu        sync.Mutex
	slices    map[string]*slice // that it handles, by name
	core      *fabric.Core      // whose numbers `next` is of
	next      uint64            // number of the first batch that is not in newest
	newest    clock.Vector      // the last message of each origin
	elsewhere map[string]*waiting
	looked    time.Duration // when it looked at those last
	claiming  bool
	fetched   bool     // a request has waited for the slice of this location
	placing   *placing // of a pipeline with a list of locations
}

// waiting is a slice with messages whose home is at another location.
type waiting struct {
	reached string        // as its document has it
	next    time.Duration // when this location asks for it, unless it goes on before
	pause   time.Duration // before the following time
}

const (
	claimAfter  = 2 * time.Second // without progress
	claimWithin = 5 * time.Second // the home has to answer
	claimMost   = time.Minute     // between two times
	joinWithin  = time.Second     // consumers join a slice whose home has come
	lookEvery   = 500 * time.Millisecond
)

// begin is what package streaming starts a slice with. The home of the slice is here.
func (s globalVerbs) begin(c *Call, g *global, known *sharing, one slicing.Slice) (streaming.Start, error) {
	busy, ended := s.occupancy(c, g, one)
	begin := streaming.Start{Config: g.spec.config(s.service.limits.Streams.Window)}
	x, failed, err := s.taken(g, known, one, busy)
	if err != nil {
		return begin, err
	}
	begin.Stream, begin.Position, begin.Failed = x, x.position, failed
	begin.Config.Wanted = func(m *streaming.Message) bool { return x.begun.Wanted(m.Stamp, m.ID.Index, m.Key) }
	begin.Config.Moved = func() bool { return errors.Is(x.here(), streaming.ErrMoved) }
	begin.Config.Ended = ended
	return begin, nil
}

// occupancy returns busy, which tells whether this location keeps the home of a slice, and ended, to be called when its last consumer has left.
// A worker leaves between two pulls and joins again at once, so it keeps the slice of its own location for that moment.
func (s globalVerbs) occupancy(c *Call, g *global, one slicing.Slice) (busy func() bool, ended func()) {
	name, core, service := g.named(c, one.Name), g.at.core, s.service
	if self, _ := fabric.Standing(g.at.fabric); c.OwnSubscription == "" || one.Origin != self {
		return func() bool { return service.streams.Running(name) }, func() { fabric.HomesFree(core) }
	}
	var until atomic.Int64
	busy = func() bool { return service.streams.Running(name) || int64(service.clock.Monotonic()) < until.Load() }
	return busy, func() {
		until.Store(int64(service.clock.Monotonic() + joinWithin))
		service.globals.background(claimWithin, func(ctx context.Context) {
			if env.Sleep(ctx, service.clock, joinWithin) == nil {
				fabric.HomesFree(core)
			}
		})
	}
}

// taken gives a slice whose home is here, and the failed attempts of messages after its position. The home stays while busy says so.
func (s globalVerbs) taken(g *global, known *sharing, one slicing.Slice, busy func() bool) (x *slice, failed map[subscription.ID]uint16, err error) {
	key := fabric.SliceKey(g.id, one.Name)
	self, _ := fabric.Standing(g.at.fabric)
	home, unknown := fabric.HomeOf(g.at.core, fabric.SlicesCollection, key) // first: so the view has all that was done where it was before
	v, in, err := g.at.open()
	if err != nil {
		return nil, nil, err
	}
	defer shut(v)
	term, doc, err := termOf(v, key)
	if err != nil || unknown != nil || home != self || term == "" {
		return nil, nil, errors.Join(streaming.ErrMoved, err, unknown)
	}
	known.mu.Lock()
	belongs := known.belongs(one)
	x = known.slices[one.Name]
	known.mu.Unlock()
	fabric.KeepHome(g.at.core, fabric.SlicesCollection, key, belongs, busy)
	// A home can go to another location and come back before anybody has begun a new term.
	if at, _ := doc.Get("reached"); x == nil || x.core != g.at.core || x.term != term || at.Str() != "" && at.Str() != x.reached {
		reached, found, err := fabric.ReachedIn(doc, "reached")
		if !found {
			reached = g.start
		}
		x = &slice{storedStream: &storedStream{}, key: key, term: term, self: self}
		if err == nil {
			x.begun, x.position, failed, err = slicing.Begin(v, in, one, reached)
		}
		if err == nil {
			x.state, err = fabric.StateIn(doc)
		}
		if err != nil {
			return nil, nil, err
		}
		*x.storedStream, x.tracker, x.reached = *g.at, x.begun, fabric.ReachedText(&reached)
		known.mu.Lock()
		known.slices[one.Name] = x
		known.mu.Unlock()
	}
	x.record.SubscriptionSpec = g.spec
	return x, failed, nil
}

// termOf reads the document of a slice; without a term no location has handled it.
func termOf(v *fabric.View, key string) (term string, doc value.Value, err error) {
	d, found, err := v.Get(fabric.SlicesCollection, key)
	if err != nil || !found {
		return "", value.Null(), err
	}
	doc, err = d.Value()
	at, _ := doc.Get("term")
	return at.Str(), doc, err
}

// look finds slices that wait at other locations, and asks for one of them beside the request: its messages were published here, or nobody
// handles them.
func (s globalVerbs) look(g *global, known *sharing, ready chan struct{}) error {
	now := s.service.clock.Monotonic()
	known.mu.Lock()
	defer known.mu.Unlock()
	if known.claiming || known.looked != 0 && now-known.looked < lookEvery {
		return nil
	}
	known.looked = now
	v, in, err := g.at.open()
	if err != nil {
		return err
	}
	defer shut(v)
	if err := known.arrivals(v, in, g.at.core); err != nil {
		return err
	}
	self, _ := fabric.Standing(g.at.fabric)
	var wanted []slicing.Slice // with the same home
	var holder clock.Origin
	for _, one := range g.all() {
		key := fabric.SliceKey(g.id, one.Name)
		home, err := fabric.HomeOf(g.at.core, fabric.SlicesCollection, key)
		if err != nil {
			return err
		}
		term, _, err := termOf(v, key)
		if err != nil || home == self && term != "" {
			delete(known.elsewhere, one.Name)
			continue
		}
		astray := known.astray(one, home, self, term != "")
		if len(wanted) > 0 && (home != holder || !astray) {
			continue
		}
		due, err := known.due(v, g, one, now, astray)
		if err != nil {
			return err
		}
		if due {
			wanted, holder = append(wanted, one), home
		}
		if due && !astray {
			break
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	known.claiming = true
	s.service.globals.background(claimWithin, func(ctx context.Context) {
		_ = s.claim(ctx, g, joinWithin, wanted...) // they are asked for again later
		known.mu.Lock()
		known.claiming = false
		known.mu.Unlock()
		select {
		case ready <- struct{}{}:
		default:
		}
	})
	return nil
}

// due tells whether it is time to ask for a slice: when messages wait for it, or when it is astray.
func (k *sharing) due(v *fabric.View, g *global, one slicing.Slice, now time.Duration, astray bool) (bool, error) {
	_, doc, err := termOf(v, fabric.SliceKey(g.id, one.Name))
	if err != nil {
		return false, err
	}
	reached, found, err := fabric.ReachedIn(doc, "reached")
	if !found {
		reached = g.start
	}
	self, _ := fabric.Standing(g.at.fabric)
	return k.dueAfter(reached, one, now, k.belongs(one) == self, astray), err
}

// dueAfter is due for a slice that has come to a place. own tells whether it belongs here.
func (k *sharing) dueAfter(reached fabric.Reached, one slicing.Slice, now time.Duration, own, astray bool) bool {
	idle := len(reached.Left) == 0 && reached.Done.Dominates(k.newest)
	if one.Origin != 0 {
		idle = len(reached.Left) == 0 && reached.Done.At(one.Origin) >= k.newest.At(one.Origin)
	}
	if idle && !astray {
		delete(k.elsewhere, one.Name)
		return false
	}
	text := fabric.ReachedText(&reached)
	w := k.elsewhere[one.Name]
	if w == nil || w.reached != text {
		w = &waiting{text, now + claimAfter, claimWithin}
		k.elsewhere[one.Name] = w
		if own {
			w.next = now
		}
	}
	if now < w.next {
		return false
	}
	w.next, w.pause = now+w.pause, min(2*w.pause, claimMost)
	return true
}

// arrivals takes in which messages have come.
func (k *sharing) arrivals(v *fabric.View, in *fabric.Collection, core *fabric.Core) error {
	if k.core != core {
		_, next, err := v.Bounds(in)
		if err == nil {
			k.newest = nil
			err = fabric.EachStamp(v, in, func(s clock.Stamp, _ uint64) bool { k.newest = k.newest.With(s.Origin, s.Time); return true })
		}
		k.core, k.next = core, next
		return err
	}
	return v.Batches(in, k.next, func(b fabric.Batch) bool {
		k.newest, k.next = k.newest.With(b.Stamp.Origin, b.Stamp.Time), b.Number+1
		return true
	})
}

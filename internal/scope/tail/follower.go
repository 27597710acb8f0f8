package tail

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
)

// RefreshInterval is how soon a reader notices a new region.
const RefreshInterval = 2 * time.Second

// Follower reads one source in several scopes with one Position. It belongs to one goroutine.
type Follower[T any] struct {
	Clock    env.Clock
	Waits    *Waits
	Source   string   // names the source at this machine, for Waits
	Position Position // after the last item of Next
	Oldest   string   // where a scope begins that Position lacks
	// Advances makes an idle scope return a zero item now and then. Otherwise one quiet shard would make Position too old to resume.
	Advances bool
	// Scopes lists the scopes to read. An error of the parent, which has the empty name, is final.
	Scopes func(context.Context) ([]string, error)
	Open   func(untilClose context.Context, scope string) Tail[T]

	ctx       context.Context // ends with Close
	cancel    context.CancelFunc
	reads     sync.WaitGroup
	arrived   chan *reader[T]
	readers   []*reader[T]
	ready     []*reader[T] // have a page, in the order of their turns
	refreshAt time.Duration
	err       error
	// A page that has expired is read again before others continue. A slow client would otherwise get only the nearest scope.
	owed      *reader[T]
	owedUntil time.Duration
}

// Next waits for an item. It loses nothing when ctx ends. Other errors of a scope are final.
func (f *Follower[T]) Next(ctx context.Context) (scope string, item T, _ error) {
	for f.err == nil {
		if err := f.refresh(ctx); err != nil {
			return "", item, err
		}
		select {
		case r := <-f.arrived:
			f.accept(r)
			continue
		default:
		}
		now := f.Clock.Monotonic()
		if len(f.ready) == 0 || f.owed != nil && now < f.owedUntil {
			if err := f.await(ctx, now); err != nil {
				return "", item, err
			}
			continue
		}
		r := f.ready[0]
		if f.ready = f.ready[1:]; now >= r.goodUntil {
			f.owed, f.owedUntil = r, now+MaxHold
			r.dropPage()
			f.start(r)
			continue
		}
		entry := r.take()
		if f.Position[r.scope] = entry.Position; len(r.page.Entries) > 0 {
			f.ready = append(f.ready, r)
		} else {
			f.start(r)
		}
		return r.scope, entry.Item, nil
	}
	return "", item, f.err
}

func (f *Follower[T]) await(ctx context.Context, now time.Duration) error {
	until := f.refreshAt
	if f.owed != nil && now < f.owedUntil {
		until = min(until, f.owedUntil)
	}
	timer := f.Clock.Timer(until - now)
	defer timer.Stop()
	select {
	case r := <-f.arrived:
		f.accept(r)
	case <-timer.C():
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

func (f *Follower[T]) accept(r *reader[T]) {
	turn := len(f.ready)
	if f.owed == r {
		f.owed, turn = nil, 0
	}
	switch {
	case r.err == nil:
		f.ready = slices.Insert(f.ready, turn, r)
	case errcode.From(r.err).Code == errcode.RegionNotFound: // it was dropped
		delete(f.Position, r.scope)
		f.readers = slices.DeleteFunc(f.readers, func(other *reader[T]) bool { return other == r })
	default:
		f.err = r.err
	}
}

// start passes a reader to a goroutine until it has a page or an error.
func (f *Follower[T]) start(r *reader[T]) {
	f.reads.Go(func() {
		r.err = r.fill(f.ctx)
		select {
		case f.arrived <- r:
		case <-f.ctx.Done():
		}
	})
}

func (f *Follower[T]) refresh(ctx context.Context) error {
	if f.ctx == nil {
		f.ctx, f.cancel = context.WithCancel(context.Background())
		f.arrived = make(chan *reader[T])
	} else if f.Clock.Monotonic() < f.refreshAt {
		return nil
	}
	scopes, err := f.Scopes(ctx)
	f.refreshAt = f.Clock.Monotonic() + RefreshInterval
	for _, name := range scopes {
		if !slices.ContainsFunc(f.readers, func(r *reader[T]) bool { return r.scope == name }) {
			r := &reader[T]{clock: f.Clock, waits: f.Waits, source: f.Source, scope: name, advances: f.Advances, tail: f.Open(f.ctx, name),
				next: Request{Position: cmp.Or(f.Position[name], f.Oldest), Limit: firstPageEntries}}
			f.readers = append(f.readers, r)
			f.start(r)
		}
	}
	return err
}

// Unreachable lists the scopes that the follower is trying to read again.
func (f *Follower[T]) Unreachable() (scopes []string) {
	for _, r := range f.readers {
		if r.interrupted.Load() {
			scopes = append(scopes, r.scope)
		}
	}
	return scopes
}

// Close ends the context of all reads, and waits for them.
func (f *Follower[T]) Close() {
	if f.ctx != nil {
		f.cancel()
		f.reads.Wait()
	}
}

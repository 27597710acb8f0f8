package api

import (
	"cmp"
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A claim writes a new term, which fences off all consumers of the term before. So a location has one claim of a slice in flight at most, and none
// of a slice that it handles: either would fence off its own consumers, and their messages would be delivered twice.

// sliceClaim is a claim in flight. It outlives the request that began it, because other requests may wait for it.
type sliceClaim struct {
	done chan struct{}
	err  error // valid when done is closed
}

// wait returns the outcome of the claim; nil if there is no claim.
func (c *sliceClaim) wait(ctx context.Context) error {
	if c == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, claimWithin) // a claim that waits for the disk has no deadline
	defer cancel()
	select {
	case <-c.done:
		return c.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// claim brings the homes of slices here, and begins a new term. They stay for the time that consumers take to join.
func (s globalVerbs) claim(ctx context.Context, g *global, join time.Duration, list ...slicing.Slice) error {
	claims, err := s.startClaims(g, join, list)
	for _, c := range claims {
		err = cmp.Or(err, c.wait(ctx))
	}
	return err
}

// startClaims starts one claim for the slices that this location neither handles nor claims, and returns all claims that the slices wait for.
func (s globalVerbs) startClaims(g *global, join time.Duration, list []slicing.Slice) (claims []*sliceClaim, err error) {
	b := &s.service.globals
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.ctx.Err(); err != nil {
		return nil, err
	}
	var missing []slicing.Slice
	for _, one := range list {
		if c := b.claims[fabric.SliceKey(g.id, one.Name)]; c != nil {
			claims = append(claims, c)
		} else if here, err := g.handledHere(one); err != nil {
			return nil, err
		} else if !here {
			missing = append(missing, one)
		}
	}
	if len(missing) == 0 {
		return claims, nil
	}
	c := &sliceClaim{done: make(chan struct{})}
	for _, one := range missing {
		b.claims[fabric.SliceKey(g.id, one.Name)] = c
	}
	id, f, terms := g.id, g.at.fabric, s.newTerms(g, missing)
	stay := s.keepHomes(g, missing)
	b.work.Go(func() {
		ctx, cancel := context.WithTimeout(b.ctx, claimWithin)
		defer cancel()
		_, c.err = f.Commit(ctx, terms)
		stay(join)
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, one := range missing {
			delete(b.claims, fabric.SliceKey(id, one.Name))
		}
		close(c.done)
	})
	return append(claims, c), nil
}

// newTerms is the transaction of a claim. It is certain, because a term that is committed after its claim has ended would fence off consumers.
func (s globalVerbs) newTerms(g *global, list []slicing.Slice) fabric.Transaction {
	t := fabric.Transaction{Certain: true}
	for _, one := range list {
		term := value.Object(value.Member{Name: "term", Value: value.String(s.service.globals.unique())})
		t.Writes = append(t.Writes, fabric.NewWrite(fabric.UpsertPatch, fabric.SlicesCollection, fabric.SliceKey(g.id, one.Name), term))
	}
	return t
}

// keepHomes keeps the homes of slices here for as long as a claim may take. stay sets another time, from now.
func (s globalVerbs) keepHomes(g *global, list []slicing.Slice) (stay func(time.Duration)) {
	clock, until := s.service.clock, &atomic.Int64{}
	stay = func(d time.Duration) { until.Store(int64(clock.Monotonic() + d)) }
	stay(claimWithin)
	for _, one := range list {
		fabric.KeepHome(g.at.core, fabric.SlicesCollection, fabric.SliceKey(g.id, one.Name), one.Origin, func() bool { return int64(clock.Monotonic()) < until.Load() })
	}
	return stay
}

// claimOf returns the claim of a slice that is in flight, or nil.
func (b *globals) claimOf(g *global, one slicing.Slice) *sliceClaim {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.claims[fabric.SliceKey(g.id, one.Name)]
}

// handledHere tells whether a slice has a term, and its home at this location.
func (g *global) handledHere(one slicing.Slice) (bool, error) {
	key := fabric.SliceKey(g.id, one.Name)
	self, _ := fabric.Standing(g.at.fabric)
	home, err := fabric.HomeOf(g.at.core, fabric.SlicesCollection, key)
	if err != nil || home != self {
		return false, orNil(err)
	}
	term, err := storedTerm(g.at, key)
	return term != "", streamError(err)
}

// storedTerm reads the term of a slice without parsing the state of a pipeline.
func storedTerm(at *storedStream, key string) (string, error) {
	v, _, err := at.open()
	if err != nil {
		return "", err
	}
	defer shut(v)
	d, found, err := v.Get(fabric.SlicesCollection, key)
	if err != nil || !found {
		return "", err
	}
	term, _ := value.Lazy(d.Text).Get("term")
	return strings.Clone(term.Str()), nil
}

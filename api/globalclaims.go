package api

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/compute/slicing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// A claim writes a new term, which fences off all consumers of the term before. So a location has one claim of a slice in flight at most, and none
// of a slice that it handles: either would fence off its own consumers, and their messages would be delivered twice.

// claim brings the homes of slices here, and begins a new term. They stay for the time that consumers take to join. For a slice that another
// request of this location is claiming, it waits for that claim.
func (s globalVerbs) claim(ctx context.Context, g *global, known *sharing, join time.Duration, list ...slicing.Slice) error {
	ctx, cancel := context.WithTimeout(ctx, claimWithin)
	defer cancel()
	mine, err := known.beginClaim(g, list)
	if len(mine) > 0 {
		err = s.beginTerm(ctx, g, join, mine)
		known.endClaim(mine)
	}
	for _, one := range list {
		if err == nil {
			err = known.awaitClaim(ctx, one)
		}
	}
	return err
}

func (s globalVerbs) beginTerm(ctx context.Context, g *global, join time.Duration, list []slicing.Slice) error {
	clock, until := s.service.clock, &atomic.Int64{}
	until.Store(int64(clock.Monotonic() + claimWithin))
	var writes []fabric.Write
	for _, one := range list {
		key := fabric.SliceKey(g.id, one.Name)
		fabric.KeepHome(g.at.core, fabric.SlicesCollection, key, one.Origin, func() bool { return int64(clock.Monotonic()) < until.Load() })
		term := value.Object(value.Member{Name: "term", Value: value.String(s.service.globals.unique())})
		writes = append(writes, fabric.NewWrite(fabric.UpsertPatch, fabric.SlicesCollection, key, term))
	}
	_, err := g.at.fabric.Commit(ctx, fabric.Transaction{Writes: writes})
	until.Store(int64(clock.Monotonic() + join))
	return err
}

// beginClaim gives the slices that this location neither handles nor claims, and marks them as claimed until endClaim.
func (k *sharing) beginClaim(g *global, list []slicing.Slice) (mine []slicing.Slice, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, one := range list {
		here, err := g.handledHere(one)
		if err != nil {
			return nil, err
		}
		if !here && k.claims[one.Name] == nil {
			mine = append(mine, one)
		}
	}
	for _, one := range mine {
		k.claims[one.Name] = make(chan struct{})
	}
	return mine, nil
}

func (k *sharing) endClaim(mine []slicing.Slice) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, one := range mine {
		close(k.claims[one.Name])
		delete(k.claims, one.Name)
	}
}

// awaitClaim waits for the claim of a slice that is in flight, if there is one.
func (k *sharing) awaitClaim(ctx context.Context, one slicing.Slice) error {
	k.mu.Lock()
	ended := k.claims[one.Name]
	k.mu.Unlock()
	if ended == nil {
		return nil
	}
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// handledHere tells whether a slice has a term, and its home at this location.
func (g *global) handledHere(one slicing.Slice) (bool, error) {
	key := fabric.SliceKey(g.id, one.Name)
	self, _ := fabric.Standing(g.at.fabric)
	home, err := fabric.HomeOf(g.at.core, fabric.SlicesCollection, key)
	if err != nil {
		return false, AsError(err)
	}
	v, _, err := g.at.open()
	if err != nil {
		return false, streamError(err)
	}
	defer shut(v)
	term, _, err := termOf(v, key)
	return err == nil && home == self && term != "", orNil(err)
}

package regionfeed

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

const firstReopenDelay = 50 * time.Millisecond

// Entry is an item with the position after it, in its own scope.
type Entry[T any] struct {
	Position string
	Item     T
}

// Follower reads several scopes with one Position. It opens an interrupted region again where it left off, and meanwhile continues with
// the others. It belongs to one goroutine.
type Follower[T any] struct {
	Clock    env.Clock
	Position Position // after the last item of Next
	Oldest   string   // where a region begins that Position lacks
	// Regions lists the regions to read. Open may be called concurrently. Its sources and Parent are Holders.
	Regions func(context.Context) ([]string, error)
	Open    func(ctx context.Context, region, after string) (Source[Entry[T]], error)
	Parent  Source[Entry[T]] // nil unless the parent fabric is read too

	merge       *Merge[Entry[T]]
	following   []string
	refreshAt   time.Duration
	interrupted sync.Map // by region
}

// Next waits for an item. It loses nothing when ctx ends.
func (f *Follower[T]) Next(ctx context.Context) (region string, item T, err error) {
	for {
		if err := f.refresh(ctx); err != nil {
			return "", item, err
		}
		region, entry, due, err := f.merge.NextWithin(ctx, RefreshInterval)
		switch {
		case due:
		case err == nil:
			f.Position[region] = entry.Position
			return region, entry.Item, nil
		case errcode.From(err).Code == errcode.RegionNotFound: // it was dropped
			delete(f.Position, region)
			f.following = slices.DeleteFunc(f.following, func(name string) bool { return name == region })
		default:
			return region, item, err
		}
	}
}

func (f *Follower[T]) refresh(ctx context.Context) error {
	now := f.Clock.Monotonic()
	if f.merge == nil {
		if f.merge = NewMerge[Entry[T]](); f.Parent != nil {
			f.merge.Add("", f.Parent)
		}
	} else if now < f.refreshAt {
		return nil
	}
	regions, err := f.Regions(ctx)
	f.refreshAt = f.Clock.Monotonic() + RefreshInterval
	for _, name := range regions {
		if !slices.Contains(f.following, name) {
			f.following = append(f.following, name)
			f.merge.Add(name, &resumingSource[T]{follower: f, region: name, after: cmp.Or(f.Position[name], f.Oldest)})
		}
	}
	return err
}

// Unreachable lists the regions that the follower is trying to open again.
func (f *Follower[T]) Unreachable() []string {
	return slices.DeleteFunc(slices.Clone(f.following), func(name string) bool {
		_, interrupted := f.interrupted.Load(name)
		return !interrupted
	})
}

// Close closes the sources.
func (f *Follower[T]) Close() {
	if f.merge != nil {
		f.merge.Close()
	}
}

type resumingSource[T any] struct {
	follower      *Follower[T]
	region, after string
	before        string // the position before the last item
	source        Source[Entry[T]]
}

func (s *resumingSource[T]) Next(ctx context.Context) (Entry[T], error) {
	for delay := firstReopenDelay; ; delay = min(2*delay, RefreshInterval) {
		entry, err := s.try(ctx)
		if err == nil {
			s.before, s.after = s.after, entry.Position
			return entry, nil
		}
		if s.Close(); !Interrupted(err) {
			return entry, err
		}
		s.follower.interrupted.Store(s.region, true)
		if err := env.Sleep(ctx, s.follower.Clock, delay); err != nil {
			return entry, err
		}
	}
}

// Confirm opens the region again before an item that it does not confirm.
func (s *resumingSource[T]) Confirm(ctx context.Context) (time.Duration, error) {
	left, err := s.source.(Holder).Confirm(ctx)
	if err != nil {
		s.Close()
		s.after, err = s.before, errReadAgain
	}
	return left, err
}

func (s *resumingSource[T]) try(ctx context.Context) (none Entry[T], _ error) {
	if s.source == nil {
		opening, cancel := context.WithTimeout(ctx, callTimeout)
		source, err := s.follower.Open(opening, s.region, s.after)
		if cancel(); err != nil {
			return none, err
		}
		s.source = source
		s.follower.interrupted.Delete(s.region)
	}
	return s.source.Next(ctx)
}

func (s *resumingSource[T]) Close() {
	if s.source != nil {
		s.source.Close()
		s.source = nil
	}
}

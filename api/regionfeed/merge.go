package regionfeed

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/scope/tail"
)

// Source is a stream of items. Every error of Next is final, also that of its context. Close is called once, and not during Next.
type Source[T any] interface {
	Next(context.Context) (T, error)
	Close()
}

// Merge interleaves the sources of several regions, and keeps the order of each. It reads one item ahead in each. It belongs to one
// goroutine.
type Merge[T any] struct {
	ctx     context.Context
	cancel  context.CancelFunc
	results chan result[T]
	readers sync.WaitGroup
	err     error
}

type result[T any] struct {
	region string
	item   T
	err    error
}

// NewMerge returns a merge without sources. The caller must close it.
func NewMerge[T any]() *Merge[T] {
	m := &Merge[T]{results: make(chan result[T])}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Add reads a source until it fails or the merge is closed, and then closes it. The source must be a Holder.
func (m *Merge[T]) Add(region string, source Source[T]) {
	m.readers.Go(func() {
		defer source.Close()
		expiry := env.RealClock().Timer(tail.MaxHold)
		defer expiry.Stop()
		var err error
		for err == nil {
			var item T
			if item, err = source.Next(m.ctx); err == nil {
				err = m.offer(result[T]{region: region, item: item}, source.(Holder), expiry)
			}
		}
		if m.ctx.Err() != nil {
			return
		}
		select {
		case m.results <- result[T]{region: region, err: err}:
		case <-m.ctx.Done():
		}
	})
}

// offer waits until NextWithin takes an item, for as long as its source confirms it.
func (m *Merge[T]) offer(r result[T], source Holder, expiry env.Timer) error {
	for {
		left, err := source.Confirm(m.ctx)
		if err != nil {
			return err
		}
		expiry.Reset(left)
		select {
		case m.results <- r:
			return nil
		case <-expiry.C():
		case <-m.ctx.Done():
			return m.ctx.Err()
		}
	}
}

// NextWithin waits for an item or the error of a source, or until the time limit is due. It loses nothing when ctx ends: an error
// other than that of a dropped region is returned again, because a caller may take it for the end of its own context.
func (m *Merge[T]) NextWithin(ctx context.Context, limit time.Duration) (region string, item T, due bool, err error) {
	if m.err != nil {
		return "", item, false, m.err
	}
	waiting, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	select {
	case r := <-m.results:
		if r.err != nil && errcode.From(r.err).Code != errcode.RegionNotFound {
			m.err = r.err
		}
		return r.region, r.item, false, r.err
	case <-waiting.Done():
		err = ctx.Err()
		return "", item, err == nil, err
	}
}

// Close closes all sources.
func (m *Merge[T]) Close() {
	m.cancel()
	m.readers.Wait()
}

// Each runs a call for all regions at once, and returns the outcomes in their order.
func Each[T any](regions []string, call func(region string) (T, error)) ([]T, []error) {
	results, errs := make([]T, len(regions)), make([]error, len(regions))
	var calls sync.WaitGroup
	for i, name := range regions {
		calls.Go(func() { results[i], errs[i] = call(name) })
	}
	calls.Wait()
	return results, errs
}

// Background runs a call while its caller does other work. running ends with the call. finish ends the call, and returns its error.
func Background(ctx context.Context, call func(context.Context) error) (running context.Context, finish func() error) {
	running, cancel := context.WithCancel(ctx)
	var work sync.WaitGroup
	var err error
	work.Go(func() {
		defer cancel()
		err = call(running)
	})
	return running, func() error {
		cancel()
		work.Wait()
		return err
	}
}

// Qualify adds the name of its region to a lease or a partition.
func Qualify(region, id string) string { return region + "/" + id }

// Unqualify is the inverse of Qualify. The region is empty for any other id.
func Unqualify(text string) (region, id string) {
	if region, id, ok := strings.Cut(text, "/"); ok {
		return region, id
	}
	return "", text
}

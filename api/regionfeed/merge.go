package regionfeed

import (
	"context"
	"sync"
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

// Add reads a source until it fails or the merge is closed, and then closes it.
func (m *Merge[T]) Add(region string, source Source[T]) {
	m.readers.Go(func() {
		defer source.Close()
		for r := (result[T]{region: region}); r.err == nil; {
			r.item, r.err = source.Next(m.ctx)
			select {
			case m.results <- r:
			case <-m.ctx.Done():
				return
			}
		}
	})
}

// Next waits for an item or the error of a source. It can be called again after any error, and loses nothing when ctx ends.
func (m *Merge[T]) Next(ctx context.Context) (region string, item T, err error) {
	select {
	case r := <-m.results:
		return r.region, r.item, r.err
	case <-ctx.Done():
		return "", item, ctx.Err()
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

package backup

import (
	"context"
	"iter"
	"sync"
)

// parallelRequests hides the latency of the object store, and bounds the objects in memory.
const parallelRequests = 6

// parallelInOrder runs work for several items at once, and passes the results to use in the order of the items. It stops at the first error.
func parallelInOrder[I, R any](ctx context.Context, items iter.Seq[I], work func(context.Context, I) (R, error), use func(I, R) error) error {
	var workers sync.WaitGroup
	defer workers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var running []func() error
	finish := func(keep int) error {
		for len(running) > keep {
			if err := running[0](); err != nil {
				return err
			}
			running[0], running = nil, running[1:]
		}
		return ctx.Err()
	}
	for item := range items {
		var result R
		done := make(chan error, 1)
		workers.Go(func() {
			var err error
			result, err = work(ctx, item)
			done <- err
		})
		running = append(running, func() error {
			if err := <-done; err != nil {
				return err
			}
			return use(item, result)
		})
		if err := finish(parallelRequests - 1); err != nil {
			return err
		}
	}
	return finish(0)
}

package rpc

import (
	"context"
	"sync"
)

// Batcher coalesces concurrent calls of a function into shared runs. At most one run is in progress at a time.
type Batcher struct {
	ctx context.Context
	do  func(context.Context) error

	mu      sync.Mutex
	next    *sharedRun // has callers and has not begun
	running bool
}

type sharedRun struct {
	done chan struct{}
	err  error
}

// NewBatcher returns a Batcher whose runs get ctx, so that a caller who gives up does not fail the others.
func NewBatcher(ctx context.Context, do func(context.Context) error) *Batcher {
	return &Batcher{ctx: ctx, do: do}
}

// Do returns the result of a run that began after the call.
func (b *Batcher) Do(ctx context.Context) error {
	b.mu.Lock()
	if b.next == nil {
		b.next = &sharedRun{done: make(chan struct{})}
	}
	run := b.next
	if !b.running {
		b.running = true
		go b.runAll()
	}
	b.mu.Unlock()
	select {
	case <-run.done:
		return run.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (b *Batcher) runAll() {
	for {
		b.mu.Lock()
		run := b.next
		b.next, b.running = nil, run != nil
		b.mu.Unlock()
		if run == nil {
			return
		}
		if run.err = b.ctx.Err(); run.err == nil {
			run.err = b.do(b.ctx)
		}
		close(run.done)
	}
}

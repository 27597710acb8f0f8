// Package timeout provides a context with a timeout that starts no timer until a caller waits on it. Most reads never wait, and
// for them the timer and the registration with the parent would waste seven allocations.
package timeout

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// maxPolls is how many calls of Err read the clock before the timer starts. For work that asks more often, the timer is cheaper.
const maxPolls = 16

// lazyContext stands in for a context of the standard library, which it creates on demand.
type lazyContext struct {
	parent   context.Context
	clock    env.Clock
	deadline time.Duration // monotonic

	polls     atomic.Int32
	cancelled atomic.Bool
	started   atomic.Bool // timed and stop are set

	mu    sync.Mutex // orders start and cancel
	timed context.Context
	stop  context.CancelFunc
}

// After is like context.WithTimeout. The clock must be the real one.
func After(parent context.Context, clock env.Clock, d time.Duration) (context.Context, context.CancelFunc) {
	c := &lazyContext{parent: parent, clock: clock, deadline: clock.Monotonic() + d}
	return c, c.cancel
}

func (c *lazyContext) start() context.Context {
	if c.started.Load() {
		return c.timed
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timed == nil {
		parent := c.parent
		if c.cancelled.Load() { // the error is Canceled even if the time has run out since
			var cancel context.CancelFunc
			parent, cancel = context.WithCancel(parent)
			cancel()
		}
		c.timed, c.stop = context.WithTimeout(parent, c.deadline-c.clock.Monotonic())
		c.started.Store(true)
	}
	return c.timed
}

func (c *lazyContext) cancel() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancelled.Store(true)
	if c.stop != nil {
		c.stop()
	}
}

// Deadline implements context.Context.
func (c *lazyContext) Deadline() (time.Time, bool) { return c.start().Deadline() }

// Done implements context.Context.
func (c *lazyContext) Done() <-chan struct{} { return c.start().Done() }

// Err implements context.Context.
func (c *lazyContext) Err() error {
	if !c.started.Load() && !c.cancelled.Load() && c.polls.Add(1) <= maxPolls && c.parent.Err() == nil && c.clock.Monotonic() < c.deadline {
		return nil
	}
	return c.start().Err()
}

// Value implements context.Context. Derived contexts find the started one through it, and so need no goroutine.
func (c *lazyContext) Value(key any) any {
	if c.started.Load() {
		return c.timed.Value(key)
	}
	return c.parent.Value(key)
}

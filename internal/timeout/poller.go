package timeout

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// PollInterval is how late a context of a Poller may end after its parent or its deadline.
const PollInterval = 50 * time.Millisecond

// Poller makes contexts for requests that always wait, and seldom time out. One goroutine checks them all, so that none needs a timer
// or a registration with its parent. It is safe for concurrent use.
type Poller struct {
	lifetime context.Context
	clock    env.Clock

	mu      sync.Mutex
	live    []*polledContext
	polling bool
}

// NewPoller returns a Poller whose contexts also end with lifetime. The clock must be the real one.
func NewPoller(lifetime context.Context, clock env.Clock) *Poller {
	return &Poller{lifetime: lifetime, clock: clock}
}

// Exact is like context.WithTimeout.
func (p *Poller) Exact(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(parent, d)
	forget := context.AfterFunc(p.lifetime, cancel)
	return ctx, func() {
		forget()
		cancel()
	}
}

// Coarse is like Exact, but cheaper, and up to PollInterval late. A deadline of the parent stays exact.
func (p *Poller) Coarse(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	if _, limited := parent.Deadline(); limited || parent.Err() != nil {
		return p.Exact(parent, d)
	}
	c := &polledContext{Context: parent, poller: p, expiry: p.clock.Monotonic() + d, deadline: time.UnixMilli(p.clock.WallMs()).Add(d), done: make(chan struct{})}
	p.mu.Lock()
	defer p.mu.Unlock()
	c.index, p.live = len(p.live), append(p.live, c)
	if !p.polling {
		p.polling = true
		go p.poll()
	}
	return c, c.cancel
}

func (p *Poller) poll() {
	for polling := true; polling; {
		ended := env.Sleep(p.lifetime, p.clock, PollInterval)
		now := p.clock.Monotonic()
		p.mu.Lock()
		for _, c := range slices.Backward(p.live) { // a removal moves the last one
			if err := cmp.Or(ended, c.Context.Err()); err != nil {
				p.end(c, err)
			} else if now >= c.expiry {
				p.end(c, context.DeadlineExceeded)
			}
		}
		p.polling = len(p.live) > 0
		polling = p.polling
		p.mu.Unlock()
	}
}

// end needs the lock.
func (p *Poller) end(c *polledContext, err error) {
	last := len(p.live) - 1
	p.live[last].index = c.index
	p.live[c.index] = p.live[last]
	p.live = slices.Delete(p.live, last, last+1)
	c.err = err
	close(c.done)
}

type polledContext struct {
	context.Context // the parent
	poller          *Poller
	index           int           // in poller.live
	expiry          time.Duration // monotonic
	deadline        time.Time
	done            chan struct{}
	err             error // set before done is closed
}

func (c *polledContext) cancel() {
	c.poller.mu.Lock()
	defer c.poller.mu.Unlock()
	if c.err == nil {
		c.poller.end(c, context.Canceled)
	}
}

// Deadline implements context.Context.
func (c *polledContext) Deadline() (time.Time, bool) { return c.deadline, true }

// Done implements context.Context.
func (c *polledContext) Done() <-chan struct{} { return c.done }

// Err implements context.Context.
func (c *polledContext) Err() error {
	select {
	case <-c.done:
		return c.err
	default:
		return nil
	}
}

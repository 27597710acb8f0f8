package devtest

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// jumpClock runs like the machine's clock, and can also jump ahead. A jump moves the wall time, the monotonic time and the timers alike.
type jumpClock struct {
	machine env.Clock
	ahead   atomic.Int64 // nanoseconds

	mu    sync.Mutex
	armed map[*jumpTimer]time.Duration // with their deadlines; a jump removes those that have fired
}

func newJumpClock(machine env.Clock) *jumpClock {
	return &jumpClock{machine: machine, armed: map[*jumpTimer]time.Duration{}}
}

func (c *jumpClock) WallMs() int64 {
	return c.machine.WallMs() + time.Duration(c.ahead.Load()).Milliseconds()
}

func (c *jumpClock) Monotonic() time.Duration {
	return c.machine.Monotonic() + time.Duration(c.ahead.Load())
}

func (c *jumpClock) Timer(d time.Duration) env.Timer {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &jumpTimer{Timer: c.machine.Timer(d), clock: c}
	c.arm(t, d)
	return t
}

// maxAhead bounds the jumps of a clock in all, and keeps their sum with any deadline from overflowing.
const maxAhead = 50 * 365 * 24 * time.Hour

func (c *jumpClock) arm(t *jumpTimer, d time.Duration) {
	c.armed[t] = c.Monotonic() + min(d, 2*maxAhead)
}

// jump moves the clock ahead, and fires the timers whose deadlines it passes.
func (c *jumpClock) jump(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead.Add(int64(max(d, 0)))
	now := c.Monotonic()
	for t, deadline := range c.armed {
		if t.Timer.Stop() {
			t.Timer.Reset(deadline - now)
		} else {
			delete(c.armed, t)
		}
	}
}

type jumpTimer struct {
	env.Timer
	clock *jumpClock
}

func (t *jumpTimer) Stop() bool {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	delete(t.clock.armed, t)
	return t.Timer.Stop()
}

func (t *jumpTimer) Reset(d time.Duration) {
	t.clock.mu.Lock()
	defer t.clock.mu.Unlock()
	t.clock.arm(t, d)
	t.Timer.Reset(d)
}

// functionClock is the clock of the JavaScript engine, which outlives the planets. Functions see the date of the current planet, but
// a jump uses up none of their time limit.
type functionClock struct {
	env.Clock
	planet atomic.Pointer[jumpClock]
}

func (c *functionClock) WallMs() int64 { return c.planet.Load().WallMs() }

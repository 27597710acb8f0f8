package pebble

import (
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// pacer lets a flush or a compaction yield the processor without starving.
//
// Both run for long. Where there are few processors and they never yield, a commit waits for preemption at each of the goroutines that it
// goes through. But in a busy process one yield takes a whole pass of the run queue. A flush that yields at every block then falls behind, the
// memtables fill up, and all commits stall. So each yield earns a time without one.
type pacer struct{ next time.Duration }

// waitPerRun is how many times as long as it runs a writer waits in its yields, at most.
const waitPerRun = 4

// pace yields, unless the last yield was too recent for how long it took.
func (p *pacer) pace(clock env.Clock, yield func()) {
	began := clock.Monotonic()
	if began < p.next {
		return
	}
	yield()
	now := clock.Monotonic()
	p.next = now + (now-began)/waitPerRun
}

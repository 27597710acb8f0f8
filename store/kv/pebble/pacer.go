package pebble

import (
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// pacer lets a flush or a compaction yield the processor without starving.
//
// Both run for a long time. If they never yield on a machine with few processors, a commit waits for preemption at each goroutine that it
// passes through. But in a busy process one yield takes a whole pass of the run queue, so a flush that yields at every block falls behind, the
// memtables fill up, and all commits stall. Each yield is therefore followed by a period without yields.
type pacer struct{ nextYield time.Duration }

// maxYieldRatio is the maximum ratio of a writer's time in yields to its running time.
const maxYieldRatio = 4

// pace yields, unless the period that follows the last yield has not ended.
func (p *pacer) pace(clock env.Clock, yield func()) {
	began := clock.Monotonic()
	if began < p.nextYield {
		return
	}
	yield()
	now := clock.Monotonic()
	p.nextYield = now + (now-began)/maxYieldRatio
}

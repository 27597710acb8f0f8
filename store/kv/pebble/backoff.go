package pebble

import (
	"bytes"
	"context"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = 10 * time.Second

	// These stack frames identify Pebble functions that hold no lock, so it is safe to sleep in them. Pebble retries them at once
	// when they fail on a damaged table: the first if the table is in level 0, the second always.
	compactionFrame = ".compactAndWrite("
	tableStatsFrame = ".scanReadStateTableStats("
)

// backoff keeps Pebble's retries over a damaged table from taking a whole processor.
type backoff struct {
	ctx   context.Context
	stop  context.CancelFunc // ends all pauses, because closing waits for the jobs
	delay atomic.Int64       // length of the last pause
}

// pauseIn sleeps, twice as long each time, if the call stack contains frame. Only the stack distinguishes
// the events of a background job from those of a request, and from those that are sent under a lock.
func (b *backoff) pauseIn(frame string, clock env.Clock) {
	if !bytes.Contains(debug.Stack(), []byte(frame)) {
		return
	}
	delay := min(max(2*time.Duration(b.delay.Load()), minBackoff), maxBackoff)
	b.delay.Store(int64(delay))
	_ = env.Sleep(b.ctx, clock, delay)
}

func (b *backoff) reset() { b.delay.Store(0) }

package fabric

import (
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// groupCommitDelay lets the transactions of many callers share one group commit. A disk sync and its wake-ups cost far more processor
// time than sequencing a transaction, so a group that closely follows the last one waits briefly. It does not wait with few
// callers, or once all recently active callers have queued.
type groupCommitDelay struct {
	unanswered   atomic.Int64  // requests that wait for their group to be durable
	lastStart    time.Duration // monotonic start of the last group
	napper       env.Napper    // an interruptible sleep
	peakCallers  int           // decaying maximum of concurrent requests
	wakeAtLength atomic.Int64  // the queue length that ends the current sleep; 0 while not sleeping
}

const (
	maxGroupDelay   = 800 * time.Microsecond // counted from the start of the last group
	minDelayCallers = 6                      // fewer callers are never delayed
	fullGroupSize   = 16                     // transactions that are worth a sync of their own
)

// wait returns when the next group should begin. Only the sequencing goroutine calls it.
func (g *groupCommitDelay) wait(q *requestQueue, monotonic func() time.Duration) {
	g.peakCallers -= (g.peakCallers + 31) / 32 // decays by 1/32 per group, rounded up
	// A wake-up that came too late for the last group can end the first nap early, so there may be a second.
	for naps := 0; naps < 2 && !g.shouldStart(q.len(), monotonic()-g.lastStart); naps++ {
		g.wakeAtLength.Store(int64(g.targetSize()))
		if q.len() < g.targetSize() { // the last request may have queued before wakeAtLength was set
			g.napper.Nap(maxGroupDelay - (monotonic() - g.lastStart))
		}
		g.wakeAtLength.Store(0)
	}
	g.peakCallers = max(g.peakCallers, q.len()+int(g.unanswered.Load()))
	g.lastStart = monotonic()
}

// onQueued ends the wait when the request that completes the group has queued.
func (g *groupCommitDelay) onQueued(length int) {
	if g.wakeAtLength.Load() == int64(length) {
		g.napper.Wake()
	}
}

// shouldStart reports whether a group should begin with the requests that have queued.
func (g *groupCommitDelay) shouldStart(queued int, sinceLast time.Duration) bool {
	return g.peakCallers < minDelayCallers || queued >= g.targetSize() || sinceLast >= maxGroupDelay
}

// targetSize is the number of requests for which a group waits. With many callers that is half of them, so that the others prepare their
// commits while the group syncs.
func (g *groupCommitDelay) targetSize() int {
	return min(g.peakCallers, max(fullGroupSize, g.peakCallers/2), 2*fullGroupSize)
}

// countUnanswered counts the requests of a group that wait for the disk.
func countUnanswered(acks []ack) (n int64) {
	for i := range acks {
		if acks[i].request != nil {
			n++
		}
	}
	return n
}

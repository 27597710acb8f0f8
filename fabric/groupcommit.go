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
	unanswered atomic.Int64  // requests that wait for their group to be durable
	began      time.Duration // monotonic start of the last group
	napper     env.Napper
	busy       int          // decaying maximum of concurrent requests
	awaited    atomic.Int64 // the length of the queue that ends the current nap; 0 between naps
}

const (
	maxGroupDelay   = 800 * time.Microsecond // counted from the start of the last group
	minDelayCallers = 6                      // fewer callers are never delayed
	fullGroup       = 16                     // transactions that are worth a sync of their own
)

// wait returns when the next group should begin. Only the sequencing goroutine calls it.
func (g *groupCommitDelay) wait(q *requestQueue, monotonic func() time.Duration) {
	g.busy -= (g.busy + 31) / 32 // decays by 1/32 per group, rounded up
	// A wake-up that came too late for the last group can end the first nap early, so there may be a second.
	for naps := 0; naps < 2 && !g.enough(q.len(), monotonic()-g.began); naps++ {
		g.awaited.Store(int64(g.targetSize()))
		if q.len() < g.targetSize() { // the last request may have queued before awaited was set
			g.napper.Nap(maxGroupDelay - (monotonic() - g.began))
		}
		g.awaited.Store(0)
	}
	g.busy = max(g.busy, q.len()+int(g.unanswered.Load()))
	g.began = monotonic()
}

// queued ends the wait when the request that completes the group has queued.
func (g *groupCommitDelay) queued(length int) {
	if g.awaited.Load() == int64(length) {
		g.napper.Wake()
	}
}

// enough reports whether a group should begin with the requests that have queued.
func (g *groupCommitDelay) enough(queued int, sinceLast time.Duration) bool {
	return g.busy < minDelayCallers || queued >= g.targetSize() || sinceLast >= maxGroupDelay
}

// targetSize is the number of requests for which a group waits. With many callers that is half of them, so that the others prepare their
// commits while the group syncs.
func (g *groupCommitDelay) targetSize() int {
	return min(g.busy, max(fullGroup, g.busy/2), 2*fullGroup)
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

package fabric

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// GroupDelay lets the transactions of many callers share one group commit. A disk sync and its wake-ups cost far more processor
// time than sequencing a transaction, so a group that closely follows the last one waits briefly. It does not wait with few
// callers, or once all recently active callers have queued.
//
// Fabrics that divide the same callers among them, as shards do, can share one. Their groups then begin together and share a sync.
// The zero value is ready.
type GroupDelay struct {
	queued       atomic.Int64 // requests in the queues
	released     atomic.Int64 // those of them whose wait has ended; changed under mu
	unanswered   atomic.Int64 // requests that wait for their group to be durable
	wakeAtLength atomic.Int64 // the result of waiting that ends the current sleep; 0 while not sleeping
	groupTime    atomic.Int64 // moving average of the nanoseconds from the start of a group to its answers
	hasCallers   atomic.Bool  // there are enough callers for a delay
	napper       env.Napper   // an interruptible sleep

	mu          sync.Mutex    // guards the rest, and is released during a sleep
	round       chan struct{} // closed when the current sleep ends; nil without one
	lastStart   time.Duration // monotonic start of the last group
	peakCallers int           // decaying maximum of concurrent requests
}

const (
	// A group waits for at most twice the time that recent groups took, within these bounds, counted from the start of the last one.
	minDelayLimit   = 800 * time.Microsecond
	maxDelayLimit   = 4 * time.Millisecond
	minDelayCallers = 6  // fewer callers are never delayed
	fullGroupSize   = 16 // transactions that are worth a sync of their own
)

// waiting returns the number of requests for the next groups.
func (g *GroupDelay) waiting() int { return int(g.queued.Load() - g.released.Load()) }

// wait returns when the next group should begin. Only sequencing goroutines call it. The first one sleeps for all.
func (g *GroupDelay) wait(monotonic func() time.Duration) {
	g.mu.Lock()
	if round := g.round; round != nil {
		g.mu.Unlock()
		<-round
		return
	}
	defer g.mu.Unlock()
	g.peakCallers -= (g.peakCallers + 31) / 32 // decays by 1/32 per group, rounded up
	now := monotonic()
	// A wake-up that came too late for the last group can end the first nap early, so there may be a second.
	for naps := 0; naps < 2 && !g.shouldStart(g.waiting(), now-g.lastStart); naps++ {
		if g.round == nil {
			g.round = make(chan struct{})
		}
		target, left := g.targetSize(), g.limit()-(now-g.lastStart)
		g.mu.Unlock()
		if g.wakeAtLength.Store(int64(target)); g.waiting() < target { // the last request may have queued before wakeAtLength was set
			g.napper.Nap(left)
		}
		g.wakeAtLength.Store(0)
		now = monotonic()
		g.mu.Lock()
	}
	queued := g.queued.Load()
	g.released.Store(queued)
	g.peakCallers, g.lastStart = max(g.peakCallers, int(queued+g.unanswered.Load())), now
	g.hasCallers.Store(g.peakCallers >= minDelayCallers)
	if g.round != nil {
		close(g.round)
		g.round = nil
	}
}

// onQueued ends the wait when the request that completes the group has queued. It was counted in queued before.
func (g *GroupDelay) onQueued() {
	if target := g.wakeAtLength.Load(); target != 0 && int64(g.waiting()) >= target && g.wakeAtLength.CompareAndSwap(target, 0) {
		g.napper.Wake()
	}
}

// onTaken notes that a group has taken some requests from its queue.
func (g *GroupDelay) onTaken(requests int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.queued.Add(-int64(requests))
	g.released.Store(max(g.released.Load()-int64(requests), 0))
}

// onAnswered notes how long a group took. With a slow disk or busy cores, a longer wait adds little to that, and saves more.
func (g *GroupDelay) onAnswered(took time.Duration) {
	average := g.groupTime.Load()
	g.groupTime.Store(average + (int64(min(took, maxDelayLimit))-average)/8) // a lost update of a shared delay does no harm
}

// limit returns the longest time between the starts of two groups, if requests wait.
func (g *GroupDelay) limit() time.Duration {
	return min(max(2*time.Duration(g.groupTime.Load()), minDelayLimit), maxDelayLimit)
}

// shouldStart reports whether a group should begin with the requests that have queued.
func (g *GroupDelay) shouldStart(queued int, sinceLast time.Duration) bool {
	return g.peakCallers < minDelayCallers || queued >= g.targetSize() || sinceLast >= g.limit()
}

// targetSize is the number of requests for which a group waits. With many callers that is half of them, so that the others prepare their
// commits while the group syncs.
func (g *GroupDelay) targetSize() int {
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

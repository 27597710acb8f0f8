package priority

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

const (
	contentionWindow       = time.Second // after a local commit, more are expected for this long
	saturationThreshold    = 32          // pending commits at which they mostly wait for each other, so that yielding gains nothing
	minGroupBytes          = 32 << 10    // a smaller group of remote entries is not worth its sync
	maxContendedGroupBytes = 128 << 10   // a group ends at this size if a local commit may soon have to wait for it
	catchUpFactor          = 2           // a backlog shrinks while the other locations write less than this multiple of the local rate
	waitToRunRatio         = 4           // a group may run for its waiting time divided by this
)

// Arbiter tracks the local commits of one fabric, so that background work can yield to them. It is safe for concurrent use.
type Arbiter struct {
	queued, answered atomic.Int64 // totals of local commits
	contendedUntil   atomic.Int64 // monotonic nanoseconds
	localBytes       atomic.Int64 // sequenced since the last Quantum
	lastWait         atomic.Int64 // before the last Quantum, in nanoseconds
	progress         sync.Cond    // signals a rise of answered
}

// NewArbiter returns an Arbiter without pending commits.
func NewArbiter() *Arbiter { return &Arbiter{progress: sync.Cond{L: new(sync.Mutex)}} }

// Queued counts a local commit as pending. The caller must later pass it to Answered.
func (a *Arbiter) Queued() { a.queued.Add(1) }

// Sequenced records the size of a group of local commits. interactive is false if all of them are bulk work.
func (a *Arbiter) Sequenced(now time.Duration, bytes int, interactive bool) {
	a.localBytes.Add(int64(bytes))
	if interactive {
		a.contendedUntil.Store(int64(now + contentionWindow))
	}
}

// Answered records that n commits are no longer pending.
func (a *Arbiter) Answered(n int) {
	a.progress.L.Lock()
	defer a.progress.L.Unlock()
	a.answered.Add(int64(n))
	a.progress.Broadcast()
}

// Contended reports whether interactive commits were recent, so that background work should take small steps.
func (a *Arbiter) Contended(now time.Duration) bool { return int64(now) < a.contendedUntil.Load() }

// Yield waits until the commits that are pending now have their answers. Background work calls it between two groups.
func (a *Arbiter) Yield(now time.Duration) {
	if a.Contended(now) {
		env.Yield() // a caller may need this processor to reach the queue
	}
	a.progress.L.Lock()
	defer a.progress.L.Unlock()
	target := a.queued.Load()
	if target-a.answered.Load() >= saturationThreshold {
		return
	}
	for a.answered.Load() < target {
		a.progress.Wait()
	}
}

// Quantum is the share of the sequencer that one group of remote entries gets.
type Quantum struct {
	arbiter  *Arbiter
	minBytes int64
	minUntil time.Duration
}

// Quantum begins a group of remote entries. waited is how long it has waited for the sequencer, and peers is the number of other members.
//
// The group may run for a fraction of its wait, which keeps a slow disk from starving it. The shorter of the last two waits counts,
// so that a single slow sync does not lead to a long group. The group may also have catchUpFactor times the bytes of the recent local
// commits for each peer, because every peer may write as much as this location.
func (a *Arbiter) Quantum(now, waited time.Duration, peers int) Quantum {
	previous := time.Duration(a.lastWait.Swap(int64(waited)))
	owed := a.localBytes.Swap(0) * catchUpFactor * int64(peers)
	return Quantum{arbiter: a, minBytes: max(minGroupBytes, owed), minUntil: now + min(waited, previous)/waitToRunRatio}
}

// Expired reports whether the group should end at its current size.
func (q Quantum) Expired(now time.Duration, bytes int) bool {
	if int64(bytes) < q.minBytes || now < q.minUntil {
		return false
	}
	a := q.arbiter
	return a.answered.Load() < a.queued.Load() || bytes >= maxContendedGroupBytes && a.Contended(now)
}

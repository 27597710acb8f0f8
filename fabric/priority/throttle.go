package priority

import (
	"maps"
	"slices"
	"sync"
)

// burstRounds is how many consecutive rounds of compaction may leave a backlog before writers are throttled.
const burstRounds = 16

// Throttle is the back-pressure of time series and search indexes: a token bucket for each collection whose compaction is behind. Each round of
// compaction refills it with fewer points than it has merged, so the backlog shrinks. The zero value is ready, and safe for concurrent use.
type Throttle struct {
	NoBurst bool // the first round that leaves a backlog throttles

	mu       sync.Mutex
	buckets  map[uint32]bucket // by the number of the collection
	refilled chan struct{}     // closed by the next round; nil while no writer waits
}

type bucket struct {
	rounds int // consecutive rounds of compaction that left a backlog
	tokens int // points; negative after a large batch
}

// Take admits points to a collection and returns nil, or returns a channel that is closed when the caller should try again.
func (t *Throttle) Take(collection uint32, points int) <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.buckets[collection]
	if b.rounds == 0 || b.rounds < burstRounds && !t.NoBurst {
		return nil
	}
	if b.tokens > 0 {
		b.tokens -= points
		t.buckets[collection] = b
		return nil
	}
	if t.refilled == nil {
		t.refilled = make(chan struct{})
	}
	return t.refilled
}

// Compacted records a round that has merged a number of points in each of the collections that are still behind. All others are
// no longer throttled.
func (t *Throttle) Compacted(behind []uint32, points int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.buckets, func(collection uint32, _ bucket) bool { return !slices.Contains(behind, collection) })
	refill := max(points*3/4, 1)
	for _, collection := range behind {
		if t.buckets == nil {
			t.buckets = map[uint32]bucket{}
		}
		b := t.buckets[collection]
		t.buckets[collection] = bucket{rounds: b.rounds + 1, tokens: min(b.tokens, 0) + refill}
	}
	if t.refilled != nil {
		close(t.refilled)
		t.refilled = nil
	}
}

// Release ends all throttling, because compaction has stopped.
func (t *Throttle) Release() { t.Compacted(nil, 0) }

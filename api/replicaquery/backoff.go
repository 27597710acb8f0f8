package replicaquery

import (
	"sync"
	"time"

	"github.com/cespare/xxhash/v2"
)

// A query that was abandoned on this machine's read replica is not tried there again until a pause has passed. The first pause
// is short, so that one stall or unusual parameter does not divert a frequent query to the fabric's own machine for long.
const (
	minPause     = time.Second
	maxPause     = time.Minute
	backoffSlots = 4096
)

// backoff is a direct-mapped cache of the queries that were abandoned. A collision costs only another attempt.
type backoff struct {
	mu    sync.Mutex
	slots [backoffSlots]pausedQuery
}

type pausedQuery struct {
	key           uint64
	length, until time.Duration
}

// keyOf includes the caller's rights, because they decide whether a query fails and how many rows it has.
func keyOf(fabric, rights, text string) uint64 {
	return 31*(31*xxhash.Sum64String(fabric)+xxhash.Sum64String(rights)) + xxhash.Sum64String(text)
}

func (b *backoff) isPaused(key uint64, now time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	slot := &b.slots[key%backoffSlots]
	return slot.key == key && now < slot.until
}

// pause doubles the last pause of a query. Concurrent failures count once.
func (b *backoff) pause(key uint64, now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	slot := &b.slots[key%backoffSlots]
	if slot.key != key {
		*slot = pausedQuery{key: key, length: minPause}
	} else if now >= slot.until {
		slot.length = min(2*slot.length, maxPause)
	}
	slot.until = now + slot.length
}

func (b *backoff) reset(key uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if slot := &b.slots[key%backoffSlots]; slot.key == key {
		*slot = pausedQuery{}
	}
}

package lockqueue

import (
	"sync"
	"time"
)

// pauseBurst is by how much the pauses may exceed the time between them.
const pauseBurst = time.Second

// PauseBudget limits the pauses of replication to half of the time. Each hold is short, but without a budget a queue of losing
// transactions would let only one batch of entries pass per attempt. The zero value is ready, and all times are monotonic.
type PauseBudget struct {
	mu       sync.Mutex
	repaidAt time.Duration // when replication will have run for as long as it has paused
}

// Allows reports whether a pause may begin.
func (b *PauseBudget) Allows(now time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.repaidAt-now < pauseBurst
}

// Spend records a pause.
func (b *PauseBudget) Spend(from, to time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.repaidAt = max(b.repaidAt, from) + 2*(to-from)
}

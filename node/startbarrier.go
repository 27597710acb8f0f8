package node

import (
	"context"
	"sync"
)

// startBarrier holds back locations that start together until all are admitted. Otherwise
// each join would make all running locations recompute their links (replication/plan), which
// dominates the start of hundreds of them.
type startBarrier struct {
	mu         sync.Mutex
	remaining  int           // locations that are not members yet
	allArrived chan struct{} // closed when remaining reaches zero
}

func newStartBarrier(locations int) *startBarrier {
	return &startBarrier{remaining: locations, allArrived: make(chan struct{})}
}

// arrive waits for the other locations. Each location calls it once, after it has become a member.
func (m *startBarrier) arrive(ctx context.Context) error {
	m.mu.Lock()
	if m.remaining--; m.remaining == 0 {
		close(m.allArrived)
	}
	m.mu.Unlock()
	select {
	case <-m.allArrived:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

package locationroute

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
)

const (
	// maxWriteDrain is how long a handover waits for the writes in progress. It is short, because new writes are blocked during that wait.
	maxWriteDrain = time.Second
	drainPause    = 2 * time.Millisecond
)

// Handover holds the writes of clients while this location leaves a region. The local copy would refuse them, and a bulk write that
// fails halfway cannot go to another member. It is safe for concurrent use.
type Handover struct {
	clock  env.Clock
	writes atomic.Int64                  // in progress
	ended  atomic.Pointer[chan struct{}] // nil unless a handover is running
}

// Handover returns the handover of the router's region.
func (r *Router) Handover() *Handover { return &r.handover }

// BeginHandovers holds new writes until end, which may be called twice. It waits briefly for those in progress. A region has one
// handover at a time.
func BeginHandovers(ctx context.Context, all ...*Handover) (end func()) {
	ended := make(chan struct{})
	for _, h := range all {
		h.ended.Store(&ended)
	}
	ctx, cancel := context.WithTimeout(ctx, min(maxWriteDrain, mesh.TimeLeft(ctx, env.RealClock())/4))
	defer cancel()
	for _, h := range all {
		for h.writes.Load() > 0 {
			if env.Sleep(ctx, h.clock, drainPause) != nil {
				break
			}
		}
	}
	return sync.OnceFunc(func() {
		for _, h := range all {
			h.ended.Store(nil)
		}
		close(ended)
	})
}

// TryEnter counts a write as in progress until Leave, unless a handover is running.
func (h *Handover) TryEnter() bool {
	h.writes.Add(1) // first, so that either the write sees the handover, or the handover sees the write
	if h.ended.Load() == nil {
		return true
	}
	h.Leave()
	return false
}

// Enter waits for the end of a handover, and counts a write as in progress until Leave. It stops waiting when a fifth of the time is
// left, so that the local copy can still answer a repeat, or refuse the write without doubt.
func (h *Handover) Enter(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, env.RealClock())/5*4)
	defer cancel()
	if ended := h.ended.Load(); ended != nil {
		select {
		case <-*ended:
		case <-ctx.Done():
		}
	}
	h.writes.Add(1)
}

// Leave ends a write.
func (h *Handover) Leave() { h.writes.Add(-1) }

package sandbox

import (
	"context"
	"slices"
	"sync"
)

const (
	// maxCalls bounds the concurrent calls of a process, and thereby its memory.
	maxCalls = 32
	// MaxCallsPerOwner bounds the concurrent calls of one owner (tenant), so that other owners soon get a slot.
	MaxCallsPerOwner = maxCalls * 3 / 4
)

// callSlots shares the concurrent calls fairly: the next slot goes to the owner that holds the fewest.
type callSlots struct {
	mu      sync.Mutex
	taken   map[string]int // slots by owner; has no zero entries
	total   int
	waiting []waiter // in order of arrival
}

type waiter struct {
	owner   string
	granted chan struct{} // closed when the waiter has a slot
}

// acquire waits for a slot. The caller holds none after an error.
func (p *callSlots) acquire(ctx context.Context, owner string) error {
	p.mu.Lock()
	if len(p.waiting) == 0 && p.total < maxCalls && p.taken[owner] < MaxCallsPerOwner {
		p.admit(owner)
		p.mu.Unlock()
		return nil
	}
	w := waiter{owner, make(chan struct{})}
	p.waiting = append(p.waiting, w)
	p.grant()
	p.mu.Unlock()
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if at := slices.Index(p.waiting, w); at >= 0 {
		p.waiting = slices.Delete(p.waiting, at, at+1)
		return ctx.Err()
	}
	return nil // the slot was just granted; Run notices the cancellation
}

// release frees a slot.
func (p *callSlots) release(owner string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	if p.taken[owner]--; p.taken[owner] == 0 {
		delete(p.taken, owner)
	}
	p.grant()
}

// grant hands free slots to eligible waiters. The caller holds p.mu.
func (p *callSlots) grant() {
	for p.total < maxCalls {
		best := -1
		for i, w := range p.waiting {
			if taken := p.taken[w.owner]; taken < MaxCallsPerOwner && (best < 0 || taken < p.taken[p.waiting[best].owner]) {
				best = i
			}
		}
		if best < 0 {
			return
		}
		w := p.waiting[best]
		p.waiting = slices.Delete(p.waiting, best, best+1)
		p.admit(w.owner)
		close(w.granted)
	}
}

func (p *callSlots) admit(owner string) {
	if p.taken == nil {
		p.taken = map[string]int{}
	}
	p.taken[owner]++
	p.total++
}

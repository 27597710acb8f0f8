package sandbox

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

const (
	// maxCalls bounds the concurrent calls of user functions in a process, and thereby its memory.
	maxCalls = 32
	// MaxCallsPerTenant bounds the concurrent calls of one tenant, so that other tenants soon get a slot.
	MaxCallsPerTenant = maxCalls * 3 / 4
)

// callSlots shares the concurrent calls fairly: the next slot goes to the tenant that holds the fewest.
type callSlots struct {
	limit int // the number of slots; 0 means maxCalls

	mu      sync.Mutex
	taken   map[string]int // slots by tenant; has no zero entries
	total   int
	waiting []waiter // in order of arrival
}

func (p *callSlots) size() int { return cmp.Or(p.limit, maxCalls) }

// share is the number of slots that one tenant may hold.
func (p *callSlots) share() int { return p.size() * MaxCallsPerTenant / maxCalls }

type waiter struct {
	tenant  string
	granted chan struct{} // closed when the waiter has a slot
}

// acquire waits for a slot. The caller holds none after an error.
func (p *callSlots) acquire(ctx context.Context, tenant string) error {
	p.mu.Lock()
	if len(p.waiting) == 0 && p.total < p.size() && p.taken[tenant] < p.share() {
		p.admit(tenant)
		p.mu.Unlock()
		return nil
	}
	w := waiter{tenant, make(chan struct{})}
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
func (p *callSlots) release(tenant string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	if p.taken[tenant]--; p.taken[tenant] == 0 {
		delete(p.taken, tenant)
	}
	p.grant()
}

// grant hands free slots to eligible waiters. The caller holds p.mu.
func (p *callSlots) grant() {
	for p.total < p.size() {
		best := -1
		for i, w := range p.waiting {
			if taken := p.taken[w.tenant]; taken < p.share() && (best < 0 || taken < p.taken[p.waiting[best].tenant]) {
				best = i
			}
		}
		if best < 0 {
			return
		}
		w := p.waiting[best]
		p.waiting = slices.Delete(p.waiting, best, best+1)
		p.admit(w.tenant)
		close(w.granted)
	}
}

func (p *callSlots) admit(tenant string) {
	if p.taken == nil {
		p.taken = map[string]int{}
	}
	p.taken[tenant]++
	p.total++
}

package metering

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// One tenant's flood of requests must not starve the others of processor time. While several tenants are active, a request therefore needs
// a turn to run: a slot of a semaphore with one slot per core. Turns are handed out by fair queuing. If their holders stall, extra turns
// are added for a while, so that the queue keeps moving.

// These values tune the sharing of the processor. They are estimates that `selvedge bench tenants` confirmed.
const (
	inactiveAfter      = 2 * time.Second        // a tenant without requests for this long is inactive
	timeSlice          = 500 * time.Microsecond // a request yields its turn after this much work
	maxCredit          = 5 * time.Millisecond   // the largest head start of a tenant that has used little
	pollAfter          = 2 * time.Millisecond   // after this much work without a break, a core idles so that the network is polled
	pollPause          = 50 * time.Microsecond  // the length of that pause
	stallTimeout       = 50 * time.Millisecond  // if no turn changes hands for this long, the held ones count as stalled
	extraTurnsDuration = time.Second            // how long extra turns replace the stalled ones
)

// scheduler is the part of a Meter that hands out turns, first to the tenant that has used least. Requests beyond the number of cores
// would wait for one anyway, but in no useful order.
type scheduler struct {
	contention contention
	running    atomic.Int64 // requests that have a turn; a request that waits for something else has none
	queued     atomic.Int64 // requests that wait for one
	busyTime   atomic.Int64 // work since a core was last idle

	lastDelayedWrite atomic.Int64 // when a write last found all cores busy; 0 for never

	mu          sync.Mutex // guards the fields below and the queues of tenants
	waiting     []*Tenant  // tenants with queued requests
	virtualTime int64      // the usage of the tenant that was admitted last
	handoffs    int        // counts the turns that have changed hands
	extraTurns  int64      // extra turns that replace stalled ones
	extraUntil  time.Duration
}

// contention detects whether more than one tenant is active.
type contention struct {
	last       atomic.Pointer[Tenant]
	lastSwitch atomic.Int64 // when a request last came from a different tenant than the previous one
}

// observe records a request of t, and reports whether another tenant was active within inactiveAfter.
func (s *contention) observe(t *Tenant, now time.Duration) bool {
	if s.last.Load() == nil {
		s.last.CompareAndSwap(nil, t)
	}
	if s.last.Load() != t {
		s.lastSwitch.Store(int64(now)) // stored first, because the next request of t checks only last
		s.last.Store(t)
	}
	lastSwitch := s.lastSwitch.Load()
	return lastSwitch != 0 && int64(now)-lastSwitch < int64(inactiveAfter)
}

// tenantState is a tenant's state in the scheduler.
type tenantState struct {
	virtualTime atomic.Int64    // processor time used; acquire raises it to enforce maxCredit
	queue       []chan struct{} // guarded by scheduler.mu
}

// acquire waits for a turn. The caller has one even after an error, so that every caller can release it in the same way.
func (m *Meter) acquire(ctx context.Context, t *Tenant, now time.Duration) (waited bool, err error) {
	alone := !m.contention.observe(t, now)
	if alone {
		m.running.Add(1)
	}
	if alone || m.queued.Load() == 0 && m.tryAcquire(int64(m.Cores)) {
		if m.busyTime.Load() != 0 {
			m.busyTime.Store(0)
		}
		return false, nil
	}
	turn := make(chan struct{})
	m.mu.Lock()
	if len(t.queue) == 0 {
		t.virtualTime.Store(max(t.virtualTime.Load(), m.scheduler.virtualTime-int64(maxCredit)))
		m.waiting = append(m.waiting, t)
	}
	t.queue = append(t.queue, turn)
	m.queued.Add(1)
	m.dispatch()
	seen := m.handoffs
	m.mu.Unlock()
	timer := m.Timer(stallTimeout)
	defer timer.Stop()
	for {
		select {
		case <-turn:
			return true, nil
		case <-ctx.Done():
			m.mu.Lock()
			if m.dequeue(t, turn) {
				m.running.Add(1)
			}
			m.mu.Unlock()
			return true, ctx.Err()
		case <-timer.C():
			m.mu.Lock()
			if seen == m.handoffs {
				m.extraTurns, m.extraUntil = m.running.Load(), m.Now()+extraTurnsDuration
				m.dispatch()
			}
			seen = m.handoffs
			m.mu.Unlock()
			timer.Reset(stallTimeout)
		}
	}
}

// tryAcquire takes a turn if fewer than limit are taken.
func (m *Meter) tryAcquire(limit int64) bool {
	for n := m.running.Load(); n < limit; n = m.running.Load() {
		if m.running.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// release gives up a turn, and hands it to a queued request if there is one.
func (m *Meter) release() {
	m.running.Add(-1)
	if m.queued.Load() > 0 {
		m.mu.Lock()
		m.dispatch()
		m.mu.Unlock()
	}
}

// dispatch hands out turns to queued requests while cores are free.
func (m *Meter) dispatch() {
	if m.extraTurns > 0 && m.Now() > m.extraUntil {
		m.extraTurns = 0
	}
	for len(m.waiting) > 0 && m.tryAcquire(int64(m.Cores)+m.extraTurns) {
		m.admitNext()
	}
}

// admitNext gives a turn that tryAcquire took to the oldest request of the tenant that has used least.
func (m *Meter) admitNext() {
	t := m.waiting[0]
	for _, other := range m.waiting[1:] {
		if other.virtualTime.Load() < t.virtualTime.Load() {
			t = other
		}
	}
	m.scheduler.virtualTime = t.virtualTime.Load()
	turn := t.queue[0]
	m.dequeue(t, turn)
	close(turn)
}

// dequeue removes a request from the queue and reports whether it was there. If not, the request has a turn already.
func (m *Meter) dequeue(t *Tenant, turn chan struct{}) bool {
	at := slices.Index(t.queue, turn)
	switch {
	case at < 0:
		return false
	case at == 0:
		t.queue = t.queue[1:] // a long queue is not copied
	default:
		t.queue = slices.Delete(t.queue, at, at+1)
	}
	if len(t.queue) == 0 {
		t.queue = nil
		m.waiting = slices.DeleteFunc(m.waiting, func(other *Tenant) bool { return other == t })
	}
	m.queued.Add(-1)
	m.handoffs++
	return true
}

func (m *Meter) isSaturated() bool { return m.running.Load() >= int64(m.Cores) }

// delaysWrites reports whether long work should yield even within its tenant. A commit passes several goroutines, each of which would
// wait for a preemption while that work has all cores.
func (m *Meter) delaysWrites(now time.Duration) bool {
	last := m.lastDelayedWrite.Load()
	return last != 0 && int64(now)-last < int64(inactiveAfter) && m.isSaturated()
}

// pollNetwork idles a core for a moment after it has worked without a break. While all cores are busy, the Go runtime polls the network only
// every 10 ms.
func (m *Meter) pollNetwork(ctx context.Context) error {
	if m.busyTime.Load() < int64(pollAfter) {
		return nil
	}
	m.busyTime.Store(0)
	timer := m.Timer(pollPause)
	defer timer.Stop()
	select {
	case <-timer.C():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// charge adds processor time to a tenant.
func (m *Meter) charge(t *Tenant, work time.Duration) (charged time.Duration) {
	if work <= 0 {
		return 0
	}
	m.busyTime.Add(int64(work))
	// With more requests than cores, each has spent a part of its time waiting for one.
	if running := m.running.Load(); running > int64(m.Cores) {
		work = work * time.Duration(m.Cores) / time.Duration(running)
	}
	t.processorTime.Add(int64(work))
	t.virtualTime.Add(int64(work))
	return work
}

package metering

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// How the processor is shared. All are guesses that `selvedge bench tenants` confirmed.
const (
	absent  = 2 * time.Second        // after which a tenant without requests is not at work any more
	slice   = 500 * time.Microsecond // of work, after which a request lets others have its turn
	credit  = 5 * time.Millisecond   // how far a tenant that used little is at most ahead of the others
	stretch = 2 * time.Millisecond   // of work, after which a core is idle for a moment, so that the network is polled
	polling = 50 * time.Microsecond  // for that
	stalled = 50 * time.Millisecond  // without a change of turns, after which all that are taken count as unused
	unused  = time.Second            // for this long
)

// turns lets the requests of several tenants work in turn: as many at once as there are cores, and first those of the tenant
// that used least. What would run at once beyond that would wait for a core all the same, but in no order.
type turns struct {
	several  several
	running  atomic.Int64 // requests that have a turn; one that waits for something else has none
	queued   atomic.Int64 // requests that wait for one
	unbroken atomic.Int64 // work since a core had nothing to do

	mu      sync.Mutex // of what follows, and of the queues of tenants
	waiting []*Tenant  // that have a queue
	used    int64      // by the tenant that was let in last
	changes int        // of turns
	more    int64      // turns beyond the number of cores, as so many are not used
	until   time.Duration
}

// several tells whether more than one tenant is at work.
type several struct {
	last  atomic.Pointer[Tenant]
	since atomic.Int64 // when another tenant than before began a request
}

func (s *several) now(t *Tenant, now time.Duration) bool {
	if s.last.Load() == nil {
		s.last.CompareAndSwap(nil, t)
	}
	if s.last.Load() != t {
		s.since.Store(int64(now)) // first, because the next request of t looks no further than last
		s.last.Store(t)
	}
	since := s.since.Load()
	return since != 0 && int64(now)-since < int64(absent)
}

// share is what a tenant has of the processor.
type share struct {
	used  atomic.Int64    // as turns compare it
	queue []chan struct{} // guarded by turns.mu
}

// take waits for a turn. After an error the caller has one, too, so that it can end.
func (b *Book) take(ctx context.Context, t *Tenant, now time.Duration) (waited bool, err error) {
	alone := !b.several.now(t, now)
	if alone {
		b.running.Add(1)
	}
	if alone || b.queued.Load() == 0 && b.reserve(int64(b.Cores)) {
		if b.unbroken.Load() != 0 {
			b.unbroken.Store(0)
		}
		return false, nil
	}
	turn := make(chan struct{})
	b.mu.Lock()
	if len(t.queue) == 0 {
		t.used.Store(max(t.used.Load(), b.turns.used-int64(credit)))
		b.waiting = append(b.waiting, t)
	}
	t.queue = append(t.queue, turn)
	b.queued.Add(1)
	b.next()
	seen := b.changes
	b.mu.Unlock()
	timer := b.Timer(stalled)
	defer timer.Stop()
	for {
		select {
		case <-turn:
			return true, nil
		case <-ctx.Done():
			b.mu.Lock()
			if b.dequeue(t, turn) {
				b.running.Add(1)
			}
			b.mu.Unlock()
			return true, ctx.Err()
		case <-timer.C():
			b.mu.Lock()
			if seen == b.changes {
				b.more, b.until = b.running.Load(), b.Now()+unused
				b.next()
			}
			seen = b.changes
			b.mu.Unlock()
			timer.Reset(stalled)
		}
	}
}

// reserve takes a turn if fewer than most are taken.
func (b *Book) reserve(most int64) bool {
	for n := b.running.Load(); n < most; n = b.running.Load() {
		if b.running.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// give ends a turn.
func (b *Book) give() {
	b.running.Add(-1)
	if b.queued.Load() > 0 {
		b.mu.Lock()
		b.next()
		b.mu.Unlock()
	}
}

// next gives turns to those who wait as long as there are cores for them.
func (b *Book) next() {
	if b.more > 0 && b.Now() > b.until {
		b.more = 0
	}
	for len(b.waiting) > 0 && b.reserve(int64(b.Cores)+b.more) {
		b.admitNext()
	}
}

// admitNext gives a reserved turn to who waited longest of the tenant that used least.
func (b *Book) admitNext() {
	t := b.waiting[0]
	for _, other := range b.waiting[1:] {
		if other.used.Load() < t.used.Load() {
			t = other
		}
	}
	b.turns.used = t.used.Load()
	turn := t.queue[0]
	b.dequeue(t, turn)
	close(turn)
}

// dequeue takes a request out of the queue, and tells whether it was there. Otherwise it has a turn already.
func (b *Book) dequeue(t *Tenant, turn chan struct{}) bool {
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
		b.waiting = slices.DeleteFunc(b.waiting, func(other *Tenant) bool { return other == t })
	}
	b.queued.Add(-1)
	b.changes++
	return true
}

// pollNetwork leaves a core idle for a moment when it has worked without a break: while all cores are busy, the Go runtime looks
// for what has arrived over the network only every 10 ms.
func (b *Book) pollNetwork(ctx context.Context) error {
	if b.unbroken.Load() < int64(stretch) {
		return nil
	}
	b.unbroken.Store(0)
	timer := b.Timer(polling)
	defer timer.Stop()
	select {
	case <-timer.C():
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// charge counts work of a tenant.
func (b *Book) charge(t *Tenant, work time.Duration) {
	if work <= 0 {
		return
	}
	b.unbroken.Add(int64(work))
	// What runs beside more requests than there are cores has waited for one in between.
	if running := b.running.Load(); running > int64(b.Cores) {
		work = work * time.Duration(b.Cores) / time.Duration(running)
	}
	t.worked.Add(int64(work))
	t.used.Add(int64(work))
}

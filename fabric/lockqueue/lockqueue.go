// Package lockqueue orders the retries of transactions that lost to concurrent commits, so that each of them finishes.
//
// The first attempt of a transaction takes no locks. A transaction that lost enters the queue and locks the key ranges
// that it has read. It waits for older locks that overlap its own, and then runs. Until it ends, commits that write to
// its ranges wait for it.
//
// Guarantees: locks and commits wait only for older locks, so there is no deadlock and no starvation. While no lock is
// held, a commit pays one atomic load.
//
// Not guaranteed: that an attempt under a lock succeeds. A commit that called Blocking before the lock was granted does not wait,
// and entries from other locations wait only for a Hold. The attempt may also read keys that earlier ones did not. If it keeps
// losing on such keys, it locks the collection or index that they are in, and never more.
//
// A Queue is safe for concurrent use. A Lock belongs to one transaction.
package lockqueue

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// missesBeforeEscalation is how many attempts may lose on a key outside their lock before that key's whole collection or index is locked.
const missesBeforeEscalation = 4

// keptAttempts is how many of the latest attempts have their reads locked. It bounds the size of a lock.
const keptAttempts = 4

// Loss describes an attempt that lost.
type Loss struct {
	Reads []sequencer.Scanned
	Key   []byte // whose write by another commit made it lose; nil if unknown
	Slow  bool   // it took longer than entries of other locations wait, so a Hold would delay them in vain
}

// Queue holds the locks of one fabric. The zero value is ready.
type Queue struct {
	Pauses PauseBudget // of the entries that wait for holds

	granted atomic.Int32 // granted locks, which commits must check
	mu      sync.Mutex
	age     uint64  // the last age assigned; ages are sequence numbers, so lower is older
	list    []*Lock // sorted by age
}

// Lock is the range lock of one transaction, waiting or granted.
type Lock struct {
	age       uint64
	losses    int                                 // attempts that lost
	misses    int                                 // those that lost on a key outside the lock
	attempts  [][]sequencer.Scanned               // the reads of the latest ones
	escalated []sequencer.Scanned                 // whole collections and indexes
	reads     atomic.Pointer[[]sequencer.Scanned] // all that is locked
	hold      atomic.Pointer[Hold]                // of the current attempt, or nil
	granted   bool                                // guarded by Queue.mu
	ended     chan struct{}
}

// NextAge assigns the next age to a commit that must wait but takes no lock.
func (q *Queue) NextAge() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.age++
	return q.age
}

// Enter adds an empty lock at the end of the queue.
func (q *Queue) Enter() *Lock {
	l := &Lock{ended: make(chan struct{})}
	l.reads.Store(&[]sequencer.Scanned{})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.age++
	l.age = q.age
	q.list = append(q.list, l)
	return l
}

// Age returns the lock's position in the order; lower is older.
func (l *Lock) Age() uint64 { return l.age }

// Released returns a channel that is closed when the lock is released.
func (l *Lock) Released() <-chan struct{} { return l.ended }

// Await adds the reads of the last attempt to the lock, and waits until no older lock overlaps it. The lock is then held
// until End. Await returns the context's error if that ends first.
func (q *Queue) Await(ctx context.Context, l *Lock, loss Loss) error {
	l.ReleaseHold()
	reads := l.extend(loss)
	for {
		older := q.olderLocks(l)
		slices.Reverse(older) // if all waited for the oldest lock, each release would wake them all
		at := slices.IndexFunc(older, func(o *Lock) bool { return overlap(*o.reads.Load(), reads) })
		if at < 0 {
			if l.losses >= lossesBeforeHold && !loss.Slow {
				l.hold.Store(&Hold{reads: reads, lostOn: loss.Key, ended: make(chan struct{})})
			}
			q.grant(l)
			return nil
		}
		select {
		case <-older[at].ended:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// extend adds an attempt to the lock, and returns all that is locked.
func (l *Lock) extend(loss Loss) []sequencer.Scanned {
	const spaceLen = layout.PrefixLen + 5 // the kind of key, and the number of its collection or index
	l.losses++
	if len(loss.Key) >= spaceLen && !covers(*l.reads.Load(), loss.Key) {
		if l.misses++; l.misses >= missesBeforeEscalation {
			space := slices.Clone(loss.Key[:spaceLen])
			l.escalated = append(l.escalated, sequencer.Scanned{Ranges: []sequencer.Range{{Lower: space, Upper: layout.End(space)}}})
		}
	}
	if l.attempts = append(l.attempts, loss.Reads); len(l.attempts) > keptAttempts {
		l.attempts = slices.Delete(l.attempts, 0, 1)
	}
	reads := append(slices.Concat(l.attempts...), l.escalated...)
	l.reads.Store(&reads)
	return reads
}

func covers(reads []sequencer.Scanned, key []byte) bool {
	point := sequencer.Point(key)
	return slices.ContainsFunc(reads, func(s sequencer.Scanned) bool { return s.Meets(point) })
}

// grantedBefore returns the granted locks that are older than age, or all of them for age 0.
func (q *Queue) grantedBefore(age uint64) (granted []*Lock) {
	if q.granted.Load() == 0 {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, l := range q.list {
		if l.granted && (age == 0 || l.age < age) {
			granted = append(granted, l)
		}
	}
	return granted
}

func (q *Queue) olderLocks(l *Lock) []*Lock {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Clone(q.list[:slices.Index(q.list, l)])
}

func (q *Queue) grant(l *Lock) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !l.granted {
		l.granted = true
		q.granted.Add(1)
	}
}

func overlap(some, others []sequencer.Scanned) bool {
	for i := range some {
		for j := range others {
			a, b := &some[i], &others[j]
			if len(a.Ranges) > len(b.Ranges) {
				a, b = b, a
			}
			if slices.ContainsFunc(a.Ranges, b.Meets) {
				return true
			}
		}
	}
	return false
}

// Blocking returns the oldest granted lock that is older than a commit and covers one of its writes, or nil. A commit with
// age 0 has no age yet, and is younger than all locks.
func (q *Queue) Blocking(p *sequencer.Prepared, age uint64) *Lock {
	for _, l := range q.grantedBefore(age) {
		for _, read := range *l.reads.Load() {
			if read.Concerns(p) { // the commit writes a key in these ranges
				return l
			}
		}
	}
	return nil
}

// End releases the lock and wakes its waiters. It is idempotent.
func (q *Queue) End(l *Lock) {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.list, l)
	if at < 0 {
		return
	}
	q.list = slices.Delete(q.list, at, at+1)
	if l.granted {
		q.granted.Add(-1)
	}
	l.ReleaseHold()
	close(l.ended)
}

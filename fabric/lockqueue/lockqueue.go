// Package lockqueue orders the retries of transactions that lost to concurrent commits, so that each of them finishes.
//
// The first attempt of a transaction takes no locks. A transaction that lost enters the queue and locks the key ranges
// that it has read. It waits for older locks that overlap its own, and then runs. Until it ends, commits that write to
// its ranges wait for it.
//
// Guarantees: locks and commits wait only for older locks, so there is no deadlock and no starvation. While no lock is
// held, a commit pays one atomic load.
//
// Not guaranteed: that an attempt under a lock succeeds. It may read keys that earlier attempts did not. Entries from other
// locations do not wait, nor does a commit that called Blocking before the lock was granted. After a few attempts a
// transaction locks every key, so that only the last two causes remain.
//
// A Queue is safe for concurrent use. A Lock belongs to one transaction.
package lockqueue

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// lossesBeforeLockAll is how many attempts a transaction may lose before it locks every key, because its reads evidently change
// between attempts.
const lossesBeforeLockAll = 4

// Queue holds the locks of one fabric. The zero value is ready.
type Queue struct {
	granted atomic.Int32 // granted locks, which commits must check
	mu      sync.Mutex
	age     uint64  // the last age assigned; ages are sequence numbers, so lower is older
	list    []*Lock // sorted by age
}

// Lock is the range lock of one transaction, waiting or granted.
type Lock struct {
	age     uint64
	losses  int                                 // attempts that lost
	reads   atomic.Pointer[[]sequencer.Scanned] // the ranges that these attempts read
	granted bool                                // guarded by Queue.mu
	ended   chan struct{}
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
func (q *Queue) Await(ctx context.Context, l *Lock, read []sequencer.Scanned) error {
	reads := append(slices.Clone(*l.reads.Load()), read...)
	if l.losses++; l.losses >= lossesBeforeLockAll {
		reads = []sequencer.Scanned{{Ranges: []sequencer.Range{{}}}} // the zero Range has every key
	}
	l.reads.Store(&reads)
	for {
		older := q.olderLocks(l)
		slices.Reverse(older) // if all waited for the oldest lock, each release would wake them all
		at := slices.IndexFunc(older, func(o *Lock) bool { return overlap(*o.reads.Load(), reads) })
		if at < 0 {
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
	if q.granted.Load() == 0 {
		return nil
	}
	q.mu.Lock()
	var granted []*Lock
	for _, l := range q.list {
		if l.granted && (age == 0 || l.age < age) {
			granted = append(granted, l)
		}
	}
	q.mu.Unlock()
	for _, l := range granted {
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
	close(l.ended)
}

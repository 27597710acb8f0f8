package audit

import (
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"
)

// Batch holds the audit entries that a follower machine sends to the leader (owner) of its location, which alone writes the log.
type Batch struct {
	Entries []relayedEntry
	Now     time.Duration // on the follower's monotonic clock, because its wall clock may be wrong
	Lost    uint64        // entries dropped since the last batch because the queue was full
	ID      string        `json:",omitempty"` // of a batch from a Spool. Its times, also Now, are on the wall clock
}

type relayedEntry struct {
	Entry
	At    time.Duration
	Count int64 // since the last batch; only an owner of 0.4.0 adds these up
	// Record is the entry's document, so that a repeat writes the same one. It is nil from a machine of 0.4.0.
	Record *relayedRecord `json:",omitempty"`
}

// relayedRecord has the fields of a record. Its count includes all earlier batches.
type relayedRecord struct {
	Key             string
	FirstAt, LastAt int64
	Count           int64
}

func (e *relayedEntry) record() record {
	r := e.Record
	return record{Entry: e.Entry, key: r.Key, firstAt: r.FirstAt, lastAt: r.LastAt, count: r.Count, relayed: true}
}

// Relay queues the entries of a follower, which cannot write them. It gives them their keys, counts identical ones and limits distinct
// refusals as the log does. It is safe for concurrent use.
type Relay struct {
	log     *Log
	backlog *Backlog
	ready   chan struct{}
	id      string // makes its keys unique, also among machines that start together

	mu            sync.Mutex
	batch         Batch
	queued        map[string]int          // by key, the index in the batch
	coalescing    map[Entry]relayedRecord // of this minute
	minute        int64
	refusalBudget int
	lastSeq       uint64
}

// StartRelay diverts all later entries to the returned Relay, which begins with those of the backlog.
func (l *Log) StartRelay(backlog *Backlog) *Relay {
	r := &Relay{log: l, backlog: backlog, batch: backlog.take(), ready: make(chan struct{}, 1), queued: map[string]int{}, coalescing: map[Entry]relayedRecord{},
		id: l.processID + "." + strconv.FormatUint(l.cfg.Random()>>16, 36), refusalBudget: Burst}
	if len(r.batch.Entries) > 0 {
		r.ready <- struct{}{}
	}
	l.relay.Store(r)
	return r
}

// record queues an entry that has happened count times, some time ago.
func (r *Relay) record(e Entry, ago time.Duration, count int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	cfg := &r.log.cfg
	now := cfg.LocationMs()
	if minute := now / msPerMinute; minute != r.minute {
		r.refusalBudget, r.minute = refilled(r.refusalBudget, minute-r.minute), minute
		clear(r.coalescing)
	}
	if _, known := r.coalescing[e]; !known && e.refused() {
		if r.refusalBudget > 0 {
			r.refusalBudget--
		} else {
			e = Entry{Status: e.Status, Coalesce: true}
		}
	}
	at := now - ago.Milliseconds()
	sum, known := r.coalescing[e]
	if !known {
		r.lastSeq++
		sum = relayedRecord{Key: entryKey(at, cfg.Location, r.id, r.lastSeq), FirstAt: at}
	}
	sum.Count, sum.LastAt = sum.Count+count, max(sum.LastAt, at)
	if r.enqueue(relayedEntry{e, cfg.Clock.Monotonic() - ago, count, &sum}) && e.Coalesce {
		r.coalescing[e] = sum
	}
}

// enqueue returns false if the entry is lost for lack of room. The caller holds mu.
func (r *Relay) enqueue(e relayedEntry) (kept bool) {
	select {
	case r.ready <- struct{}{}:
	default:
	}
	switch at, known := r.queued[e.Record.Key]; {
	case known:
		if queued := &r.batch.Entries[at]; e.Record.Count > queued.Record.Count {
			queued.Count, queued.Record = queued.Count+e.Count, e.Record
		}
	case len(r.batch.Entries) >= maxQueued:
		r.batch.Lost += uint64(e.Count)
		return false
	default:
		r.queued[e.Record.Key] = len(r.batch.Entries)
		r.batch.Entries = append(r.batch.Entries, e)
	}
	return true
}

// pass queues the entries of a follower at the owner of a further replica set.
func (r *Relay) pass(b Batch) {
	r.backlog.add(Batch{Lost: b.Lost})
	for _, e := range b.Entries {
		if e.Record == nil {
			r.record(e.Entry, b.Now-e.At, e.Count)
			continue
		}
		e.At += r.log.cfg.Clock.Monotonic() - b.Now
		r.mu.Lock()
		r.enqueue(e)
		r.mu.Unlock()
	}
}

// Ready signals that there are entries to send.
func (r *Relay) Ready() <-chan struct{} { return r.ready }

// take removes the backlog and the queued entries.
func (r *Relay) take() Batch {
	r.mu.Lock()
	b := r.batch
	r.batch = Batch{}
	clear(r.queued)
	r.mu.Unlock()
	unsent := r.backlog.take()
	b.Entries, b.Lost = append(unsent.Entries, b.Entries...), unsent.Lost+b.Lost
	return b
}

// Send passes the backlog and the queued entries to send, if there are any. If that fails, they go to the backlog.
func (r *Relay) Send(send func(Batch) error) error {
	b := r.take()
	if len(b.Entries) == 0 && b.Lost == 0 {
		return nil
	}
	b.Now = r.log.cfg.Clock.Monotonic()
	err := send(b)
	if err != nil {
		r.backlog.add(b)
		r.log.cfg.OnFailure(b.Lost, fmt.Errorf("%d entries wait in memory for the next connection to an owner: %w", len(b.Entries), err))
	}
	return err
}

var errOwnerUnreachable = errors.New("the owner of the location cannot be reached")

// Close moves the entries that were not sent to the backlog.
func (r *Relay) Close() { _ = r.Send(func(Batch) error { return errOwnerUnreachable }) }

// Merge queues the entries of a follower, with the times at which they happened. It returns false if the log is closed, so that
// the follower keeps them for the next owner.
func (l *Log) Merge(b Batch) bool {
	if r := l.relay.Load(); r != nil {
		r.pass(b)
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return false
	}
	l.lost.Add(b.Lost)
	now := l.cfg.Clock.WallMs()
	l.advanceMinute(now)
	for _, e := range b.Entries {
		if e.Record != nil {
			l.enqueueRelayed(&e)
		} else {
			l.enqueue(e.Entry, now-(b.Now-e.At).Milliseconds(), e.Count)
		}
	}
	return true
}

// enqueueRelayed defers a higher count to the end of the minute, like enqueue. The caller holds mu.
func (l *Log) enqueueRelayed(e *relayedEntry) {
	r, id := e.record(), coalescingID{relayedKey: e.Record.Key}
	if known := l.coalescing[id]; known != nil {
		if r.count > known.count {
			known.count, known.lastAt, known.dirty = r.count, r.lastAt, true
		}
	} else if !l.push(&r, id) {
		l.lost.Add(uint64(e.Count))
	}
}

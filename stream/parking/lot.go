// Package parking moves the waiting messages of a stream subscription to disk. A subscription holds a limited set of messages in
// memory, its window. Messages that are scheduled for tomorrow could fill it, and block those that are ready now. So they are parked:
// copied to an ordered key-value table, whose entries are called cells. When its time comes, a message is recalled into the window.
// Its cells stay until it is done (acknowledged or dead-lettered). Timers are the cells that index messages by time of recall.
//
// A message is parked while it is not due, or awaits a retry. A key-shared subscription, as in Pulsar, delivers the messages of each
// key in order. There, later messages are also parked behind one that awaits a retry, and together they form the key's queue.
//
// A Lot works beside a subscription.Machine, the state machine that manages the window, and has no goroutine or clock. The goroutine
// that drives both (the runner) passes new messages through Offer, calls Recall when RecallAt says so, and stores what Prepare returns
// in one transaction, followed by MarkCommitted. A failed commit needs no call.
//
// # Guarantees
//
//   - The subscription's stored offset (position) passes a waiting message only in the commit that parks it.
//   - The cells mean the same at every location, also after a snapshot from another location has changed the stream's local offsets.
//   - The cells hold a copy of the message, so it depends neither on the retention of its stream, which can be shortened, nor on compaction.
//   - A queue holds the earliest messages of its key that are due and not done. Later ones are delivered only once the whole queue is in the window.
//   - Memory and the work for a message do not depend on the number of parked messages.
package parking

import (
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// Source gives access to the cells of a lot. It is safe for concurrent use.
type Source interface {
	// ReadParked calls read with a view that has the last commit of the lot.
	ReadParked(read func(*View) error) error
}

// Lot, as in parking lot, is the parked messages of a subscription or partition. It belongs to the goroutine of its subscription.Machine.
type Lot struct {
	source      Source // nil for a subscription that parks nothing
	machine     *subscription.Machine
	header      header // the table's counters and scan bounds, as committed
	dropPending bool   // a truncation has removed all messages, and the next commit drops their cells

	nextTimer timer // Recall has seen all earlier timers
	recalled  map[subscription.ID]entry
	ids       map[Ref]subscription.ID  // inverse of recalled
	expired   map[subscription.ID]bool // recalled only to be removed
	queues    map[uint64]recalledQueue // by key
	failures  map[Ref]failedDelivery   // of parked messages; at most as many as the window holds
	recallSeq uint64                   // numbers the recalled messages

	pending   pendingParks
	reparking bool // recalled messages of a queue are being parked again, so later ones must not be recalled
}

// recalledQueue describes the prefix of a key's queue that is in the window.
type recalledQueue struct {
	messages int
	last     uint64 // the sequence up to which the queue is recalled
}

// pendingParks describes the messages that are selected for parking and not committed.
type pendingParks struct {
	messages int
	byKey    map[uint64]int // those that go to queues
	due      int64          // none of them could be delivered before this time
}

func (g *pendingParks) add(how subscription.Parking, key uint64, due int64) {
	if g.messages++; g.messages == 1 || due < g.due {
		g.due = due
	}
	if how == subscription.ParkedByKey {
		g.byKey[key]++
	}
}

// Open returns the lot of a subscription.Machine that has just started. With a nil source all messages stay in the window.
func Open(source Source, machine *subscription.Machine) (*Lot, error) {
	l := &Lot{source: source, machine: machine, pending: pendingParks{byKey: map[uint64]int{}}}
	l.reset(l.header.withoutMessages())
	if source == nil {
		return l, nil
	}
	return l, source.ReadParked(func(v *View) error {
		l.reset(v.header())
		err := v.err()
		l.refresh(v)
		return err
	})
}

func (l *Lot) reset(h header) {
	l.header, l.nextTimer, l.failures = h, h.first, map[Ref]failedDelivery{}
	l.recalled, l.ids = map[subscription.ID]entry{}, map[Ref]subscription.ID{}
	l.expired, l.queues = map[subscription.ID]bool{}, map[uint64]recalledQueue{}
}

// refresh reads whether the table has room, and empties the lot if a truncation of the stream has removed all its messages.
func (l *Lot) refresh(v *View) {
	l.machine.Parks = v.Accepts
	if l.header.messages > 0 && l.header.newest.Less(v.Truncated) {
		l.dropPending = true
		l.reset(l.header.withoutMessages())
	}
	if l.dropPending {
		// The stored cells are obsolete, so read from an empty table until they are dropped.
		v.Table = state.NewTable(state.NewCache(0), 0)
		v.Table.Begin(&state.Memory{})
	}
}

// Full reports whether the table accepted no further messages when it was last read.
func (l *Lot) Full() bool { return l.source != nil && !l.machine.Parks }

// Stalled reports whether the runner must not read further messages. Those of a parked key would have to join its queue in a full table.
func (l *Lot) Stalled() bool { return l.Full() && l.header.queues > 0 }

// CheckCapacity reads whether the table accepts messages. That can change without a commit of the lot, as when its tenant deletes documents.
func (l *Lot) CheckCapacity() error {
	return l.source.ReadParked(func(v *View) error {
		l.refresh(v)
		return nil
	})
}

// Truncate is Machine.Truncate. It also empties the lot if all its messages are truncated; otherwise Recall discards those when they are due.
func (l *Lot) Truncate(before clock.Stamp) error {
	if l.machine.Truncate(before); l.source == nil {
		return nil
	}
	return l.CheckCapacity()
}

// Message is a message of the stream.
type Message struct {
	subscription.Message
	Ref Ref // identifies it at every location
}

// OfferNeedsCommit reports whether Offer has to wait for the outcome of a prepared commit. Recall, CheckCapacity, Truncate and Prepare always have to.
func (l *Lot) OfferNeedsCommit() bool {
	return l.machine.Mode == subscription.KeyShared && len(l.recalled) > 0
}

// Offer is Machine.Offer. It selects for parking the messages that are not due, and those whose key is parked.
func (l *Lot) Offer(messages []Message, nowMs int64) error {
	needsTable := l.header.queues > 0
	for i := 0; i < len(messages) && !needsTable && l.header.messages > 0; i++ {
		needsTable = !l.header.newest.Less(messages[i].Ref.Stamp)
	}
	if !needsTable {
		l.offer(messages, nil, nowMs)
		return nil
	}
	return l.source.ReadParked(func(v *View) error {
		queues := map[uint64]queue{}
		for i := range messages {
			m := &messages[i]
			if !m.Done && !l.header.newest.Less(m.Ref.Stamp) {
				// Skip a message that is already parked. It is read again if the installation of a snapshot has moved the position back.
				_, m.Done = v.Table.Get(m.Ref.cellKey())
			}
			l.loadQueue(v, m.Key, queues)
		}
		if v.err() == nil {
			l.offer(messages, queues, nowMs)
		}
		return v.err()
	})
}

func (l *Lot) isOrderedKey(key uint64) bool {
	return key != 0 && l.machine.Mode == subscription.KeyShared
}

func (l *Lot) loadQueue(v *View, key uint64, into map[uint64]queue) {
	if l.header.queues > 0 && l.isOrderedKey(key) {
		if q, found := v.queue(key); found {
			into[key] = q
		}
	}
}

func (l *Lot) offer(messages []Message, queues map[uint64]queue, nowMs int64) {
	offered := make([]subscription.Message, len(messages))
	for i := range messages {
		offered[i] = l.route(messages[i].Message, queues[messages[i].Key], nowMs)
	}
	l.machine.Offer(offered)
}

// route decides whether a message from outside the queues may stay in the window. q is the queue of its key, or zero.
func (l *Lot) route(m subscription.Message, q queue, nowMs int64) subscription.Message {
	behindQueue := l.queues[m.Key].last < q.last
	behind := behindQueue || l.pending.byKey[m.Key] > 0
	switch {
	case m.Done:
	case m.Delay > 0 && (behind || l.machine.Parks):
		m.Parking = subscription.ParkedAlone
		l.pending.add(m.Parking, m.Key, nowMs+m.Delay.Milliseconds())
	case behindQueue:
		m.Parking = subscription.ParkedByKey
		l.pending.add(m.Parking, m.Key, q.head.at)
	case behind:
		m.Parking = subscription.ParkedByKey
		l.pending.add(m.Parking, m.Key, l.pending.due)
	}
	return m
}

// maxWaitMs is a year. It keeps sums of waits within a Duration.
const maxWaitMs = 365 * 24 * 3600 * 1000

// Until returns the time from nowMs to at, both in Unix milliseconds, clamped to between zero and a year.
func Until(at, nowMs int64) time.Duration {
	return time.Duration(min(max(at, nowMs)-nowMs, maxWaitMs)) * time.Millisecond
}

// ID returns the ID that a message has in the machine if it is recalled.
func (l *Lot) ID(ref Ref) (id subscription.ID, recalled bool) {
	id, recalled = l.ids[ref]
	return id, recalled
}

// Ref is the inverse of ID.
func (l *Lot) Ref(id subscription.ID) (ref Ref, recalled bool) {
	e, recalled := l.recalled[id]
	return e.ref, recalled
}

// addRecalled records that a message is in the window.
func (l *Lot) addRecalled(id subscription.ID, e entry) {
	if q := l.queues[e.key]; e.queued && !l.recalled[id].queued {
		l.queues[e.key] = recalledQueue{q.messages + 1, max(q.last, e.sequence)}
	}
	l.recalled[id], l.ids[e.ref] = e, id
	delete(l.failures, e.ref)
}

// removeRecalled records that a message has left the window.
func (l *Lot) removeRecalled(id subscription.ID) {
	e, ok := l.recalled[id]
	if !ok {
		return
	}
	delete(l.recalled, id)
	delete(l.ids, e.ref)
	delete(l.expired, id)
	if l.failures[e.ref].acknowledged { // it was never counted in its queue
		delete(l.failures, e.ref)
	} else if q := l.queues[e.key]; e.queued && q.messages == 1 {
		delete(l.queues, e.key)
	} else if e.queued {
		l.queues[e.key] = recalledQueue{q.messages - 1, q.last}
	}
}

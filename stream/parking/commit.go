package parking

import (
	"time"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A subscription holds a limited number of unacknowledged messages in memory: its window, which subscription.Machine manages. Messages that
// are due tomorrow or await a retry would fill it and block the rest. So they are parked: copied to a key-value table, in the transaction that
// moves the subscription's read position past them. A Lot, as in parking lot, manages that table for one subscription or partition.
//
// A timer is a table entry that is sorted by due time. When it is due, its message is recalled into the window, but also stays in the table
// until it is done. Messages of one key that must stay in order form a queue, of which only the first has a timer.

// maxPendingParks is how many messages may wait to be parked before CommitDeadline demands an immediate commit.
const maxPendingParks = 2000

// Unstored reports whether the position or the parked messages have changed since the last commit.
func (l *Lot) Unstored() bool {
	return l.machine.Unstored() || l.machine.MayPark() || l.pending.messages > 0 || l.dropPending
}

// CommitDeadline returns the deadline of the next commit, in Unix milliseconds. A later commit would delay deliveries.
func (l *Lot) CommitDeadline() (at int64, ok bool) {
	if l.reparking || l.pending.messages > min(maxPendingParks, l.machine.Window/2) {
		return 0, true
	}
	return l.pending.due, l.pending.messages > 0
}

// Copy is a message of the stream in the form in which it is parked.
type Copy struct {
	Ref  Ref
	Due  int64  // Unix milliseconds; 0 for none
	Data []byte // nil if the stream has deleted the message
}

// Commit is what one transaction has to store: the subscription's position, and the changes to the table's key-value pairs (cells).
type Commit struct {
	Position subscription.Position
	Change   uint64 // for Machine.MarkStored
	Drop     bool   // the table is deleted before Cells are applied
	Cells    state.Changes

	header   header
	earliest timer                     // the earliest of the timers that this commit sets
	parked   []subscription.Unfinished // messages that leave the window
	failures []failedDelivery          // the parked messages that a consumer may still acknowledge
	finished []subscription.ID         // recalled messages that are done
	updated  map[subscription.ID]entry // recalled messages that stay in the window with another failed attempt
}

// Prepare returns the next commit. It reads the messages that it parks with copyOf, until the commit is full. With a nil copyOf it parks
// only recalled messages, which keeps the transactions of consumers small.
func (l *Lot) Prepare(nowMs int64, copyOf func(subscription.ID) (Copy, error)) (*Commit, error) {
	c := &Commit{header: l.header, earliest: timer{at: never}}
	unfinished := l.machine.Park()
	l.countPendingParks(unfinished, nowMs)
	if l.source != nil && (len(unfinished)+len(l.recalled) > 0 || l.dropPending || !l.machine.Parks) {
		err := l.source.ReadParked(func(v *View) error {
			l.refresh(v)
			c.header, c.Drop, c.updated = l.header, l.dropPending, map[subscription.ID]entry{}
			w := commitBuilder{Commit: c, lot: l, view: v, nowMs: nowMs, copyOf: copyOf, dirtyQueues: map[uint64]*queue{}, postponedKeys: map[uint64]bool{}}
			return w.build(unfinished)
		})
		if err != nil {
			return nil, err
		}
	}
	parked := make([]subscription.ID, len(c.parked))
	for i := range parked {
		parked[i] = c.parked[i].ID
	}
	c.Position, c.Change = l.machine.Position(parked...)
	return c, nil
}

func (l *Lot) countPendingParks(unfinished []subscription.Unfinished, nowMs int64) {
	l.pending = pendingParks{byKey: map[uint64]int{}}
	for _, u := range unfinished {
		if u.Parking != subscription.NotParked {
			l.pending.add(u.Parking, u.Key, nowMs+u.Wait.Milliseconds())
			l.reparking = l.reparking || l.recalled[u.ID].queued
		}
	}
}

// MarkCommitted records that a commit is durable, and frees the room of the messages that it has parked.
func (l *Lot) MarkCommitted(c *Commit) {
	l.header, l.dropPending, l.reparking = c.header, false, false
	l.nextTimer = earlier(l.nextTimer, c.earliest)
	for id, e := range c.updated {
		l.addRecalled(id, e)
	}
	for _, id := range c.finished {
		l.removeRecalled(id)
	}
	for _, u := range c.parked {
		l.removeRecalled(u.ID)
		_ = l.machine.Done(u.ID) // it accepts every message that Park has selected
		if l.pending.messages--; u.Parking == subscription.ParkedByKey {
			l.pending.byKey[u.Key]--
		}
	}
	for _, f := range c.failures[:min(len(c.failures), max(0, l.machine.Window-len(l.failures)))] {
		l.failures[f.ref] = f
	}
}

// commitBuilder derives the table changes of a commit from the subscription.Machine. It does not change the Lot, so a failed commit leaves no trace.
type commitBuilder struct {
	*Commit
	lot           *Lot
	view          *View
	nowMs         int64
	copyOf        func(subscription.ID) (Copy, error)
	dirtyQueues   map[uint64]*queue // the queues whose timers have to be set again, by key
	postponedKeys map[uint64]bool   // keys with a message that has to wait for a later commit
}

// build parks or updates the unfinished messages, deletes the recalled ones that are done, and then updates the timers and the header.
func (w *commitBuilder) build(unfinished []subscription.Unfinished) error {
	isUnfinished := map[subscription.ID]bool{}
	for _, u := range unfinished {
		e, recalled := w.lot.recalled[u.ID]
		isUnfinished[u.ID] = true
		switch byKey := u.Parking == subscription.ParkedByKey; {
		case byKey && !e.queued && w.postponedKeys[u.Key]:
		case recalled:
			w.updateRecalled(u, e)
		case u.ID.Recalled(): // a truncation has removed it
			w.recordParked(u)
		case w.copyOf == nil || w.view.Table.Full():
			w.postponedKeys[u.Key] = w.postponedKeys[u.Key] || byKey
		default:
			if err := w.parkMessage(u); err != nil {
				return err
			}
		}
	}
	for id, e := range w.lot.recalled {
		if !isUnfinished[id] {
			w.deleteFinished(id, e)
		}
	}
	for key, q := range w.dirtyQueues {
		w.setTimer(key, q)
	}
	if w.view.Table.DirtyBytes() > 0 || w.Drop {
		from := earlier(w.header.first, w.earliest)
		w.header.first = timer{at: never}
		w.view.eachTimer(from, func(e entry) bool { w.header.first = e.timer; return false })
		w.view.Table.Put([]byte{headerCell}, w.header.encode())
	}
	w.Cells = w.view.Table.Changes()
	return w.view.err()
}

func (w *commitBuilder) recordParked(u subscription.Unfinished) {
	if u.Parking != subscription.NotParked {
		w.parked = append(w.parked, u)
	}
}

// dueTime returns when a message may be delivered.
func (w *commitBuilder) dueTime(u subscription.Unfinished) int64 {
	return w.nowMs + (u.Wait + time.Millisecond - 1).Milliseconds()
}

// parkMessage parks a message of the stream.
func (w *commitBuilder) parkMessage(u subscription.Unfinished) error {
	m, err := w.copyOf(u.ID)
	if w.recordParked(u); err != nil || m.Data == nil || m.Ref.Stamp.Less(w.view.Truncated) {
		return err
	}
	w.header.messages++
	w.header.sequence++
	e := entry{timer{w.dueTime(u), w.header.sequence}, m.Ref, u.Key, u.Failed, max(w.nowMs, m.Due), u.Parking == subscription.ParkedByKey}
	if u.Failed == 0 && !e.queued {
		e.at = min(m.Due, never-1)
	}
	if w.header.newest.Less(m.Ref.Stamp) {
		w.header.newest = m.Ref.Stamp
	}
	w.view.Table.Insert(m.Ref.cellKey(), m.Data)
	w.view.Table.Insert(e.cellKey(), e.encode())
	w.markTimerDirty(e)
	w.recordFailure(u, e)
	return nil
}

// updateRecalled stores the new attempt count, due time and queue of a recalled message. Its copy is not rewritten.
func (w *commitBuilder) updateRecalled(u subscription.Unfinished, old entry) {
	e := old
	if u.Failed != e.failedAttempts {
		e.failedAttempts, e.at = u.Failed, w.dueTime(u)
		e.queued = e.queued || w.lot.isOrderedKey(e.key) // after a restart, only a queue holds back the rest of its key
	}
	if u.Parking != subscription.NotParked {
		e.queued = u.Parking == subscription.ParkedByKey
	} else if e == old {
		return
	}
	if e.queued != old.queued {
		w.header.sequence++
		e.sequence = w.header.sequence
	}
	if e != old {
		w.deleteEntry(old)
		w.view.Table.Put(e.cellKey(), e.encode())
	}
	w.markTimerDirty(e)
	w.recordFailure(u, e)
	if w.recordParked(u); u.Parking == subscription.NotParked {
		w.updated[u.ID] = e
	}
}

// deleteFinished removes a recalled message that is done.
func (w *commitBuilder) deleteFinished(id subscription.ID, e entry) {
	w.deleteEntry(e)
	w.view.Table.Delete(e.ref.cellKey())
	w.finished = append(w.finished, id)
	if w.header.messages--; w.lot.expired[id] {
		w.header.skipped++
	}
}

func (w *commitBuilder) deleteEntry(e entry) {
	if w.view.Table.Delete(e.cellKey()); e.queued {
		w.markTimerDirty(e)
	}
}

// markTimerDirty ensures that Recall scans the timer of an entry. For a queued entry it deletes the queue's timer, and setTimer later writes the new one.
func (w *commitBuilder) markTimerDirty(e entry) {
	if !e.queued {
		w.earliest = earlier(w.earliest, e.timer)
		return
	}
	if w.dirtyQueues[e.key] == nil {
		q, found := w.view.queue(e.key)
		if found {
			w.view.Table.Delete(q.head.cellKey())
		} else {
			q.head = e.timer
			w.header.queues++
		}
		w.dirtyQueues[e.key] = &q
	}
	w.dirtyQueues[e.key].last = max(w.dirtyQueues[e.key].last, e.sequence)
}

// setTimer gives the first message of a queue its timer, or removes an empty queue.
func (w *commitBuilder) setTimer(key uint64, q *queue) {
	var head entry
	w.view.eachQueued(key, q.head.sequence, func(e entry) bool { head = e; return false })
	switch {
	case !head.queued:
		w.view.Table.Delete(queueCell(key))
		w.header.queues--
		return
	case head.sequence == q.head.sequence:
		head.at = max(head.at, q.head.at)
	default:
		head.at = max(head.at, w.nowMs) // a long queue takes turns with the other timers
	}
	q.head, w.earliest = head.timer, earlier(w.earliest, head.timer)
	w.view.Table.Put(queueCell(key), q.encode())
	w.view.Table.Put(head.timer.cellKey(), head.encode())
}

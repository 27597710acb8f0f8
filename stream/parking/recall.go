package parking

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A stream subscription holds a limited set of messages in memory, its window, which a subscription.Machine manages. Messages that are
// due tomorrow, or await a retry, could fill the window and block the rest. So they are parked in a table on disk, the Lot. This file
// recalls them: it loads them back into the window when they are due.
//
// Timers index the parked messages by due time. Messages that must stay in key order wait in one queue per key, and only the first
// has a timer.

// minRecallBatch shares the cost of a scan among several messages when consumers have room for few.
const minRecallBatch = 64

// RecallAt returns when Recall next has work to do, in Unix milliseconds, unless something else happens first.
func (l *Lot) RecallAt() (at int64, ok bool) {
	// Nothing is recalled while earlier messages of a key's queue are being parked again, or while no consumer has room.
	return l.nextTimer.at, l.nextTimer.at != never && !l.reparking && len(l.recalled) < l.machine.Window && l.machine.Demand() > 0
}

// Recall loads due messages into the window. The caller must first have reloaded the messages that the subscription's stored position
// left unacknowledged (pending in Machine.Wanted). recallAgain reports that more are due and should be recalled before the stream is
// read. It is false if this call recalled a retry, because retries could otherwise starve new messages.
func (l *Lot) Recall(nowMs int64) (recallAgain bool, err error) {
	if at, ok := l.RecallAt(); !ok || at > nowMs {
		return false, nil
	}
	err = l.source.ReadParked(func(v *View) error {
		l.refresh(v) // notices a full table, or a truncation of the stream
		r := recallScan{Lot: l, view: v, nowMs: nowMs, limit: min(max(l.machine.Demand(), minRecallBatch), l.machine.Window-len(l.recalled))}
		unread := timer{at: never}
		v.eachTimer(l.nextTimer, func(e entry) bool {
			if e.at > nowMs || !r.fireTimer(e) {
				unread = e.timer
			}
			return unread.at == never
		})
		if l.machine.Offer(r.messages); v.err() == nil {
			l.nextTimer, recallAgain = unread, unread.at <= nowMs && !r.hasRetries
		}
		return v.err()
	})
	return recallAgain, err
}

func (l *Lot) nextID(ref Ref) subscription.ID {
	l.recallSeq++
	return subscription.ID{Number: subscription.FirstRecalled + l.recallSeq, Index: ref.Index}
}

// recallScan is the state of one call of Recall. Messages that have expired or were truncated from the stream are loaded as already
// done, as if acknowledged, so that the next commit deletes them.
type recallScan struct {
	*Lot
	view       *View
	nowMs      int64
	limit      int
	messages   []subscription.Message
	hasRetries bool // one of the messages has failed before

	// The batch that offsetOf looked up last.
	stamp  clock.Stamp
	number uint64
	found  bool
}

// fireTimer recalls the messages of a timer: one message, or the queue of one key. It reports whether there was room for all.
func (r *recallScan) fireTimer(e entry) (all bool) {
	if !e.queued {
		return r.recallEntry(e)
	}
	q, _ := r.view.queue(e.key)
	all = true
	// Continue after the part of the queue that is already in the window.
	r.view.eachQueued(e.key, max(e.sequence, r.queues[e.key].last+1), func(queued entry) bool {
		all = r.recallEntry(queued)
		return all
	})
	if have, ok := r.queues[e.key]; ok && all && r.view.err() == nil {
		r.queues[e.key] = recalledQueue{have.messages, q.last} // the message with that sequence may be done
	}
	return all
}

// recallEntry recalls one message, unless it is in the window already. It returns false at the limit or after a read error.
func (r *recallScan) recallEntry(e entry) bool {
	if _, recalled := r.ids[e.ref]; recalled {
		return true
	}
	queues := map[uint64]queue{}
	if !e.queued {
		r.loadQueue(r.view, e.key, queues)
	}
	offset := r.offsetOf(e.ref)
	if len(r.messages) == r.limit || r.view.err() != nil {
		return false
	}
	id := r.nextID(e.ref)
	m := subscription.Message{ID: id, Stamp: e.ref.Stamp, Offset: offset, Key: e.key, Failed: e.failedAttempts, FailedBy: r.failures[e.ref].consumer, Done: e.ref.Stamp.Less(r.view.Truncated)}
	if e.failedAttempts > 0 {
		m.Delay, r.hasRetries = Until(e.at, r.nowMs), true
	}
	if !m.Done && r.hasExpired(e) {
		m.Done, r.expired[id] = true, true
	}
	if !e.queued {
		m = r.route(m, queues[e.key], r.nowMs) // it may have to be parked again, behind the queue of its key
	}
	r.addRecalled(id, e)
	r.messages = append(r.messages, m)
	return true
}

// hasExpired reports whether a message has been parked for too long.
func (r *recallScan) hasExpired(e entry) bool {
	if r.view.RetentionMs == 0 || r.nowMs-e.since <= r.view.RetentionMs {
		return false
	}
	data, _ := r.view.Table.Get(e.ref.cellKey())
	return r.view.err() == nil && !r.view.InGrace(e.ref.Stamp, data, r.nowMs)
}

// offsetOf returns the position of a message in this location's copy of the stream, which only cumulative acknowledgements
// need. The table cannot store it, because it differs between locations.
func (r *recallScan) offsetOf(ref Ref) subscription.ID {
	if r.machine.Mode.Cumulative() && ref.Stamp != r.stamp && r.view.readErr == nil {
		r.stamp = ref.Stamp
		r.number, r.found, r.view.readErr = r.view.BatchOf(ref.Stamp)
	}
	if !r.found {
		return subscription.ID{}
	}
	return subscription.ID{Number: r.number, Index: ref.Index}
}

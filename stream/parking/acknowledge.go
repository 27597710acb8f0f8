package parking

import (
	"maps"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// failedDelivery remembers which consumer last had a message that is now parked: moved from the in-memory window of the
// subscription.Machine to a table, until its retry is due. A slow consumer may still acknowledge the message, which cancels the
// retry. The machine has forgotten the message by then, so the Lot, which manages the table, has to recognize that consumer.
// The record is not stored, because consumers do not outlive the Lot.
type failedDelivery struct {
	entry
	consumer     uint64
	acknowledged bool // the next commit deletes it from the table
}

func (w *commitBuilder) recordFailure(u subscription.Unfinished, e entry) {
	if u.FailedBy != 0 && u.Parking != subscription.NotParked {
		w.failures = append(w.failures, failedDelivery{entry: e, consumer: u.FailedBy})
	}
}

// Leave forgets the failures of a consumer that has left.
func (l *Lot) Leave(consumer uint64) {
	maps.DeleteFunc(l.failures, func(_ Ref, f failedDelivery) bool { return f.consumer == consumer && !f.acknowledged })
}

// Acknowledge accepts a late acknowledgement of a message that is parked, about to be parked, or loaded again for its retry but
// not yet delivered. It returns false unless the last delivery went to this consumer. done is Machine.Done or Machine.DoneUpTo.
// It must not be called while a commit from Prepare is in flight.
func (l *Lot) Acknowledge(consumer uint64, id subscription.ID, ref Ref, done func(subscription.ID) error) bool {
	if recalledAs, ok := l.ids[ref]; ok { // a message gets a new ID when it is loaded again
		id = recalledAs
	}
	if l.machine.Unpark(id, consumer) {
		return done(id) == nil
	}
	f, found := l.failures[ref]
	if !found || f.consumer != consumer {
		return false
	}
	if !id.Recalled() && done(id) != nil { // a cumulative acknowledgement covers messages in the window
		return false
	}
	if !f.acknowledged { // offer it to the machine as already done, ahead of any earlier parked messages of its key
		id, f.acknowledged = l.nextID(ref), true
		l.failures[ref], l.recalled[id], l.ids[ref] = f, f.entry, id
		l.machine.Offer([]subscription.Message{{ID: id, FailedBy: consumer, Done: true}})
	}
	return true
}

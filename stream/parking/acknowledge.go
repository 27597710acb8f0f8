package parking

import (
	"maps"

	"github.com/selvedge-db/selvedge/stream/subscription"
)

// failedDelivery is a message that is parked (stored for a later retry), and that its last consumer may still acknowledge late.
// It is kept only in memory, because consumers do not outlive the Lot.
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

// Acknowledge finishes a message that is parked or in transit (Machine.InTransit), and reports whether its last delivery went to this consumer.
// done is Machine.Done or Machine.DoneUpTo. Like Recall, it has to wait for the outcome of a prepared commit.
func (l *Lot) Acknowledge(consumer uint64, id subscription.ID, ref Ref, done func(subscription.ID) error) bool {
	if recalledAs, ok := l.ids[ref]; ok {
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

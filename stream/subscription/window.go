package subscription

import "slices"

// window is a subscription's sliding window over a message stream. Machine.Next picks ready messages from it and sends them to consumers.
// These acknowledge in any order, so messages that are done can remain between those that are not. Messages are numbered in the order in
// which they were added.
//
// A delayed or failed message can be parked: stored outside the window, and recalled into it under another ID when it is due.
type window struct {
	items      []item        // in order; the first is not done
	numbers    map[ID]uint64 // the number of each item, by ID
	doneCount  int           // how many items are done
	first      uint64        // number of items[0]
	unexamined uint64        // number of the first message that Next has not examined
	redeliver  []uint64      // messages before unexamined that can be delivered
	unsorted   bool          // redeliver is not sorted
	// All messages up to doneUpTo are done or parked, except those in items, and those that the stored position lists as unacknowledged and
	// that have not been added again yet (Machine.pendingAttempts).
	doneUpTo ID
}

func (w *window) at(number uint64) *item { return &w.items[number-w.first] }

// find returns the number of a message.
func (w *window) find(id ID) (number uint64, ok bool) {
	number, ok = w.numbers[id]
	return number, ok
}

// Holder returns the consumer to which a message was last delivered, or 0 for none. open is false if the message is done
// or was never added.
func (w *window) Holder(id ID) (consumer uint64, open bool) {
	number, ok := w.find(id)
	if !ok || w.at(number).state == done {
		return 0, false
	}
	return w.at(number).lastConsumer, true
}

// Holds reports whether a consumer has a message.
func (w *window) Holds(consumer uint64, id ID) bool {
	number, ok := w.find(id)
	return ok && w.at(number).state == sent && w.at(number).lastConsumer == consumer
}

// forget accounts for a done message that leaves the window.
func (w *window) forget(id ID) {
	delete(w.numbers, id)
	w.doneCount--
	if !id.Recalled() && w.doneUpTo.Less(id) {
		w.doneUpTo = id
	}
}

// compact drops the done messages, which renumbers the rest. It updates redeliver and the caller's lists of message numbers to match.
func (w *window) compact(lists []*[]uint64) {
	kept := make([]item, 0, len(w.items))
	numbers := make([]uint64, len(w.items)+1) // for each old index, the new number of the first kept message from there on
	for i, it := range w.items {
		if numbers[i] = w.first + uint64(len(kept)); it.state == done {
			w.forget(it.id)
		} else {
			kept, w.numbers[it.id] = append(kept, it), numbers[i]
		}
	}
	numbers[len(w.items)] = w.first + uint64(len(kept))
	for _, list := range append(lists, &w.redeliver) {
		*list = slices.DeleteFunc(*list, func(number uint64) bool { return number < w.first || w.at(number).state == done })
		for i, number := range *list {
			(*list)[i] = numbers[number-w.first]
		}
	}
	w.items, w.unexamined = kept, numbers[w.unexamined-w.first]
}

// nextCandidate finds the first message that can be delivered. requeued is true if it comes from redeliver.
func (w *window) nextCandidate() (number uint64, requeued, ok bool) {
	if w.unsorted {
		slices.Sort(w.redeliver)
		w.redeliver, w.unsorted = slices.Compact(w.redeliver), false
	}
	for ; len(w.redeliver) > 0; w.redeliver = w.redeliver[1:] {
		if number = w.redeliver[0]; number >= w.first && w.at(number).state == ready {
			return number, true, true
		}
	}
	for ; w.unexamined < w.first+uint64(len(w.items)); w.unexamined++ {
		if w.at(w.unexamined).state == ready {
			return w.unexamined, false, true
		}
	}
	return 0, false, false
}

// releaseQueued hands as many of a consumer's queued messages back to Next as the consumer has room for. In KeyShared mode, messages with
// the same key go to one consumer, the key's owner, and wait in its queue while it is full.
func (w *window) releaseQueued(c *consumer) {
	n := min(len(c.queue), max(0, c.limit-c.inFlight))
	w.requeue(c.queue[:n]...)
	c.queue = c.queue[n:]
}

// requeue queues messages for Next to examine again, ahead of those that it has not examined yet.
func (w *window) requeue(numbers ...uint64) {
	for _, number := range numbers {
		w.unsorted = w.unsorted || len(w.redeliver) > 0 && w.redeliver[len(w.redeliver)-1] >= number
		w.redeliver = append(w.redeliver, number)
	}
}

// detachIdleKey takes the queued messages of a key from its owner and hands them back to Next, unless the owner has a message of the
// key in flight. It reports whether it did.
func (w *window) detachIdleKey(o *keyOwner, key uint64) bool {
	var queued []uint64
	for _, number := range o.consumer.queue {
		if w.at(number).key == key {
			queued = append(queued, number)
		}
	}
	if len(queued) < o.messages {
		return false
	}
	o.consumer.queue = slices.DeleteFunc(o.consumer.queue, func(number uint64) bool { return w.at(number).key == key })
	for _, number := range queued {
		w.at(number).consumer = nil
	}
	w.requeue(queued...)
	return true
}

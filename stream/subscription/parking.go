package subscription

import "time"

// A subscription keeps its unacknowledged messages in a bounded in-memory window. Messages that are delayed or await a retry could fill it
// and stall delivery. So they are parked: package parking stores them, and recalls them into the window under new IDs when they are due. This
// file is the part of the subscription's state machine (Machine) that selects the messages to park.
//
// If the subscription preserves order by key, a message that awaits a retry blocks the later ones of its key, and they are parked with it.

// FirstRecalled is the lowest ID.Number of a recalled message. Other messages have the number of their batch in the stream, which is lower.
const FirstRecalled = 1 << 63

// Recalled reports whether a message has returned from parking. The subscription's stored progress (Position) does not mention such a
// message, because package parking keeps it stored until it is done.
func (a ID) Recalled() bool { return a.Number >= FirstRecalled }

// Parking says whether a message leaves the window, and what it then waits for.
type Parking uint8

// The kinds of parking.
const (
	NotParked   Parking = iota
	ParkedAlone         // until it is due
	ParkedByKey         // until it is due, and behind the other messages of its key that are parked in this way
)

// Unfinished is a message whose state package parking has to store: it is about to be parked, or it was recalled from parking.
type Unfinished struct {
	ID       ID
	Key      uint64
	Failed   uint16        // the number of failed deliveries
	Wait     time.Duration // until it may be delivered
	Parking  Parking
	FailedBy uint64 // the consumer of its last delivery, which may still acknowledge it; 0 for none
}

// MayPark reports whether Park may select further messages although the position is unchanged.
func (m *Machine) MayPark() bool { return m.Parks && m.mayPark }

// InTransit reports whether a message is selected for parking, or is recalled and not delivered yet.
func (w *window) InTransit(id ID) bool {
	number, ok := w.find(id)
	if !ok {
		return false
	}
	it := w.at(number)
	return it.state == parking || id.Recalled() && !it.delivered && it.state != done
}

// Unpark prepares a late acknowledgement of a message for which InTransit holds. It reports false unless the last delivery went
// to this consumer. The caller must have no commit in flight, and calls Done next.
func (w *window) Unpark(id ID, consumer uint64) bool {
	number, _ := w.find(id)
	if !w.InTransit(id) || w.at(number).failedBy != consumer {
		return false
	}
	it := w.at(number)
	if it.delivered = true; it.state == parking {
		it.state = delayed
	}
	return true
}

// Park selects the messages that leave the window. It returns them, those that were selected before, and the recalled messages that are
// not done, in order. A selected message is never delivered from the window again. The caller passes those whose parked copies it commits to
// Position, and after the commit to Done.
func (m *Machine) Park() (out []Unfinished) {
	m.mayPark = !m.Parks // the messages that stay now are selected once parking is possible
	used := m.occupancy(m.now, m.blocked)
	keys := m.keysToPark(used)
	for i := range m.items {
		it := &m.items[i]
		switch {
		case it.countsAsDone():
			continue
		case it.state == parking:
		case m.shouldPark(it, used) && (it.failedAttempts == 0 || m.blocked[it.key] == nil):
			it.park(ParkedAlone)
		case keys[it.key]:
			m.unbind(m.first + uint64(i)) // detaches the message from the consumer of its key
			it.park(ParkedByKey)
		}
		if it.failedBy != 0 && m.consumer(it.failedBy) == nil {
			it.failedBy = 0
		}
		if it.state == parking || it.id.Recalled() {
			out = append(out, Unfinished{ID: it.id, Key: it.key, Failed: it.failedAttempts, Wait: it.remainingDelay(m.now), Parking: it.parking, FailedBy: it.failedBy})
		}
	}
	for key, parked := range keys {
		if parked {
			delete(m.blocked, key)
		}
	}
	return out
}

// keysToPark selects the keys whose first message awaits a retry. A key stays in the window while a consumer has one of its
// messages, because that message may fail or be released, and would then have to be parked between the others.
func (m *Machine) keysToPark(used occupancy) map[uint64]bool {
	if len(m.blocked) == 0 {
		return nil
	}
	keys := map[uint64]bool{}
	for i := range m.items {
		it := &m.items[i]
		if m.blocked[it.key] == nil || it.state == done || it.state == parking || it.state == delayed && it.failedAttempts == 0 {
			continue
		}
		if parks, seen := keys[it.key]; !seen {
			keys[it.key] = m.shouldPark(it, used)
		} else if parks {
			keys[it.key] = it.state == ready || it.state == delayed || it.state == failedUnstored
		}
	}
	return keys
}

// occupancy counts the messages that stay in the window because of timeouts. Those that are only read ahead do not count.
type occupancy struct {
	timedOut int
	held     int // behind a message of their key that awaits a retry
}

func (w *window) occupancy(now time.Duration, blocked blockedKeys) (used occupancy) {
	for i := range w.items {
		switch it := &w.items[i]; {
		case it.timedOut && it.remainingDelay(now) > 0:
			used.timedOut++
		case it.state == ready && blocked[it.key] != nil:
			used.held++
		}
	}
	return used
}

// shouldPark reports whether a message waits for a time and can do so outside the window. After a timeout it stays while there is room,
// because a slow consumer may still acknowledge it.
func (m *Machine) shouldPark(it *item, used occupancy) bool {
	if !m.Parks || it.remainingDelay(m.now) == 0 || m.Attempts > 0 && it.failedAttempts >= m.Attempts {
		return false
	}
	waiting := used.timedOut
	if it.failedAttempts > 1 { // any backlog of a key fills the window, so the first timeout is exempt
		waiting += used.held
	}
	return !it.timedOut || waiting > m.Window/2 || m.consumer(it.lastConsumer) == nil
}

// remainingDelay returns the time until the message may be delivered.
func (it *item) remainingDelay(now time.Duration) time.Duration {
	if it.state != delayed && it.state != failedUnstored && it.state != parking {
		return 0
	}
	return max(0, it.deadline-now)
}

func (it *item) park(how Parking) {
	if it.state == ready {
		it.deadline = 0 // it may be the timeout of an earlier delivery
	}
	if it.delivered {
		it.failedBy = it.lastConsumer
	}
	it.state, it.parking, it.delivered, it.lastConsumer = parking, how, false, 0
}

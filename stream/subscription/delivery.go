package subscription

import (
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/internal/backoff"
)

// A Machine hands the messages of one subscription to its consumers, and tracks their acknowledgements. The modes are those of Apache
// Pulsar: Exclusive and Failover deliver to one consumer, Shared to each in turn, and KeyShared to the one that owns the message's key.
//
// The messages in memory are the window, m.items, numbered from m.first. A message normally goes from ready to sent to done. After a failure
// it waits until the attempt is stored, and is then retried or dead-lettered. A message that must wait may be parked: moved from the window
// to disk, and recalled when it is due.

// Join adds a consumer that takes up to limit messages at once.
func (m *Machine) Join(consumerID uint64, limit int) error {
	if m.Mode == Exclusive && len(m.consumers) > 0 {
		return ErrExclusiveInUse
	}
	m.consumers = append(m.consumers, &consumer{number: consumerID, limit: limit})
	return nil
}

// SetLimit changes how many messages a consumer takes at once. A limit of 0 stops further deliveries; with KeyShared the consumer
// then owns a key only while it has a message of that key in flight.
func (m *Machine) SetLimit(consumerID uint64, limit int) {
	c := m.consumer(consumerID)
	if c == nil {
		return
	}
	if c.limit = limit; limit > 0 || m.Mode != KeyShared {
		m.releaseQueued(c)
		return
	}
	c.queue = nil // Next queues a message again if the consumer still owns its key
	for i := range m.items {
		if it := &m.items[i]; it.consumer == c && it.state == ready {
			m.detachFromConsumer(it)
			m.requeue(m.first + uint64(i))
		}
	}
}

// Renew restarts the timeout for the messages that a consumer has.
func (m *Machine) Renew(consumerID uint64) {
	c := m.consumer(consumerID)
	for i := range m.items {
		if it := &m.items[i]; c != nil && it.consumer == c {
			it.deadline = m.now + m.Timeout
		}
	}
}

// InFlight returns how many messages a consumer was sent and has not acknowledged.
func (m *Machine) InFlight(consumerID uint64) int {
	if c := m.consumer(consumerID); c != nil {
		return c.inFlight
	}
	return 0
}

// Release returns a message that its consumer has not begun to handle. That does not count as a failed attempt.
func (m *Machine) Release(id ID) {
	if number, ok := m.find(id); ok && m.at(number).state == sent {
		it := m.at(number)
		m.detachFromConsumer(it)
		it.state, it.lastConsumer = ready, 0
		m.requeue(number)
	}
}

func (m *Machine) consumer(consumerID uint64) *consumer {
	for _, c := range m.consumers {
		if c.number == consumerID {
			return c
		}
	}
	return nil
}

// Leave removes a consumer, whose messages go to other consumers. After a clean exit they go at once. If the consumer crashed,
// each counts a failed attempt, since one of them may have been the cause.
func (m *Machine) Leave(consumerID uint64, crashed bool) {
	c := m.consumer(consumerID)
	if c == nil {
		return
	}
	m.consumers = slices.DeleteFunc(m.consumers, func(other *consumer) bool { return other == c })
	c.queue = nil // the queued messages are also in the window, where the loop below finds them
	for i := range m.items {
		it, number := &m.items[i], m.first+uint64(i)
		switch {
		case it.consumer != c:
			m.mayPark = m.mayPark || it.state == delayed
		case it.state == committing: // a transaction that acknowledges it is in flight
			m.detachFromConsumer(it)
		case it.state == sent && crashed:
			m.fail(number, 0)
		default:
			m.detachFromConsumer(it)
			it.state = ready
			m.requeue(number)
		}
	}
}

// Next returns the next delivery, or false if nothing can be delivered at the moment. Messages for the dead-letter stream come
// first, then requeued ones, then new ones.
func (m *Machine) Next() (d Delivery, ok bool) {
	for len(m.dead) > 0 {
		number := m.dead[0]
		m.dead = m.dead[1:]
		if number >= m.first && m.at(number).state == deadLettering {
			it := m.at(number)
			return Delivery{ID: it.id, Failed: it.failedAttempts, Dead: true}, true
		}
	}
	for {
		number, requeued, ok := m.nextCandidate()
		if !ok {
			return Delivery{}, false
		}
		it := m.at(number)
		var c *consumer
		held := m.blocked.hold(it.key, number) // to keep a key's order, a message waits while an earlier one awaits a retry
		if !held {
			if c = m.chooseConsumer(it); c == nil {
				return Delivery{}, false
			}
		}
		if requeued {
			m.redeliver = m.redeliver[1:]
		} else {
			m.unexamined++
		}
		if held {
			m.unbind(number)
			continue
		}
		if c.inFlight >= c.limit { // with KeyShared, the message must wait for this consumer
			at, _ := slices.BinarySearch(c.queue, number)
			c.queue = slices.Insert(c.queue, at, number)
			continue
		}
		it.state, it.consumer, it.delivered, it.lastConsumer = sent, c, true, c.number
		it.timedOut = false
		c.inFlight++
		if m.Timeout > 0 {
			it.deadline = m.now + m.Timeout
			m.nextDeadline = min(m.nextDeadline, it.deadline)
		}
		return Delivery{Consumer: c.number, ID: it.id, Failed: it.failedAttempts}, true
	}
}

// chooseConsumer returns the consumer that should receive a message, or nil if none can at the moment.
func (m *Machine) chooseConsumer(it *item) *consumer {
	switch {
	case len(m.consumers) == 0:
		return nil
	case m.Mode == KeyShared && it.key != 0:
		return m.bindToKeyOwner(it)
	case m.Mode == Shared || m.Mode == KeyShared:
		for range m.consumers {
			m.roundRobin = (m.roundRobin + 1) % len(m.consumers)
			if c := m.consumers[m.roundRobin]; c.inFlight < c.limit {
				return c
			}
		}
		return nil
	}
	if c := m.consumers[0]; c.inFlight < c.limit {
		return c
	}
	return nil
}

// bindToKeyOwner binds a message to the consumer that owns its key. A key without an owner is assigned by rendezvous hashing, so
// that most keys stay with their consumer when others come and go. It returns nil for such a key if every consumer has the limit 0.
func (m *Machine) bindToKeyOwner(it *item) *consumer {
	if it.consumer != nil {
		return it.consumer
	}
	o := m.keyOwners[it.key]
	if o == nil {
		o = &keyOwner{}
		highest := uint64(0)
		for _, c := range m.consumers {
			if h := mix(it.key ^ mix(c.number)); c.limit > 0 && (o.consumer == nil || h > highest) {
				o.consumer, highest = c, h
			}
		}
		if o.consumer == nil {
			return nil
		}
		m.keyOwners[it.key] = o
	}
	o.messages++
	it.consumer = o.consumer
	return o.consumer
}

// mix is the finalizer of splitmix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// unbind detaches a waiting message from the consumer of its key. The next message in the consumer's queue takes its place.
func (m *Machine) unbind(number uint64) {
	it := m.at(number)
	c := it.consumer
	if c == nil || it.state != ready {
		return
	}
	if at, found := slices.BinarySearch(c.queue, number); found {
		c.queue = slices.Delete(c.queue, at, at+1)
	}
	m.detachFromConsumer(it)
	m.releaseQueued(c)
}

// detachFromConsumer takes a message from its consumer, and updates the consumer's count and the ownership of the message's key.
func (m *Machine) detachFromConsumer(it *item) {
	c := it.consumer
	if c == nil {
		return
	}
	it.consumer = nil
	if o := m.keyOwners[it.key]; o != nil && m.Mode == KeyShared {
		if o.messages--; o.messages == 0 {
			delete(m.keyOwners, it.key)
		}
	}
	if it.state == sent || it.state == committing {
		m.mayPark = m.mayPark || m.blocked[it.key] != nil
		c.inFlight--
		m.releaseQueued(c)
		// A consumer that takes no more messages gives up a key once it has no message of that key in flight.
		if o := m.keyOwners[it.key]; o != nil && c.limit == 0 && m.detachIdleKey(o, it.key) {
			delete(m.keyOwners, it.key)
		}
	}
}

// Done acknowledges one message. It is idempotent.
func (m *Machine) Done(id ID) error {
	number, ok := m.find(id)
	switch {
	case !ok && !id.Recalled() && m.lastOffered.Less(id): // the message has not been read from the stream yet
		return ErrUndelivered
	case !ok:
		return nil
	}
	it := m.at(number)
	if !it.delivered && it.state != deadLettering && it.state != parking {
		return ErrUndelivered
	}
	m.markDone(it)
	m.trim()
	return nil
}

// DoneUpTo is a cumulative acknowledgement: of a message and of those that precede it both in the stream and in the window. It leaves out
// the undelivered ones, and failed ones that are to be parked.
func (m *Machine) DoneUpTo(id ID) error {
	if !m.Mode.Cumulative() {
		return ErrCumulative
	}
	number, ok := m.find(id)
	if !ok && m.lastOffered.Less(id) || ok && !m.at(number).delivered {
		return ErrUndelivered
	}
	items, offset := m.items, id
	if ok {
		items, offset = m.items[:number-m.first+1], m.at(number).offset
		if offset == (ID{}) && m.at(number).failedAttempts > 0 { // any of the others may have followed its first delivery
			return m.Done(id)
		}
	}
	for i := range items {
		it := &items[i]
		toBeParked := m.Parks && !it.timedOut && it.failedAttempts > 0 && it.state != sent
		unordered := !ok && it.id.Recalled() // it may have been delivered after the message
		if it.id == id || it.delivered && !toBeParked && !unordered && !offset.Less(it.offset) {
			m.markDone(it)
		}
	}
	m.trim()
	return nil
}

func (m *Machine) markDone(it *item) {
	if it.state != done {
		if m.Mode == KeyShared {
			number, _ := m.find(it.id)
			m.unbind(number)
			m.requeue(m.blocked.unblock(it.key, number)...)
		}
		m.detachFromConsumer(it)
		if it.state != parking { // the stored position has passed a parked message
			m.changes++
		}
		it.state, it.delivered = done, it.delivered || it.failedBy != 0 // failedBy is its last consumer before it was parked
		m.doneCount++
	}
}

// Fail is a negative acknowledgement: the message is delivered again, after this delay at least. Fail also accepts a message
// that is being dead-lettered, even one that was loaded with its attempts used up and has reached no consumer since. Next
// returns it for dead-lettering again once the failure is stored.
func (m *Machine) Fail(id ID, delay time.Duration) error {
	number, ok := m.find(id)
	if !ok && m.lastOffered.Less(id) || ok && !m.at(number).delivered && m.at(number).state != deadLettering {
		return ErrUndelivered
	}
	if ok && (m.at(number).state == sent || m.at(number).state == deadLettering) {
		m.fail(number, delay)
	}
	return nil
}

func (m *Machine) fail(number uint64, delay time.Duration) {
	it := m.at(number)
	m.detachFromConsumer(it)
	if it.failedAttempts < 1<<16-1 {
		it.failedAttempts++
	}
	m.changes++
	it.state, it.change = failedUnstored, m.changes // the retry waits until the failed attempt is stored
	it.deadline = m.now + max(delay, backoff.Policy{Min: m.Backoff, Max: m.MaxBackoff}.Delay(int(it.failedAttempts)))
	m.unstoredFailures = append(m.unstoredFailures, number)
	m.blocked.block(it.key, number) // holds back the later messages of its key
}

// scheduleRetry schedules the retry or the dead-lettering of a message whose failed attempt is now stored.
func (m *Machine) scheduleRetry(number uint64, it *item) {
	switch {
	case m.Attempts > 0 && it.failedAttempts >= m.Attempts:
		it.state = deadLettering
		m.dead = append(m.dead, number)
	case it.deadline > m.now:
		it.state = delayed
		m.nextDeadline = min(m.nextDeadline, it.deadline)
	default:
		it.state = ready
		m.requeue(m.blocked.unblock(it.key, number)...)
		m.requeue(number)
	}
}

// Demand returns how many more messages the consumers have room for, or 0 while the window has messages for Next to examine.
func (m *Machine) Demand() (room int) {
	if _, _, ok := m.nextCandidate(); ok {
		return 0
	}
	for _, c := range m.consumers {
		if room += max(0, c.limit-c.inFlight); m.Mode == Failover {
			break
		}
	}
	return room
}

package subscription

import (
	"slices"
	"time"
)

// Join adds a consumer that takes so many messages at once.
func (m *Machine) Join(number uint64, most int) error {
	if m.Mode == Exclusive && len(m.consumers) > 0 {
		return ErrTaken
	}
	m.consumers = append(m.consumers, &consumer{number: number, most: most})
	return nil
}

// Allow changes how many messages a consumer takes at once. One that pulls is allowed what it has and what it asks for.
func (m *Machine) Allow(number uint64, most int) {
	if c := m.consumer(number); c != nil {
		c.most = most
		m.unqueue(c)
	}
}

// Renew begins the timeout anew for the messages that a consumer has.
func (m *Machine) Renew(number uint64) {
	c := m.consumer(number)
	for i := range m.items {
		if it := &m.items[i]; c != nil && it.consumer == c {
			it.until = m.now + m.Timeout
		}
	}
}

// Has says how many messages a consumer was sent and has not acknowledged.
func (m *Machine) Has(number uint64) int {
	if c := m.consumer(number); c != nil {
		return c.has
	}
	return 0
}

// Holder gives the consumer to which a message was delivered last, 0 for none. It is not open if the message is done, or was
// never offered.
func (m *Machine) Holder(id ID) (consumer uint64, open bool) {
	number, ok := m.find(id)
	if !ok || m.at(number).state == done {
		return 0, false
	}
	return m.at(number).last, true
}

// Holds tells whether a consumer has a message.
func (m *Machine) Holds(consumer uint64, id ID) bool {
	number, ok := m.find(id)
	return ok && m.at(number).state == sent && m.at(number).last == consumer
}

// Release takes a message back that its consumer has not begun to handle. That is no failed attempt.
func (m *Machine) Release(id ID) {
	if number, ok := m.find(id); ok && m.at(number).state == sent {
		it := m.at(number)
		m.release(it)
		it.state, it.last = waiting, 0
		m.repeat(number)
	}
}

func (m *Machine) consumer(number uint64) *consumer {
	for _, c := range m.consumers {
		if c.number == number {
			return c
		}
	}
	return nil
}

// Leave removes a consumer. Its messages go to others: at once when it left in order, and as failed attempts when it vanished,
// since one of them may have been the reason.
func (m *Machine) Leave(number uint64, vanished bool) {
	c := m.consumer(number)
	if c == nil {
		return
	}
	m.consumers = slices.DeleteFunc(m.consumers, func(one *consumer) bool { return one == c })
	c.queue = nil // they are in the window as well
	for i := range m.items {
		it, number := &m.items[i], m.first+uint64(i)
		switch {
		case it.consumer != c:
		case it.state == settling:
			m.release(it)
		case it.state == sent && vanished:
			m.fail(number, 0)
		default:
			m.release(it)
			it.state = waiting
			m.repeat(number)
		}
	}
}

// Next gives the next delivery, until there is none for now.
func (m *Machine) Next() (d Delivery, ok bool) {
	for len(m.dead) > 0 {
		number := m.dead[0]
		m.dead = m.dead[1:]
		if number >= m.first && m.at(number).state == dying {
			it := m.at(number)
			return Delivery{ID: it.id, Failed: it.failed, Dead: true}, true
		}
	}
	for {
		number, repeated, ok := m.candidate()
		if !ok {
			return Delivery{}, false
		}
		it := m.at(number)
		var c *consumer
		parked := m.blocked.park(it.key, number)
		if !parked {
			if c = m.choose(it); c == nil {
				return Delivery{}, false
			}
		}
		if repeated {
			m.again = m.again[1:]
		} else {
			m.fresh++
		}
		if parked {
			m.unbind(number)
			continue
		}
		if c.has >= c.most { // KeyShared: no other consumer may have it
			at, _ := slices.BinarySearch(c.queue, number)
			c.queue = slices.Insert(c.queue, at, number)
			continue
		}
		it.state, it.consumer, it.was, it.last = sent, c, true, c.number
		c.has++
		if m.Timeout > 0 {
			it.until = m.now + m.Timeout
			m.wake = min(m.wake, it.until)
		}
		return Delivery{Consumer: c.number, ID: it.id, Failed: it.failed}, true
	}
}

// candidate finds the first message that can be delivered.
func (m *Machine) candidate() (number uint64, repeated, ok bool) {
	if m.mixed {
		slices.Sort(m.again)
		m.again, m.mixed = slices.Compact(m.again), false
	}
	for ; len(m.again) > 0; m.again = m.again[1:] {
		if number = m.again[0]; number >= m.first && m.at(number).state == waiting {
			return number, true, true
		}
	}
	for ; m.fresh < m.first+uint64(len(m.items)); m.fresh++ {
		if m.at(m.fresh).state == waiting {
			return m.fresh, false, true
		}
	}
	return 0, false, false
}

// choose finds the consumer of a message; nil if there is none now.
func (m *Machine) choose(it *item) *consumer {
	switch {
	case len(m.consumers) == 0:
		return nil
	case m.Mode == KeyShared && it.key != 0:
		return m.ownerOf(it)
	case m.Mode == Shared || m.Mode == KeyShared:
		for range m.consumers {
			m.turn = (m.turn + 1) % len(m.consumers)
			if c := m.consumers[m.turn]; c.has < c.most {
				return c
			}
		}
		return nil
	}
	if c := m.consumers[0]; c.has < c.most {
		return c
	}
	return nil
}

// ownerOf binds a message to the consumer that has its key. A key that nobody has goes to the consumer with the highest hash of
// both, so that most keys stay with their consumer when others come and go.
func (m *Machine) ownerOf(it *item) *consumer {
	if it.consumer != nil {
		return it.consumer
	}
	o := m.owners[it.key]
	if o == nil {
		o = &owner{}
		highest := uint64(0)
		for _, c := range m.consumers {
			if h := mix(it.key ^ mix(c.number)); o.consumer == nil || h > highest {
				o.consumer, highest = c, h
			}
		}
		m.owners[it.key] = o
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

// unqueue lets Next look at messages again for which a consumer has room now.
func (m *Machine) unqueue(c *consumer) {
	n := min(len(c.queue), max(0, c.most-c.has))
	m.repeat(c.queue[:n]...)
	c.queue = c.queue[n:]
}

// repeat puts messages before those that Next has not looked at.
func (m *Machine) repeat(numbers ...uint64) {
	for _, number := range numbers {
		m.mixed = m.mixed || len(m.again) > 0 && m.again[len(m.again)-1] >= number
		m.again = append(m.again, number)
	}
}

// unbind takes a waiting message from the consumer of its key. The next message in the consumer's queue gets its place.
func (m *Machine) unbind(number uint64) {
	it := m.at(number)
	c := it.consumer
	if c == nil || it.state != waiting {
		return
	}
	if at, found := slices.BinarySearch(c.queue, number); found {
		c.queue = slices.Delete(c.queue, at, at+1)
	}
	m.release(it)
	m.unqueue(c)
}

// release takes a message from its consumer.
func (m *Machine) release(it *item) {
	c := it.consumer
	if c == nil {
		return
	}
	it.consumer = nil
	if o := m.owners[it.key]; o != nil && m.Mode == KeyShared {
		if o.messages--; o.messages == 0 {
			delete(m.owners, it.key)
		}
	}
	if it.state == sent || it.state == settling {
		c.has--
		m.unqueue(c)
	}
}

// Done acknowledges one message. To repeat it does no harm.
func (m *Machine) Done(id ID) error {
	number, ok := m.find(id)
	switch {
	case !ok && m.passed.Less(id):
		return ErrUndelivered
	case !ok:
		return nil
	}
	it := m.at(number)
	if !it.was && it.state != dying {
		return ErrUndelivered
	}
	m.finish(it)
	m.clean()
	return nil
}

// DoneUpTo acknowledges a message and all that were delivered before it.
func (m *Machine) DoneUpTo(id ID) error {
	if m.Mode != Exclusive && m.Mode != Failover {
		return ErrCumulative
	}
	if number, ok := m.find(id); m.passed.Less(id) || ok && !m.at(number).was {
		return ErrUndelivered
	}
	for i := range m.items {
		it := &m.items[i]
		if id.Less(it.id) {
			break
		}
		if it.was {
			m.finish(it)
		}
	}
	m.clean()
	return nil
}

func (m *Machine) finish(it *item) {
	if it.state != done {
		if m.Mode == KeyShared {
			number, _ := m.find(it.id)
			m.unbind(number)
			m.repeat(m.blocked.unblock(it.key, number)...)
		}
		m.release(it)
		it.state = done
		m.changes++
	}
}

// Fail is a negative acknowledgement: the message is delivered again, after this delay at least.
func (m *Machine) Fail(id ID, delay time.Duration) error {
	number, ok := m.find(id)
	if !ok && m.passed.Less(id) || ok && !m.at(number).was {
		return ErrUndelivered
	}
	if ok && (m.at(number).state == sent || m.at(number).state == dying) {
		m.fail(number, delay)
	}
	return nil
}

func (m *Machine) fail(number uint64, delay time.Duration) {
	it := m.at(number)
	m.release(it)
	if it.failed < 1<<16-1 {
		it.failed++
	}
	m.changes++
	it.state, it.change = counted, m.changes
	it.until = m.now + max(delay, m.backoff(it.failed))
	m.unstored = append(m.unstored, number)
	m.blocked.block(it.key, number)
}

// resume goes on with a message whose failed attempt is stored.
func (m *Machine) resume(number uint64, it *item) {
	switch {
	case m.Attempts > 0 && it.failed >= m.Attempts:
		it.state = dying
		m.dead = append(m.dead, number)
	case it.until > m.now:
		it.state = delayed
		m.wake = min(m.wake, it.until)
	default:
		it.state = waiting
		m.repeat(m.blocked.unblock(it.key, number)...)
		m.repeat(number)
	}
}

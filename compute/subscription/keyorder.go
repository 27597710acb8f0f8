package subscription

import "slices"

// keyRetries keeps the order of one key of a KeyShared subscription while messages of it await a retry.
type keyRetries struct {
	awaiting []uint64 // failed messages that cannot be delivered yet, in order
	parked   []uint64 // later messages, which Next has set aside
}

// blockKey notes that a message awaits a retry.
func (m *Machine) blockKey(key, number uint64) {
	if m.Mode != KeyShared || key == 0 {
		return
	}
	k := m.blocked[key]
	if k == nil {
		k = &keyRetries{}
		m.blocked[key] = k
	}
	if at, found := slices.BinarySearch(k.awaiting, number); !found {
		k.awaiting = slices.Insert(k.awaiting, at, number)
	}
}

// unblockKey notes that a message is done or can be delivered. If it was the first of its key that awaited a retry, Next sees the
// parked messages again, and parks those that are behind another retry.
func (m *Machine) unblockKey(key, number uint64) {
	k := m.blocked[key]
	if k == nil {
		return
	}
	at, found := slices.BinarySearch(k.awaiting, number)
	if !found {
		return
	}
	if k.awaiting = slices.Delete(k.awaiting, at, at+1); len(k.awaiting) == 0 {
		delete(m.blocked, key)
	}
	if at == 0 {
		for _, parked := range k.parked {
			m.repeat(parked)
		}
		k.parked = nil
	}
}

// behindRetry reports whether an earlier message of the same key awaits a retry.
func (m *Machine) behindRetry(number uint64) bool {
	k := m.blocked[m.at(number).key]
	return k != nil && k.awaiting[0] < number
}

// park sets aside a message that is behind a retry.
func (m *Machine) park(number uint64) {
	m.unbind(number)
	k := m.blocked[m.at(number).key]
	k.parked = append(k.parked, number)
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

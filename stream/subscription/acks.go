package subscription

import "slices"

// HasExhausted reports whether any message has used up its attempts and is still waiting to be dead-lettered.
func (m *Machine) HasExhausted() bool {
	return slices.ContainsFunc(m.items, func(it item) bool {
		return it.state == deadLettering || it.state == failedUnstored && m.Attempts > 0 && it.failedAttempts >= m.Attempts
	})
}

// PrepareAck begins to acknowledge a message in a transaction, and reports whether the consumer holds it. Until FinishAck
// the message goes to no other consumer and Position counts it as done, so only that transaction may store the position.
func (m *Machine) PrepareAck(consumer uint64, id ID) bool {
	if !m.Holds(consumer, id) {
		return false
	}
	number, _ := m.find(id)
	m.at(number).state = committing
	return true
}

// FinishAck records the outcome of the transaction. If it was not committed, the message returns to its consumer, or goes
// to another one if that consumer has left.
func (m *Machine) FinishAck(id ID, committed bool) {
	number, ok := m.find(id)
	if !ok || m.at(number).state != committing {
		return // acknowledged in another way during the transaction
	}
	it := m.at(number)
	switch {
	case committed:
		m.markDone(it)
		m.trim()
	case it.consumer != nil:
		it.state = sent
		if m.Timeout > 0 {
			m.nextDeadline = min(m.nextDeadline, it.deadline)
		}
	default:
		it.state = ready
		m.requeue(number)
	}
}

package sequencer

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// Seal ends the open group: it adds the order record, the counts and the head, and hands over the batch.
// ceiling, when not zero, becomes the clock's durable ceiling with this group. It returns nil when the group
// holds nothing, unless renew asks for the ceiling alone.
func (m *Machine) Seal(wallMs int64, ceiling clock.Time, renew bool) *Group {
	if m.batch == nil {
		return nil
	}
	if m.batch.Count() == 0 && len(m.record.Transactions) == 0 && !m.fresh && (!renew || ceiling == 0) {
		m.batch = nil
		return nil
	}
	// A group in flight may have promised a higher ceiling than the clock knows of: the disk must never go back on it.
	m.promised = max(m.promised, ceiling, m.clock.Ceiling())
	g := &Group{Batch: m.batch, Number: m.number, Ceiling: m.promised}
	if len(m.record.Transactions) > 0 {
		m.order++
		m.record.Order, m.record.LogBytes, m.record.At = m.order, m.logBytes, wallMs
		m.buf = changelog.AppendRecord(m.buf[:0], &m.record)
		m.batch.Set(m.keys.OrderRecord(m.order), m.buf)
	}
	g.Record = m.record
	m.record = changelog.Record{}
	if len(m.changed) > 0 {
		g.Counts = make(map[uint32]int64, len(m.changed))
	}
	for collection := range m.changed {
		g.Counts[collection] = m.counts[collection]
		m.batch.Set(m.keys.Count(collection), layout.Long(nil, uint64(m.counts[collection])))
		delete(m.changed, collection)
	}
	if m.fresh || m.sealed.vector == nil {
		m.sealed.vector, m.sealed.heads = m.vector.Clone(), slices.Clone(m.heads)
	}
	g.Vector, g.End, g.Heads = m.sealed.vector, m.Head(m.self).End, m.sealed.heads
	m.storeHead(g.Ceiling)
	m.batch, m.fresh, m.openHead = nil, false, nil
	m.recent.turn(m.number)
	m.folds.seal()
	return g
}

// Record adds a transaction to the open group's order record that has no entry (an expiry round).
func (m *Machine) Record(changes []changelog.Change) {
	m.record.Transactions = append(m.record.Transactions, changelog.Transaction{Changes: m.withoutShadowed(changes)})
}

// Recorded returns the transactions of the open group's order record. The caller must not change them.
func (m *Machine) Recorded() []changelog.Transaction { return m.record.Transactions }

// withoutShadowed returns the changes that belong in the changelog. It leaves its argument unchanged.
func (m *Machine) withoutShadowed(changes []changelog.Change) []changelog.Change {
	if m.shadowed == nil {
		return changes
	}
	for i := range changes {
		if (i == 0 || changes[i].Collection != changes[i-1].Collection) && m.shadowed(changes[i].Name, changes[i].Collection) {
			return slices.DeleteFunc(slices.Clone(changes), func(ch changelog.Change) bool { return m.shadowed(ch.Name, ch.Collection) })
		}
	}
	return changes
}

// Become gives this location its origin, before it commits.
func (m *Machine) Become(self clock.Origin) { m.self = self }

// LogBytes is how many bytes of log records were written since the store began.
func (m *Machine) LogBytes() uint64 { return m.logBytes }

// OpenBytes is the size of the open group's batch.
func (m *Machine) OpenBytes() int { return m.batch.Len() }

// Set adds a record to the open group.
func (m *Machine) Set(key, value []byte) {
	m.batch.Set(key, value)
	m.folds.note(key)
}

// Delete adds a deletion to the open group.
func (m *Machine) Delete(key []byte) { m.batch.Delete(key) }

// DeleteRange adds a range deletion to the open group.
func (m *Machine) DeleteRange(lower, upper []byte) {
	m.batch.DeleteRange(lower, upper)
	m.deletions.addRange(lower, upper)
}

// Newest is the newest stamp sequenced in the open group, zero when there is none.
func (m *Machine) Newest() clock.Stamp {
	if n := len(m.record.Transactions); n > 0 {
		return m.record.Transactions[n-1].Stamp
	}
	return clock.Stamp{}
}

// Amend adds changes to the transaction sequenced last.
func (m *Machine) Amend(changes []changelog.Change) {
	n := len(m.record.Transactions)
	if n == 0 {
		return
	}
	last := &m.record.Transactions[n-1]
	for _, ch := range m.withoutShadowed(changes) {
		if ch.Stamp.IsZero() {
			ch.Stamp = last.Stamp
		}
		last.Changes = append(last.Changes, ch)
	}
}

// SetCount puts a collection's count where it must be, after a truncation or a drop.
func (m *Machine) SetCount(collection uint32, n int64) {
	m.counts[collection] = n
	m.changed[collection] = true
}

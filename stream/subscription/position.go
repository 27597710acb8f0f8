package subscription

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
)

// ID is the position of a message in its stream at this location.
type ID struct {
	Number uint64 // the number of its batch (transaction), in the order of arrival
	Index  uint32 // its index in that batch
}

// Before returns the ID that directly precedes the batch with a number.
func Before(number uint64) ID {
	if number == 0 {
		return ID{}
	}
	return ID{Number: number - 1, Index: math.MaxUint32}
}

// Less reports whether a message comes before another.
func (a ID) Less(b ID) bool { return a.compare(b) < 0 }

func (a ID) compare(b ID) int {
	switch {
	case a == b:
		return 0
	case a.Number < b.Number || a.Number == b.Number && a.Index < b.Index:
		return -1
	}
	return 1
}

func sortIDs(list []ID) { slices.SortFunc(list, ID.compare) }

// Position is the durable progress of a subscription. Consumers acknowledge out of order, so it is a high-water mark with
// exceptions: after acknowledgements of 1, 2 and 5, Upto is 5 and Left has 3 and 4. Every other message up to Upto is done
// (acknowledged or dead-lettered) or parked (stored separately for a later delivery).
type Position struct {
	Upto ID
	Left []Unacked // in order
}

// Unacked is a message at or before Position.Upto that is not done.
type Unacked struct {
	ID     ID
	Failed uint16 // the number of failed attempts
}

// Position returns the position to store, and a change counter to pass to MarkStored once it is durable. The position advances past
// the messages in parked, which the caller must store in the same commit.
func (m *Machine) Position(parked ...ID) (p Position, change uint64) {
	p.Upto = m.doneUpTo
	for id, failed := range m.pendingAttempts { // unacknowledged messages of the stored position that are not loaded yet
		p.Left = append(p.Left, Unacked{id, failed})
	}
	slices.SortFunc(p.Left, func(a, b Unacked) int { return a.ID.compare(b.ID) })
	isBeingParked := make(map[ID]bool, len(parked))
	for _, id := range parked {
		isBeingParked[id] = true
	}
	passed := func(it *item) bool { return it.countsAsDone() || it.state == parking && isBeingParked[it.id] }
	// Upto need not advance over trailing messages that have nothing to record. Recalled messages, which have returned from
	// parking, are never in a position, because package parking stores them until they are done.
	untouched := func(it *item) bool {
		return it.id.Recalled() || !passed(it) && it.failedAttempts == 0 && m.doneUpTo.Less(it.id)
	}
	last := len(m.items) - 1
	for last >= 0 && untouched(&m.items[last]) {
		last--
	}
	for i := range m.items[:last+1] {
		it := &m.items[i]
		if it.id.Recalled() {
			continue
		}
		if !passed(it) {
			p.Left = append(p.Left, Unacked{it.id, it.failedAttempts})
		}
		if p.Upto.Less(it.id) {
			p.Upto = it.id
		}
	}
	return p, m.changes
}

// countsAsDone reports whether a position that is stored at this moment counts the message as done. That includes a message
// that a transaction is acknowledging.
func (it *item) countsAsDone() bool { return it.state == done || it.state == committing }

// Change is the number of the latest change of the position.
func (m *Machine) Change() uint64 { return m.changes }

// Unstored reports whether the position has changed since the one that was stored last.
func (m *Machine) Unstored() bool { return m.changes > m.storedChange }

// MarkStored records that a position is durable, and schedules the retries of the failed attempts that it counts. A retry waits for
// this, so that a crash cannot lose the count.
func (m *Machine) MarkStored(change uint64) {
	m.storedChange = max(m.storedChange, change)
	n := 0
	for _, number := range m.unstoredFailures {
		if number >= m.first && m.at(number).state == failedUnstored {
			it := m.at(number)
			if it.change > m.storedChange {
				break
			}
			m.scheduleRetry(number, it)
		}
		n++
	}
	m.unstoredFailures = m.unstoredFailures[n:]
}

// positionVersion is the first byte of an encoded position.
const positionVersion = 1

var errPosition = errors.New("not a position of a subscription")

// Append encodes a position as a version byte followed by unsigned varints: Upto, the length of Left, and its entries.
// Each entry is the difference from the previous batch number, the index, and the failed attempts.
func (p *Position) Append(to []byte) []byte {
	to = append(to, positionVersion)
	to = binary.AppendUvarint(to, p.Upto.Number)
	to = binary.AppendUvarint(to, uint64(p.Upto.Index))
	to = binary.AppendUvarint(to, uint64(len(p.Left)))
	number := uint64(0)
	for _, l := range p.Left {
		to = binary.AppendUvarint(to, l.ID.Number-number)
		to = binary.AppendUvarint(to, uint64(l.ID.Index))
		to = binary.AppendUvarint(to, uint64(l.Failed))
		number = l.ID.Number
	}
	return to
}

// DecodePosition is the reverse of Append. It refuses what Append cannot have written.
func DecodePosition(b []byte) (p Position, err error) {
	if len(b) == 0 || b[0] != positionVersion {
		return p, errPosition
	}
	b = b[1:]
	next := func(limit uint64) uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > limit {
			err, b = errPosition, nil
			return 0
		}
		b = b[n:]
		return v
	}
	p.Upto = ID{next(1<<64 - 1), uint32(next(1<<32 - 1))}
	count := next(uint64(len(b)) / 3) // each entry takes at least three bytes
	previous := ID{}
	for i := uint64(0); i < count && err == nil; i++ {
		id := ID{previous.Number + next(1<<64-1-previous.Number), uint32(next(1<<32 - 1))}
		p.Left = append(p.Left, Unacked{id, uint16(next(1<<16 - 1))})
		if i > 0 && !previous.Less(id) || p.Upto.Less(id) {
			return Position{}, errPosition
		}
		previous = id
	}
	if err != nil || len(b) > 0 {
		return Position{}, errPosition
	}
	return p, nil
}

package stream

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// ackedAhead has the messages that were acknowledged ahead of an earlier one, in terms that a snapshot does not change. It is never
// modified once built, because copies of a Record share it.
type ackedAhead struct {
	last frontier
	left map[parking.Ref]bool // the messages within last that are not acknowledged
}

// frontier has the last message of each origin that a position has passed. The batches of one origin come in the order of their stamps.
type frontier map[clock.Origin]parking.Ref

func compareRefs(a, b parking.Ref) int {
	return cmp.Or(cmp.Compare(a.Stamp.Origin, b.Stamp.Origin), cmp.Compare(a.Stamp.Time, b.Stamp.Time), cmp.Compare(a.Index, b.Index))
}

func (f frontier) covers(m parking.Ref) bool {
	last, found := f[m.Stamp.Origin]
	return found && compareRefs(m, last) <= 0
}

func (f frontier) advance(m parking.Ref) {
	if !f.covers(m) {
		f[m.Stamp.Origin] = m
	}
}

func (a ackedAhead) covers(m parking.Ref) bool { return a.last.covers(m) && !a.left[m] }

// encode returns the length of last, and then the messages of last and left. Each is its origin, the difference from the previous time, and
// its index, as unsigned varints.
func (a ackedAhead) encode() []byte {
	if len(a.last) == 0 {
		return nil
	}
	data, previous := binary.AppendUvarint(nil, uint64(len(a.last))), clock.Time(0)
	for _, m := range slices.Concat(slices.SortedFunc(maps.Values(a.last), compareRefs), slices.SortedFunc(maps.Keys(a.left), compareRefs)) {
		data = binary.AppendUvarint(data, uint64(m.Stamp.Origin))
		data = binary.AppendUvarint(data, uint64(m.Stamp.Time-previous)) // it may wrap around
		data, previous = binary.AppendUvarint(data, uint64(m.Index)), m.Stamp.Time
	}
	return data
}

func decodeAckedAhead(data []byte) (ackedAhead, error) {
	if len(data) == 0 {
		return ackedAhead{}, nil
	}
	a, dec := ackedAhead{frontier{}, map[parking.Ref]bool{}}, codec.NewReader("acknowledgements", data)
	var m parking.Ref
	for i, origins := uint64(0), dec.Uvarint(); dec.Len() > 0 && dec.Err() == nil; i++ {
		m.Stamp.Origin = clock.Origin(dec.Uvarint32())
		m.Stamp.Time += clock.Time(dec.Uvarint())
		if m.Index = dec.Uvarint32(); i < origins {
			a.last.advance(m)
		} else {
			a.left[m] = true
		}
	}
	return a, dec.Err()
}

// passedBatches is what a cursor remembers of the batches that its position has passed, so that a commit reads only the new ones.
type passedBatches struct {
	upto     subscription.ID
	frontier frontier
	stamps   map[uint64]clock.Stamp // by number, of the batches in Position.Left
}

// advance returns the state for a later position. needed is the first batch with an unacknowledged message.
func (p passedBatches) advance(v *fabric.View, coll *fabric.Collection, to *subscription.Position, needed uint64) (passedBatches, error) {
	if to.Upto.Less(p.upto) {
		p = passedBatches{}
	}
	next, from := passedBatches{to.Upto, frontier{}, map[uint64]clock.Stamp{}}, max(needed, p.upto.Number)
	maps.Copy(next.frontier, p.frontier)
	for _, m := range to.Left {
		stamp, known := p.stamps[m.ID.Number]
		if next.stamps[m.ID.Number] = stamp; !known {
			from = min(from, m.ID.Number)
		}
	}
	err := v.Batches(coll, from, func(b fabric.Batch) bool {
		if b.Number > to.Upto.Number {
			return false
		}
		last := parking.Ref{Stamp: b.Stamp, Index: math.MaxUint32}
		if b.Number == to.Upto.Number {
			last.Index = to.Upto.Index
		}
		next.frontier.advance(last)
		if _, isLeft := next.stamps[b.Number]; isLeft {
			next.stamps[b.Number] = b.Stamp
		}
		return true
	})
	return next, err
}

// noteAhead brings ahead up to date with Done and Position.
func (c *Cursor) noteAhead(v *fabric.View, coll *fabric.Collection, needed uint64) (err error) {
	earlier := c.ahead
	if c.ahead = (ackedAhead{}); c.ReplayEnd == 0 { // the position has all that earlier has
		earlier = ackedAhead{}
	}
	if coll.Local || len(c.Position.Left)+len(earlier.last) == 0 { // a snapshot does not renumber an unreplicated stream
		return nil
	}
	if c.passed, err = c.passed.advance(v, coll, &c.Position, needed); err != nil {
		return err
	}
	c.ahead = ackedAhead{maps.Clone(c.passed.frontier), map[parking.Ref]bool{}}
	for _, m := range earlier.last {
		c.ahead.last.advance(m)
	}
	for m := range earlier.left {
		if !c.passed.frontier.covers(m) && !c.Done.Covers(m.Stamp) {
			c.ahead.left[m] = true
		}
	}
	for _, m := range c.Position.Left {
		if stamp := c.passed.stamps[m.ID.Number]; !stamp.IsZero() { // otherwise the batch was deleted
			c.ahead.left[parking.Ref{Stamp: stamp, Index: m.ID.Index}] = true
		}
	}
	return nil
}

// openReplay is the ReplayEnd of a cursor that has acknowledged batches which the snapshot lacked. They can still arrive.
const openReplay = subscription.FirstRecalled

// boundReplay sets ReplayEnd after the last batch, unless acknowledged ones are missing.
func (c *Cursor) boundReplay(v *fabric.View, coll *fabric.Collection) (err error) {
	c.ReplayEnd = openReplay
	arrived := v.Vector()
	for _, m := range c.ahead.last {
		if !arrived.Covers(m.Stamp) {
			return nil
		}
	}
	for stamp := range c.Begun {
		if !arrived.Covers(stamp) {
			return nil
		}
	}
	if arrived.Dominates(c.Done) {
		_, c.ReplayEnd, err = v.Bounds(coll)
	}
	return err
}

package flow

import (
	"bytes"

	"github.com/selvedge-db/selvedge/value"
)

// Take a left outer join of two streams, orders and payments, each with a ten-minute window. An order without a matching row (partner)
// may still get one. So version 2 of the pipeline language emits the null-padded row only when the order leaves its window unmatched.
//
// Until its first partner arrives, a row of an outer side is stored as a timer, under the key prefix unmatchedSpace:
//
//	when it leaves its window | PARTITION WITH key | side (0 or 1) | number -> depth | fields
//
// number is the row's sequence number in arrival order, and depth counts the pipelines that the row has passed through. In a
// count-based window the timer never fires, because a row leaves only when another displaces it.
const unmatchedSpace = 'u'

// waitsForPartner reports whether the rows of a side wait for a partner.
func (o *streamJoin) waitsForPartner(side int) bool {
	return o.q.language2 && o.q.StreamJoin.Sides[side].Outer
}

func (o *streamJoin) unmatchedTimer(side int, number uint64, at int64) (due int64, key []byte) {
	if due = never; !o.isCountBased(side) {
		due = o.expiryOf(side, at)
	}
	return due, appendOrdered(append(o.appendPartitionKey(o.keyBuffer[:0]), byte(side)), number)
}

// trackPartners updates the unmatched rows after the current row has found its partners. number is 0 if that row is not buffered.
func (o *streamJoin) trackPartners(side int, number uint64, m eventMeta) {
	for i := 0; i < len(o.partners) && o.waitsForPartner(1-side); i++ {
		o.unmatched.Cancel(o.unmatchedTimer(1-side, o.partners[i].number, o.partners[i].Time)) // these rows of the other side now have a match
	}
	if len(o.partners) > 0 || !o.waitsForPartner(side) {
		return
	}
	// The current row has no partner yet, so store it until it leaves its window.
	if o.cell = append(appendRow(append(o.cell[:0], m.Depth), o.fieldsOf(side)), m.owners...); number == 0 {
		if number = o.r.nextSequence(); !o.r.hasCapacity(len(o.cell)) { // hasCapacity fails the row if it does not fit into the state
			return
		}
	}
	due, key := o.unmatchedTimer(side, number, m.Time)
	o.unmatched.Insert(due, key, o.cell)
}

// emitDisplaced emits the row that has just left a count-based window, if it had no partner. number is that of the arriving row.
func (o *streamJoin) emitDisplaced(side int, number uint64, at int64) {
	if length := uint64(o.q.StreamJoin.Sides[side].Size); o.waitsForPartner(side) && o.isCountBased(side) && number > length {
		due, key := o.unmatchedTimer(side, number-length, at)
		if cell, found := o.unmatched.Get(due, key); found {
			o.unmatched.Cancel(due, key)
			o.emitUnmatched(side, cell, at)
		}
	}
}

// emitUnmatched pads a stored row with nulls for the other side, and passes it to the rest of the query.
func (o *streamJoin) emitUnmatched(side int, cell []byte, at int64) {
	dec := o.decode(cell)
	m := eventMeta{Time: at, Depth: dec.byte()}
	clear(o.joined)
	dec.row(o.fieldsOf(side))
	m.owners = dec.remaining
	o.joined[len(o.joined)-1] = value.Int(at) // the last column is the event time
	o.r.isolateFaults(m.Depth, func() {
		o.r.rowOwners = m.owners
		o.r.filterRow(o.q.number, o.joined, m)
	})
}

// advance emits the rows that have left their windows without a partner. Like other window results, they carry the window's
// last millisecond as their time, so downstream queries need not wait for them.
func (o *streamJoin) advance() bool {
	return o.unmatched.Fire(o.watermark, func(due int64, key, cell []byte) bool {
		if o.r.stepFull() { // this transaction must end; a later one continues
			return false
		}
		dec := o.decode(o.restorePartitionKey(key))
		o.emitUnmatched(int(dec.byte()&1), bytes.Clone(cell), due-1)
		return true
	}) && o.joinBuffer.advance()
}

func (o *streamJoin) deadline() int64 {
	if !o.waitsForPartner(0) && !o.waitsForPartner(1) {
		return never
	}
	return o.firstTimer(o.unmatched)
}

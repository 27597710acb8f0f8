package flow

import (
	"encoding/binary"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// joinBuffer keeps the rows of both inputs (sides) of a windowed stream join, so that, say, a payment finds the order that came before it.
// A side is time-based, and its rows expire as the watermark advances, or count-based, and keeps its last N rows (SLIDING_LENGTH).
//
// Rows are kept in a key-value table in the order in which they expire, so the store appends at one end and deletes at the other.
// For lookups, the rows of one side and scope are linked from the newest to the oldest. A link to an expired row ends the list.
// A scope is part | the join key as JSON, where part is the key of the query's PARTITION WITH clause. The keys and values (cells) are:
//
//	headSpace | scope                       -> for each side, a link to its newest row
//	rowSpace | link.expiry | link.number    -> a time-based row: side | scope | link to the next row | eventMeta | fields
//	lengthSpace | side | part               -> how many rows a count-based side has had
//	lengthSpace | side | part | link.number -> a count-based row, encoded likewise
type joinBuffer struct {
	operatorBase
	rows      state.Timers // rowSpace: each row is a timer that fires at its expiry
	scope     []byte       // of the current row
	shortcuts shortcuts    // in-memory skip pointers into the lists
}

const (
	headSpace   = 'h'
	lengthSpace = 'l'
)

// link refers to a buffered row.
type link struct {
	number uint64 // increases in arrival order; 0 for no row
	expiry int64  // the watermark at which the row is deleted; it never increases along a list
}

func (l link) append(b []byte) []byte {
	return binary.AppendVarint(appendUints(b, l.number), l.expiry)
}

func (d *decoder) link() link { return link{d.uint(), d.int()} }

// bufferedRow is a row of one side.
type bufferedRow struct {
	link
	side  int
	scope []byte
	next  link
	eventMeta
	fields []byte
}

func (x *bufferedRow) append(b []byte) []byte {
	return append(appendMeta(x.next.append(appendText(append(b, byte(x.side)), x.scope)), x.eventMeta), x.fields...)
}

func (o *joinBuffer) readRow(at link, cell []byte) bufferedRow {
	dec := o.decode(cell)
	x := bufferedRow{link: at, side: int(dec.byte() & 1), scope: dec.text(), next: dec.link(), eventMeta: dec.meta()}
	x.fields = dec.remaining
	return x
}

func (o *joinBuffer) isCountBased(side int) bool {
	return o.q.StreamJoin.Sides[side].Kind == pipeline.LastRows
}

// expiryOf returns the watermark from which a row matches nothing. It does not apply to count-based sides.
func (o *joinBuffer) expiryOf(side int, at int64) int64 {
	return saturatingAdd(at, max(1, o.q.StreamJoin.Sides[side].Size))
}

func (o *joinBuffer) lengthKey(side int) []byte {
	return o.appendPartitionKey(append(o.key(lengthSpace), byte(side)))
}

func (o *joinBuffer) rowKey(side int, at link) []byte {
	if o.isCountBased(side) {
		return appendOrdered(o.lengthKey(side), at.number)
	}
	return appendOrdered(state.AppendTime(o.key(rowSpace), at.expiry), at.number)
}

func (o *joinBuffer) headKey(scope []byte) []byte { return append(o.key(headSpace), scope...) }

func (o *joinBuffer) heads(scope []byte) (heads [2]link) {
	cell, found := o.table.Get(o.headKey(scope))
	if dec := o.decode(cell); found {
		heads = [2]link{dec.link(), dec.link()}
	}
	return heads
}

func (o *joinBuffer) putHeads(scope []byte, heads [2]link) {
	if heads == [2]link{} {
		o.table.Delete(o.headKey(scope))
		return
	}
	o.cell = heads[1].append(heads[0].append(o.cell[:0]))
	o.table.Put(o.headKey(scope), o.cell)
}

// followLink reads the row that a link refers to, unless it has expired.
func (o *joinBuffer) followLink(side int, at link) (x bufferedRow, found bool) {
	if at.number == 0 || !o.isCountBased(side) && at.expiry <= o.watermark {
		return x, false
	}
	o.r.work += cellWork
	cell, found := o.table.Get(o.rowKey(side, at))
	if found {
		x = o.readRow(at, cell)
	}
	return x, found
}

// insert buffers a row under the current scope, and returns its link.number. heads are that scope's list heads.
func (o *joinBuffer) insert(side int, heads [2]link, fields []byte, m eventMeta) uint64 {
	x := bufferedRow{side: side, scope: o.scope, next: heads[side], eventMeta: m, fields: fields}
	if o.isCountBased(side) {
		o.insertCounted(&x, heads)
		return x.number
	}
	// A row that is slightly out of order still goes to the head, and inherits the later expiry of its successor. It is inserted
	// after any rows that are more than slack ahead of it, because inheriting their expiry would keep it too long.
	x.link = link{o.r.nextSequence(), o.expiryOf(side, m.Time)}
	var newer bufferedRow
	slack := max(o.q.StreamJoin.Sides[side].Size, o.r.plan.Program.Lateness)
	x.next = o.seek(side, x.next, saturatingAdd(m.Time, slack))
	for limit := saturatingAdd(x.expiry, slack); x.next.number != 0 && x.next.expiry > limit; {
		ahead, found := o.followLink(side, x.next)
		if x.next = ahead.next; found {
			newer = ahead
		}
	}
	if x.next.number != 0 {
		x.expiry = max(x.expiry, x.next.expiry)
	}
	o.cell = x.append(o.cell[:0])
	o.rows.Insert(x.expiry, appendOrdered(o.keyBuffer[:0], x.number), o.cell)
	o.shortcuts.adjustForInsert(&x)
	if newer.number != 0 {
		newer.next = x.link
		o.table.Put(o.rowKey(side, newer.link), newer.append(o.cell[:0]))
		return x.number
	}
	heads[side] = x.link
	o.putHeads(o.scope, heads)
	return x.number
}

// insertCounted is insert for a count-based side. It drops the row that leaves the window.
func (o *joinBuffer) insertCounted(x *bufferedRow, heads [2]link) {
	cell, _ := o.table.Get(o.lengthKey(x.side))
	x.number, _ = binary.Uvarint(cell)
	x.number++
	o.cell = x.append(o.cell[:0])
	o.table.Insert(o.rowKey(x.side, x.link), o.cell)
	o.table.Put(o.lengthKey(x.side), appendUints(o.cell[:0], x.number))
	heads[x.side] = x.link
	o.putHeads(o.scope, heads)
	length := uint64(o.q.StreamJoin.Sides[x.side].Size)
	if oldest, found := o.followLink(x.side, link{number: x.number - min(x.number, length)}); found {
		o.table.Delete(o.rowKey(x.side, oldest.link))
		o.unlink(&oldest)
	}
}

// unlink clears the list head if it points to the deleted row x.
func (o *joinBuffer) unlink(x *bufferedRow) {
	if heads := o.heads(x.scope); heads[x.side] == x.link {
		heads[x.side] = link{}
		o.putHeads(x.scope, heads)
	}
}

// advance drops the rows that no future row can match.
func (o *joinBuffer) advance() bool {
	if o.shortcuts.expiry <= o.watermark {
		o.shortcuts = shortcuts{}
	}
	upto := min(o.watermark, floor(o.watermark, max(1, o.q.evictInterval()))) // an outer join's watermark rises too often to scan each time
	return o.rows.Fire(upto, func(expiry int64, number, cell []byte) bool {
		if o.r.stepFull() {
			return false
		}
		dec := o.decode(number)
		x := o.readRow(link{dec.ordered(), expiry}, cell)
		o.unlink(&x)
		return true
	})
}

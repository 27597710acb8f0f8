package flow

import (
	"cmp"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/value"
)

// frames is the storage of sliding windows. It keeps the rows of each group as a doubly linked list, with the aggregates of a
// contiguous range of that list, the frame. Rows are added as they enter the frame and retracted as they leave it, so the cost
// of a row does not depend on the size of the window. A group is the rows with one GROUP BY key, whose encoding is called scope.
//
// Pipelines (stream-processing jobs) can feed each other, so each row carries a hop count, its depth. A result must carry the greatest
// depth of its rows, so the frame counts its rows by depth.
//
// The lists live in the pipeline's key-value state table, whose entries are called cells. Links avoid range scans, which bypass the
// table's cache. There are two key prefixes:
//
//	groupSpace | scope -> oldest, first, last | rows of the frame by depth | group | the id of the multiset of each min and max | 1 if sameOwners
//	rowSpace | id      -> previous, next | time, depth | the arguments of the aggregates | owners
//
// It holds one group at a time, from loadGroup to storeGroup. Rows are identified by sequence numbers, and 0 means none.
type frames struct {
	windowBase
	oldest      uint64   // the beginning of the list
	first, last uint64   // the ends of the frame, which is empty only if the list is
	depths      []uint64 // how many rows of the frame have each depth; the last is not 0
	encoded     []byte   // a buffer for the arguments of the current row
	sameOwners  bool     // all rows of the list are known to have the same owners, which saves frameOwners a search
}

const rowSpace = 'r'

// linkedRow is a row in the list of a group.
type linkedRow struct {
	id, previous, next uint64
	eventMeta
	args []byte
}

func (f aggregateFunc) isMinOrMax() bool { return f.kind == aggregate.Min || f.kind == aggregate.Max }

// loadGroup loads the group that o.scope identifies.
func (o *frames) loadGroup() {
	o.oldest, o.first, o.last, o.depths, o.sameOwners = 0, 0, 0, o.depths[:0], false
	cell, found := o.table.Get(o.groupKey())
	if !found {
		o.reset(&o.group)
		return
	}
	dec := o.decode(cell)
	o.oldest, o.first, o.last = dec.uint(), dec.uint(), dec.uint()
	for range dec.count() {
		o.depths = append(o.depths, dec.uint())
	}
	o.read(&dec, &o.group)
	for i := range o.group.aggregates {
		if t := &o.group.aggregates[i]; t.isMinOrMax() {
			t.items.id = dec.uint()
		}
	}
	o.sameOwners = len(dec.remaining) > 0
}

// storeGroup writes the group, or deletes it if it has no rows.
func (o *frames) storeGroup() {
	if o.oldest == 0 {
		o.table.Delete(o.groupKey())
		return
	}
	o.cell = appendUints(o.cell[:0], o.oldest, o.first, o.last, uint64(len(o.depths)))
	o.cell = o.group.append(appendUints(o.cell, o.depths...))
	for i := range o.group.aggregates {
		if t := &o.group.aggregates[i]; t.isMinOrMax() {
			o.cell = appendUints(o.cell, t.items.id)
		}
	}
	if o.sameOwners {
		o.cell = append(o.cell, 1)
	}
	o.table.Put(o.groupKey(), o.cell)
}

// size returns the number of rows in the frame.
func (o *frames) size() (rows int64) {
	for _, n := range o.depths {
		rows += int64(n)
	}
	return rows
}

func (o *frames) rowKey(id uint64) []byte { return appendOrdered(o.key(rowSpace), id) }

// row reads a row. For the id 0 it returns the zero value.
func (o *frames) row(id uint64) (x linkedRow) {
	if id == 0 {
		return x
	}
	o.r.work += cellWork // counts towards the work after which this pipeline yields to others
	cell, _ := o.table.Get(o.rowKey(id))
	dec := o.decode(cell)
	x = linkedRow{id: id, previous: dec.uint(), next: dec.uint(), eventMeta: dec.meta()}
	x.args = dec.remaining
	return x
}

// putRow writes a row that is new, or was read in the current transaction.
func (o *frames) putRow(x linkedRow) {
	o.cell = append(appendMeta(appendUints(o.cell[:0], x.previous, x.next), x.eventMeta), x.args...)
	o.table.Insert(o.rowKey(x.id), o.cell)
}

// setNext sets the link after row id, or the head of the list if id is 0, and returns the old link.
func (o *frames) setNext(id, next uint64) (old uint64) {
	if id == 0 {
		old, o.oldest = o.oldest, next
		return old
	}
	x := o.row(id)
	old, x.next = x.next, next
	o.putRow(x)
	return old
}

func (o *frames) setPrevious(id, previous uint64) {
	if x := o.row(id); id != 0 {
		x.previous = previous
		o.putRow(x)
	}
}

// encodeRow encodes the current row's aggregate arguments for push, and reports whether the state has room for them.
func (o *frames) encodeRow(from owners) bool {
	o.encoded = append(appendRow(o.encoded[:0], o.args), from...)
	return o.r.hasCapacity(len(o.scope) + len(o.encoded))
}

// push inserts the current row at the end of the frame.
func (o *frames) push(m eventMeta) {
	o.sameOwners = len(m.owners) > 0 && (o.oldest == 0 || o.sameOwners && o.lastRowHas(m.owners))
	x := linkedRow{id: o.r.nextSequence(), previous: o.last, eventMeta: m, args: o.encoded}
	x.next = o.setNext(x.previous, x.id)
	o.setPrevious(x.next, x.id)
	o.putRow(x)
	o.accumulate(x, 1)
	o.first, o.last = cmp.Or(o.first, x.id), x.id
}

// retractRow takes a row out of the frame. If that empties the frame and fallback is not 0, the row with that id becomes the frame.
func (o *frames) retractRow(x linkedRow, fallback uint64) {
	switch o.accumulate(x, -1); {
	case o.first == o.last:
		if o.first, o.last = fallback, fallback; fallback != 0 {
			o.accumulate(o.row(fallback), 1)
		}
	case x.id == o.first:
		o.first = x.next
	case x.id == o.last:
		o.last = x.previous
	}
}

// unlink deletes a row that is outside the frame.
func (o *frames) unlink(x linkedRow) {
	o.setNext(x.previous, x.next)
	o.setPrevious(x.next, x.previous)
	o.table.Delete(o.rowKey(x.id))
}

// accumulate adds a row to the aggregates (weight 1), or retracts it (weight -1). Aggregates that depend on the order of rows are left to emitFrame.
func (o *frames) accumulate(x linkedRow, weight int64) {
	for len(o.depths) <= int(x.Depth) {
		o.depths = append(o.depths, 0)
	}
	o.depths[x.Depth] += uint64(weight)
	for len(o.depths) > 0 && o.depths[len(o.depths)-1] == 0 {
		o.depths = o.depths[:len(o.depths)-1]
	}
	dec := o.decode(x.args)
	for i := range o.group.aggregates {
		switch t, v := &o.group.aggregates[i], dec.value(); {
		case !t.accepts(v) || t.storage == inList: // emitFrame builds lists from the rows of the frame
		case t.storage == inSet: // t.items has one state entry for each distinct value
			for _, member := range t.members(v) {
				t.items.addWeighted(&o.operatorBase, member, weight)
			}
		case t.kind.Invertible():
			t.accumulator.Add(v, weight)
		case t.isMinOrMax():
			values := aggregate.Multiset{Cells: o.table, Prefix: t.items.prefix(&o.operatorBase)}
			extreme := values.AddExtreme(t.kind, t.accumulator.Result(), v, weight)
			t.accumulator = aggregate.Accumulator{Kind: t.kind}
			t.accumulator.Add(extreme, 1)
		}
	}
}

// emitFrame emits the group's result after the row current has entered or left the frame.
func (o *frames) emitFrame(current linkedRow, m eventMeta) {
	m.Depth = uint8(max(int(m.Depth), len(o.depths)-1))
	// A failure here is reported for the emitted row, and does not fail the current input event.
	o.r.isolateFaults(m.Depth, func() {
		row, first := o.results(&o.group), o.row(o.first)
		for i, f := range o.functions {
			switch result := &row[len(o.q.keys)+i]; {
			case f.kind == aggregate.First && first.id != 0:
				*result = o.argumentAt(first, i)
			// OwnValue is the argument of the entering or leaving row.
			case o.q.Window.Aggregates[i].Kind == pipeline.OwnValue || f.kind == aggregate.Last && current.id == o.last:
				*result = o.argumentAt(current, i)
			case f.kind == aggregate.Last && o.last != 0:
				*result = o.argumentAt(o.row(o.last), i)
			case f.storage == inList:
				*result = o.collect(i)
			}
		}
		if first.id == 0 {
			first.Time = m.Time
		}
		m.owners = o.frameOwners(current, row[len(o.q.keys):])
		o.send(o.scope, row, first.Time, m)
	})
}

func (o *frames) argumentAt(x linkedRow, index int) value.Value {
	dec := o.decode(x.args)
	for range index {
		dec.text()
	}
	return dec.value()
}

// collect lists one argument of the rows in the frame.
func (o *frames) collect(index int) value.Value {
	var all []value.Value
	for x := o.row(o.first); x.id != 0 && o.r.rowErr == nil; x = o.row(x.next) {
		if v := o.argumentAt(x, index); !v.IsNull() && o.r.env.Grow(listItemSize(v)) == nil {
			all = append(all, v)
		}
		if x.id == o.last {
			break
		}
	}
	return value.OwnItems(all)
}

package flow

import (
	"cmp"
	"math"

	"github.com/selvedge-db/selvedge/query/aggregate"
)

// A streaming query such as "sum of sales per shop and minute" keeps its open windows in a key-value table. Older releases store all
// state in one record instead (version1.go). This file imports that record for each kind of window.
//
// A query inside PARTITION WITH has separate state for each partition key, and each key has its own section of the record. The current
// key is passed implicitly in o.r.partitionKey. Each kind of window fills one of the three lists of its section:
//
//	watermark | rows in the open batch
//	windows:  [start, last - start, [keys, group]]            tumbling windows, batches and running totals
//	buffers:  [keys, [time, depth, aggregate arguments]]      the rows in sliding windows
//	sessions: [keys, [start, last - start, group]]            session windows
//
// Brackets mark a list, and keys are the GROUP BY values. depth counts the pipelines that a row has passed through, to stop loops.
//
// A group is its depth and, for each aggregate: count | sum of integers | the bits of two doubles | a value | distinct values.
// The doubles are the sum of other numbers and its rounding error, or for stddev the mean and the sum of squared deviations.

func (t *aggregateState) importFrom(dec *decoder, o *operatorBase) {
	count, integerSum := dec.int(), dec.int()
	first, second, storedValue := math.Float64frombits(dec.uint()), math.Float64frombits(dec.uint()), dec.value()
	var sum aggregate.ExactSum
	switch {
	case count <= 0 || t.storage == inSet:
	case t.storage == inList:
		for _, v := range storedValue.Items() {
			t.items.push(o, v, nil)
		}
	case t.kind == aggregate.StdDev:
		sum.AddFloat(first * float64(count))
		t.accumulator = aggregate.FromMoments(t.kind, count, sum, second)
	case t.numeric:
		sum.AddInt(integerSum)
		sum.AddFloat(first)
		sum.AddFloat(second)
		t.accumulator = aggregate.FromMoments(t.kind, count, sum, 0)
	default:
		t.accumulator.Add(storedValue, count)
	}
	for range dec.count() {
		t.items.insert(o, dec.value(), nil)
	}
}

// setCurrentGroup sets o.scope, which identifies a group in the table, from the current partition key and the GROUP BY values.
func (o *windowBase) setCurrentGroup(keys []byte) {
	o.scope = append(append(o.appendPartitionKey(o.scope[:0]), keys...), 0)
}

// importGroup reads a group into o.group, which the next call overwrites.
func (o *windowBase) importGroup(dec *decoder) *group {
	g := o.load(nil)
	g.depth = dec.byte()
	for i := range g.aggregates {
		g.aggregates[i].importFrom(dec, &o.operatorBase)
	}
	return g
}

// importGroups reads the groups of a window. For each, it sets o.scope and calls put with the encoded group.
func (o *windowBase) importGroups(dec *decoder, put func(stored []byte)) {
	for n := dec.count(); n > 0 && !*dec.failed; n-- {
		o.setCurrentGroup(dec.keyText())
		put(o.importGroup(dec).append(nil))
	}
}

// skipEmpty skips the fields of a section that a kind of window leaves empty, and fails if one is not empty.
func (d *decoder) skipEmpty(fields int) {
	for range fields {
		if d.byte() != 0 {
			d.fail()
		}
	}
}

func (o *tumblingWindow) importSection(dec *decoder, watermark int64) {
	if o.calendar != nil && watermark != math.MinInt64 {
		o.calendar.record(math.MinInt64, watermark) // record all time before the watermark as one closed window
	}
	dec.skipEmpty(1) // rows
	for range dec.count() {
		start, last := dec.times()
		end := cmp.Or(last, start+o.q.Window.Size-1) + 1
		if o.calendar != nil {
			o.calendar.record(start, end)
		}
		o.importGroups(dec, func(stored []byte) { o.groups.Insert(end, o.scope, stored) })
	}
	dec.skipEmpty(2) // buffers, sessions
}

func (o *runningTotals) importSection(dec *decoder, _ int64) {
	dec.skipEmpty(1) // rows
	for range dec.count() {
		dec.times() // running totals have no bounds
		o.importGroups(dec, func(stored []byte) { o.table.Insert(o.groupKey(), stored) })
	}
	dec.skipEmpty(2) // buffers, sessions
}

func (o *batchWindow) importSection(dec *decoder, _ int64) {
	rows := dec.int()
	for left := dec.count(); left > 0; left-- {
		b := batch{id: o.r.nextSequence(), rows: uint64(rows)}
		b.start, b.last = dec.times()
		o.importGroups(dec, func(stored []byte) { o.table.Insert(o.batches.memberKey(b, o.scope), stored) })
		if left > 1 {
			o.batches.postpone(b, nil) // all batches but the last are full, and are queued to be emitted
		} else if rows > 0 {
			o.batches.store(b)
		}
	}
	dec.skipEmpty(2) // buffers, sessions
}

func (o *slidingWindow) importSection(dec *decoder, _ int64) {
	dec.skipEmpty(2) // rows, windows
	dec.lists(func(keys []byte) {
		o.setCurrentGroup(keys)
		m := dec.meta()
		dec.row(o.args)
		o.encoded = appendRow(o.encoded[:0], o.args)
		if o.loadGroup(); o.oldest == 0 && !o.q.ignoresTime() { // the first row of a group sets its expiry timer
			o.expiry.Insert(o.leavesAt(m.Time), o.scope, nil)
		}
		o.push(m)
		o.storeGroup()
	})
	dec.skipEmpty(1) // sessions
}

func (o *sessionWindow) importSection(dec *decoder, _ int64) {
	dec.skipEmpty(3) // rows, windows, buffers
	for range dec.count() {
		o.setCurrentGroup(dec.keyText())
		for left := dec.count(); left > 0; left-- {
			var s session
			s.start, s.last = dec.times()
			s.group = *o.importGroup(dec)
			o.schedule(&s, left == 1) // stores the session and sets its timer; the last one is the group's latest
		}
	}
}

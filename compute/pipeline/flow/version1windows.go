package flow

import (
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/query/aggregate"
	"github.com/selvedge-db/selvedge/value"
)

// A streaming query such as "sum of sales per shop and minute" keeps its open windows in a key-value table. Older releases store all
// state in one record instead (version1.go), and that format stays in use while any location runs such a release. This file converts
// between the two for each kind of window: exportSections encodes the table's entries, and importSection recreates them.
//
// A query inside PARTITION WITH has separate state for each partition key, and each key gets its own section of the record. The current
// key is passed implicitly in o.r.partitionKey, which eachCell and restorePartitionKey set. eachCell and eachTimer scan the table
// entries under one key prefix, such as groupSpace; eachTimer is for entries that are ordered by the time at which they are due.

// windowSection is the state of a window operator for one partition key. Each kind of window fills one of the three lists:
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
type windowSection struct {
	closed            []int64 // the ends of windows that have closed; the section's watermark is not before them
	rows              int64
	windows           []exportedWindow
	buffers, sessions autoMap[encodedList]
}

type exportedWindow struct {
	start, last int64 // last is 0 for a tumbling window that has the Size of its query
	groups      encodedList
}

func (o *windowBase) encodeSections(byPartition autoMap[windowSection], watermark int64) map[string][]byte {
	return byPartition.sections(o.q, func(s *windowSection) []byte {
		b := binary.AppendVarint(nil, slices.Max(append(s.closed, watermark)))
		b = appendUints(binary.AppendVarint(b, s.rows), uint64(len(s.windows)))
		for _, w := range s.windows {
			b = w.groups.append(appendTimes(b, w.start, w.last))
		}
		return appendLists(appendLists(b, s.buffers), s.sessions)
	})
}

// addGroup adds a group to the last window. keys begins with its GROUP BY values, and stored is its value in the table.
func (s *windowSection) addGroup(o *windowBase, keys, stored []byte) {
	keys, _ = cutJSON(keys)
	o.cell = o.exportGroup(appendText(o.cell[:0], keys), o.load(stored))
	s.windows[len(s.windows)-1].groups.add(o.cell)
}

func (o *windowBase) exportGroup(b []byte, g *group) []byte {
	b = append(b, g.depth) // the greatest number of pipelines that any of its rows has passed through
	for i := range g.aggregates {
		b = g.aggregates[i].exportTo(b, &o.operatorBase)
	}
	return b
}

func (t *aggregateState) exportTo(b []byte, o *operatorBase) []byte {
	var (
		integerSum    int64
		first, second float64
		storedValue   value.Value
		values        []value.Value
	)
	t.items.forEach(o, t.storage, func(v value.Value) bool { values = append(values, v); return true })
	count := t.accumulator.Count() + t.items.count
	switch sum, deviations := t.accumulator.Moments(); {
	case count == 0:
	case t.storage == inList:
		storedValue, values = value.OwnItems(values), nil
	case t.kind == aggregate.StdDev:
		first, second = sum.Float64()/float64(count), deviations
	case t.numeric:
		if n, isInteger := sum.Value().Int64(); isInteger {
			integerSum = n
			sum.Add(value.Int(n), -1)
		}
		if first = sum.Float64(); !math.IsInf(first, 0) {
			sum.AddFloat(-first)
			second = sum.Float64()
		}
	case !t.kind.Invertible(): // min, max, first or last
		storedValue = t.accumulator.Result()
	}
	b = appendUints(binary.AppendVarint(binary.AppendVarint(b, count), integerSum), math.Float64bits(first), math.Float64bits(second))
	b = appendUints(appendValue(b, storedValue), uint64(len(values)))
	for _, v := range values {
		b = appendText(b, v.String())
	}
	return b
}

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

// skipEmpty skips the fields of a windowSection that a kind of window leaves empty, and fails if one is not empty.
func (d *decoder) skipEmpty(fields int) {
	for range fields {
		if d.byte() != 0 {
			d.fail()
		}
	}
}

func (o *tumblingWindow) exportSections() map[string][]byte {
	var byPartition autoMap[windowSection]
	o.eachTimer(groupSpace, func(end int64, groupKey, stored []byte) {
		keys, w := o.restorePartitionKey(groupKey), exportedWindow{start: o.start(end, groupKey)}
		if end != w.start+o.q.Window.Size {
			w.last = end - 1
		}
		s := byPartition.entry(o.r.partitionKey)
		if n := len(s.windows); n == 0 || s.windows[n-1].start != w.start {
			s.windows = append(s.windows, w)
		}
		s.addGroup(&o.windowBase, keys, stored)
	})
	// o.calendar stores the bounds of windows of 30 or more whole days. Without it, bounds follow from the query.
	if o.calendar == nil {
		start, _ := o.q.period(o.watermark)
		return o.encodeSections(byPartition, min(start, o.watermark))
	}
	o.eachTimer(expirySpace, func(end int64, partitionKey, _ []byte) {
		if o.restorePartitionKey(partitionKey); end <= o.watermark {
			s := byPartition.entry(o.r.partitionKey)
			s.closed = append(s.closed, end)
		}
	})
	return o.encodeSections(byPartition, o.calendar.closedUpto())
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

func (o *runningTotals) exportSections() map[string][]byte {
	var byPartition autoMap[windowSection]
	o.eachCell(groupSpace, func(keys, stored []byte) {
		s := byPartition.entry(o.r.partitionKey)
		if s.windows == nil {
			s.windows = []exportedWindow{{}}
		}
		s.addGroup(&o.windowBase, keys, stored)
	})
	return o.encodeSections(byPartition, o.watermark)
}

func (o *runningTotals) importSection(dec *decoder, _ int64) {
	dec.skipEmpty(1) // rows
	for range dec.count() {
		dec.times() // running totals have no bounds
		o.importGroups(dec, func(stored []byte) { o.table.Insert(o.groupKey(), stored) })
	}
	dec.skipEmpty(2) // buffers, sessions
}

// exportSections lists, for each key of PARTITION WITH, the full batches and then the open one, even if it is empty.
func (o *batchWindow) exportSections() map[string][]byte {
	var byPartition autoMap[windowSection]
	export := func(stored []byte) (*windowSection, batch) {
		s, dec := byPartition.entry(o.r.partitionKey), o.decode(stored)
		b := dec.batch()
		s.windows = append(s.windows, exportedWindow{start: b.start, last: b.last})
		o.scan(o.batches.memberKey(b, nil), nil, func(groupKey, stored []byte) bool {
			s.addGroup(&o.windowBase, o.restorePartitionKey(groupKey), stored)
			return true
		})
		return s, b
	}
	o.eachTimer(fullSpace, func(_ int64, partitionKey, stored []byte) {
		o.restorePartitionKey(partitionKey)
		export(stored)
	})
	o.eachCell(openSpace, func(_, stored []byte) {
		s, b := export(stored)
		s.rows = int64(b.rows)
	})
	for _, s := range byPartition {
		if s.rows == 0 {
			s.windows = append(s.windows, exportedWindow{})
		}
	}
	return o.encodeSections(byPartition, o.watermark)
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

func (o *slidingWindow) exportSections() map[string][]byte {
	var byPartition autoMap[windowSection]
	o.eachCell(groupSpace, func(rest, stored []byte) {
		keys, _ := cutJSON(rest)
		list, dec := byPartition.entry(o.r.partitionKey).buffers.entry(keys), o.decode(stored)
		for x := o.row(dec.uint()); x.id != 0; x = o.row(x.next) {
			o.cell = append(appendMeta(o.cell[:0], x.eventMeta), x.args...)
			list.add(o.cell)
		}
	})
	return o.encodeSections(byPartition, o.watermark)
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

func (o *sessionWindow) exportSections() map[string][]byte {
	var byPartition autoMap[windowSection]
	export := func(rest, stored []byte) {
		keys, _ := cutJSON(rest)
		s := &o.latest
		o.readSession(stored, s)
		byPartition.entry(o.r.partitionKey).sessions.entry(keys).add(o.exportGroup(appendTimes(nil, s.start, s.last), &s.group))
	}
	o.eachCell(earlierSessionSpace, export) // the open sessions before each group's latest
	o.eachCell(groupSpace, export)
	return o.encodeSections(byPartition, o.watermark)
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

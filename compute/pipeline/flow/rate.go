package flow

import (
	"bytes"
	"fmt"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// An output rate (OUTPUT ... EVERY) throttles the results of a streaming query. It divides them into periods, by row count or by time.
// FIRST emits the first row of each GROUP BY group at once, and drops the others of the period. The other kinds emit when the period ends:
// ALL every row, LAST the last row of each group, and SNAPSHOT the latest row of each group, even if that is from an earlier period.

// delayedRow is a row that a query has computed, and that its output rate has not emitted yet.
type delayedRow struct {
	group []byte
	eventMeta
	row []value.Value // empty for OUTPUT FIRST, which has emitted the row already
}

func (x *delayedRow) append(b []byte) []byte {
	return append(appendRow(appendUints(appendMeta(appendText(b, x.group), x.eventMeta), uint64(len(x.row))), x.row), x.owners...)
}

func (d *decoder) delayedRow() delayedRow {
	x := delayedRow{group: d.text(), eventMeta: d.meta(), row: make([]value.Value, d.count())}
	d.row(x.row)
	return x
}

// rate is the common part of rowRate and timeRate. The rows of a period have sequence numbers, and leave in that order. They wait in the
// query's key-value state, whose values are called cells. All kinds but ALL keep one row for each group, which they find through this
// index. part is the partition key of a query with PARTITION WITH:
//
//	indexSpace | period | part | group -> the number of its row
type rate struct{ operatorBase }

const indexSpace = 'n'

func (o *rate) indexKey(period int64, group []byte) []byte {
	return append(o.appendPartitionKey(state.AppendTime(o.key(indexSpace), period)), group...)
}

// admit assigns a row to a period. It returns the row's sequence number and encoding, which the caller stores. Both are nil if the row is dropped.
func (o *rate) admit(period int64, row []value.Value, m eventMeta) (number, cell []byte) {
	kind, x := o.q.Rate.Kind, delayedRow{o.r.groupKey, m, row}
	if kind != pipeline.RateAll {
		number, _ = o.table.Get(o.indexKey(period, x.group))
	}
	if kind == pipeline.RateFirst {
		if x.row = nil; number != nil {
			return nil, nil
		}
	}
	if o.cell = x.append(o.cell[:0]); number != nil {
		return number, o.cell
	}
	if !o.r.hasCapacity(len(o.cell)) {
		return nil, nil
	}
	if number = o.assignSequence(period, x.group); kind == pipeline.RateFirst {
		o.r.emit(o.q.number, row, m)
	}
	return number, o.cell
}

func (o *rate) assignSequence(period int64, group []byte) []byte {
	number := appendOrdered(nil, o.r.nextSequence())
	if o.q.Rate.Kind != pipeline.RateAll {
		o.table.Insert(o.indexKey(period, group), number)
	}
	return number
}

// unindex removes a row from the index, and returns its group.
func (o *rate) unindex(period int64, cell []byte) (group []byte) {
	dec := o.decode(cell)
	if group = dec.text(); o.q.Rate.Kind != pipeline.RateAll {
		o.table.Delete(o.indexKey(period, group))
	}
	return group
}

// emit emits a delayed row with an event time.
func (o *rate) emit(cell []byte, at int64) {
	dec := o.decode(cell)
	if x := dec.delayedRow(); len(x.row) > 0 {
		x.Time, x.owners = at, dec.remaining
		o.r.isolateFaults(x.Depth, func() { // an error is reported for this row, not for the current event
			o.r.rowOwners = x.owners
			o.r.emit(o.q.number, x.row, x.eventMeta)
		})
	}
}

// rowRate is an output rate whose periods are batches of rows.
type rowRate struct {
	rate
	batches batches
}

func newRowRate(base operatorBase) *rowRate {
	o := &rowRate{rate: rate{base}}
	o.batches = batches{operatorBase: &o.operatorBase, full: o.timers(fullSpace), release: func(b batch, _, cell []byte) {
		o.unindex(int64(b.id), cell)
		o.emit(cell, b.last)
	}}
	return o
}

func (o *rowRate) processRow(_ int, row []value.Value, m eventMeta) {
	b := o.batches.open(m.Time)
	number, cell := o.admit(int64(b.id), row, m)
	if number != nil {
		o.table.Put(o.batches.memberKey(b, number), cell)
	}
	if b.last = m.Time; o.r.rowErr == nil {
		o.batches.countRow(b, o.q.Rate.Every) // emits the batch once it is full
	} else if number != nil {
		o.batches.store(b)
	}
}

func (o *rowRate) advance() bool   { return o.batches.advance() }
func (o *rowRate) deadline() int64 { return o.batches.deadline() }

// timeRate is an output rate whose periods are spans of time. A snapshot is what OUTPUT SNAPSHOT emits at the end of a period: the
// latest row of each group.
//
//	rowSpace: a timer (end of the period, part | number) for each row -> the row
//	          a timer (end, part | snapshotNumber) for a snapshot     -> whether it is required | the group with which it continues
//	groupSpace | part | group -> for SNAPSHOT, the latest row of the periods that have ended
type timeRate struct {
	rate
	rows state.Timers
}

// snapshotNumber sorts after the numbers of rows.
const snapshotNumber = 0xff

func newTimeRate(base operatorBase) *timeRate {
	base.interval, base.lag = base.q.Rate.Every, base.lag+base.q.ownLag // the watermark also trails by the delay of the query's own results
	return &timeRate{rate{base}, base.timers(rowSpace)}
}

func (o *timeRate) processRow(_ int, row []value.Value, m eventMeta) {
	end := saturatingAdd(max(floor(m.Time, o.interval), o.watermark), o.interval) // a late row counts towards the first open period
	if number, cell := o.admit(end, row, m); number != nil {
		o.put(end, number, cell)
	}
}

func (o *timeRate) put(end int64, number, cell []byte) {
	if key := append(o.appendPartitionKey(o.keyBuffer[:0]), number...); o.q.Rate.Kind == pipeline.RateAll {
		o.rows.Insert(end, key, cell)
	} else {
		o.rows.Set(end, key, cell)
	}
	if o.q.Rate.Kind == pipeline.RateSnapshot {
		o.scheduleSnapshot(end, true)
	}
}

// scheduleSnapshot sets the timer for a snapshot of the current part. A period with rows requires one. For the others, see nextSnapshot.
func (o *timeRate) scheduleSnapshot(end int64, required bool) {
	key := append(o.appendPartitionKey(o.keyBuffer[:0]), snapshotNumber)
	if _, found := o.rows.Get(end, key); required || !found {
		o.rows.Set(end, key, appendBool(nil, required))
	}
}

// maxRepeatedSnapshots keeps a single very old event from causing a snapshot for every period since then.
const maxRepeatedSnapshots = 10_000

// nextSnapshot returns the first empty period, at or after end, that gets a snapshot. Version 1 of the language skips to the
// watermark, so its results depend on how far the watermark jumps.
func (o *timeRate) nextSnapshot(end int64) int64 {
	if o.q.language2 && saturatingAdd(end, maxRepeatedSnapshots*o.interval) >= o.watermark {
		return end
	}
	return max(end, o.watermark)
}

func (o *timeRate) latestKey(group []byte) []byte {
	return append(o.appendPartitionKey(o.key(groupSpace)), group...)
}

func (o *timeRate) advance() bool {
	return o.rows.Fire(o.watermark, func(end int64, key, cell []byte) bool {
		if o.r.stepFull() {
			return false
		}
		if bytes.Equal(o.restorePartitionKey(key), []byte{snapshotNumber}) {
			return o.snapshot(end, key, cell)
		}
		if group := o.unindex(end, cell); o.q.Rate.Kind == pipeline.RateSnapshot {
			o.table.Put(o.latestKey(group), cell)
		} else {
			o.emit(bytes.Clone(cell), end-1)
		}
		return true
	})
}

// snapshot handles the timer of a snapshot: it emits the latest row of each group of the current part.
func (o *timeRate) snapshot(end int64, key, timer []byte) (done bool) {
	dec := o.decode(timer)
	if required := dec.bool(); !required && end < o.nextSnapshot(end) {
		if o.q.language2 {
			o.r.out.Faults = append(o.r.out.Faults, Fault{Event: -1, Err: fmt.Errorf(
				"OUTPUT SNAPSHOT into %s skips the periods without rows from the event time %d on: they begin more than %d periods behind the watermark %d",
				o.q.Into.Name, end-o.interval, maxRepeatedSnapshots, o.watermark)})
		}
		o.scheduleSnapshot(o.watermark, false)
		return true
	}
	done = true
	o.scan(o.latestKey(nil), dec.remaining, func(group, cell []byte) bool {
		if done = !o.r.stepFull(); done {
			o.emit(cell, end-1)
		} else {
			o.rows.Set(end, key, append(appendBool(nil, true), group...))
		}
		return done
	})
	next := saturatingAdd(end, o.interval)
	if !o.q.language2 { // language 2 skips when the timer fires, because only then is the period known to be empty
		next = o.nextSnapshot(next)
	}
	if done && next > end {
		o.scheduleSnapshot(next, false)
	}
	return done
}

func (o *timeRate) deadline() int64 { return o.firstTimer(o.rows) }

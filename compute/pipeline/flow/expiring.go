package flow

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// expiringWindow is a sliding window of a streaming SQL query, such as the last 5 minutes or the last 100 rows, that tracks when each row
// leaves. A query needs it if it emits a result for each leaving row (EXPIRED EVENTS), keeps one row per unique key, or has a shared window,
// whose size counts the rows of all GROUP BY groups together.
//
// All state is in o.table, an ordered key-value table; a cell is one of its values. The embedded frames stores each group's rows there,
// reduced to the arguments of the aggregate functions, and maintains the aggregates. This type adds a windowEntry for each row, under a key
// that says when the row leaves. Below, | joins the parts of a key or value.
//
// A time-based window handles arrivals and departures in event-time order, as the watermark passes them. Its keys are:
//
//	expirySpace: a timer (time, departure | id of the row) -> entry
//	             a timer (time, arrival | sequence number) -> entry without an id | eventMeta | arguments
//
// A count-based window (ignoresTime) has a queue for each group or, if it is shared, for each partition key (PARTITION WITH):
//
//	lengthSpace | queue            -> its row count, a lower bound of their positions, the next position
//	lengthSpace | queue | position -> entry
//
// With a unique key, uniqueSpace | partition key | unique key as JSON maps to the table key of the row's entry.
type expiringWindow struct {
	frames
	timeline state.Timers
}

const (
	uniqueSpace = 'u'
	// Among timers with the same time, departures sort first.
	departure = 0
	arrival   = 1
)

// windowEntry refers to a row of the window.
type windowEntry struct {
	id            uint64
	scope, unique []byte // the encoded group key, and the encoded unique key if the window has one
}

func (e windowEntry) append(b []byte) []byte {
	return appendText(appendText(appendUints(b, e.id), e.scope), e.unique)
}

func (d *decoder) windowEntry() windowEntry { return windowEntry{d.uint(), d.text(), d.text()} }

// tracksDepartures reports whether a sliding window needs the operator expiringWindow.
func tracksDepartures(w *pipeline.Window) bool {
	return w.Events != pipeline.CurrentEvents || w.Unique != nil || w.Shared && w.Kind == pipeline.LastRows && len(w.Keys) > 0
}

func newExpiringWindow(g windowBase) *expiringWindow {
	if !g.q.ignoresTime() {
		g.interval = 1 // the watermark is not rounded, so each row leaves at its exact time
	}
	return &expiringWindow{frames{windowBase: g}, g.timers(expirySpace)}
}

func (o *expiringWindow) processRow(_ int, row []value.Value, m eventMeta) {
	var e windowEntry
	if o.q.unique != nil {
		e.unique = o.q.appendKey(o.appendPartitionKey(nil), o.q.unique(o.r.env, row))
	}
	if !o.evaluate(row) { // computes the group key and the arguments of the aggregates
		return
	}
	switch e.scope = bytes.Clone(o.scope); {
	case m.Time < o.watermark:
		o.r.countLate()
	case !o.encodeRow(m.owners): // the state has no room for the row
	case o.q.ignoresTime():
		o.arrive(e, m)
	default:
		o.cell = append(appendMeta(e.append(o.cell[:0]), m), o.encoded...)
		if o.timeline.Insert(m.Time, appendOrdered([]byte{arrival}, o.r.nextSequence()), o.cell); m.Time == o.watermark {
			o.wake() // schedules advance, although the watermark has not moved
		}
	}
}

func (o *expiringWindow) uniqueKey(e windowEntry) []byte {
	return append(o.key(uniqueSpace), e.unique...)
}

// arrive removes the rows that the current row displaces, and then adds it. Its arguments must be in o.encoded.
func (o *expiringWindow) arrive(e windowEntry, m eventMeta) {
	if len(e.unique) > 0 {
		if entryKey, found := o.table.Get(o.uniqueKey(e)); found {
			o.displace(entryKey, m)
		}
	}
	var entryKey []byte
	if o.q.ignoresTime() {
		entryKey = o.enqueue(e.scope, m)
	}
	o.scope = append(o.scope[:0], e.scope...)
	o.loadGroup()
	o.push(m)
	o.storeGroup()
	if e.id = o.last; o.q.ignoresTime() {
		o.table.Insert(entryKey, e.append(o.cell[:0]))
	} else {
		at, timer := saturatingAdd(m.Time, o.q.Window.Size), appendOrdered([]byte{departure}, e.id)
		o.timeline.Insert(at, timer, e.append(o.cell[:0]))
		entryKey = slices.Concat(state.AppendTime(o.key(expirySpace), at), timer)
	}
	if len(e.unique) > 0 {
		o.table.Put(o.uniqueKey(e), entryKey)
	}
	if o.q.Window.Events != pipeline.ExpiredEvents {
		o.emitFrame(o.row(e.id), m)
	}
}

// rowQueue keeps the rows of a count-based window in arrival order.
type rowQueue struct {
	key                []byte
	rows, lowest, next uint64 // the row count, a lower bound of the positions in use, and the next position
}

func (q *rowQueue) entryKey(position uint64) []byte {
	return appendOrdered(slices.Clip(q.key), position)
}

func (o *expiringWindow) queueOf(scope []byte) rowQueue {
	if o.q.Window.Shared {
		scope = scope[:bytes.IndexByte(scope, 0)+1] // keeps only the key of PARTITION WITH
	}
	q := rowQueue{key: slices.Concat(o.key(lengthSpace), scope)}
	cell, found := o.table.Get(q.key)
	if dec := o.decode(cell); found {
		q.rows, q.lowest, q.next = dec.uint(), dec.uint(), dec.uint()
	}
	return q
}

func (o *expiringWindow) putQueue(q rowQueue) {
	if q.rows == 0 {
		o.table.Delete(q.key)
	} else {
		o.table.Put(q.key, appendUints(o.cell[:0], q.rows, q.lowest, q.next))
	}
}

// enqueue makes room for a row in its queue, and returns the key for its entry.
func (o *expiringWindow) enqueue(scope []byte, m eventMeta) (entryKey []byte) {
	q := o.queueOf(scope)
	if q.rows >= uint64(o.q.Window.Size) {
		if _, found := o.table.Get(q.entryKey(q.lowest)); !found { // a row with the same unique key has already displaced it
			o.scan(q.key, appendOrdered(nil, q.lowest), func(position, _ []byte) bool {
				dec := o.decode(position)
				q.lowest = dec.ordered()
				return false
			})
		}
		o.displace(q.entryKey(q.lowest), m)
		q.rows, q.lowest = q.rows-1, q.lowest+1
	}
	q.rows, q.next = q.rows+1, q.next+1
	o.putQueue(q)
	return q.entryKey(q.next - 1)
}

// displace removes a row because another one arrives.
func (o *expiringWindow) displace(entryKey []byte, m eventMeta) {
	cell, _ := o.table.Get(entryKey)
	dec := o.decode(cell)
	e := dec.windowEntry()
	if o.table.Delete(entryKey); o.q.ignoresTime() {
		q := o.queueOf(e.scope)
		q.rows--
		o.putQueue(q)
	}
	o.depart(e, m)
}

// depart removes a row whose entry has been deleted.
func (o *expiringWindow) depart(e windowEntry, m eventMeta) {
	if len(e.unique) > 0 {
		o.table.Delete(o.uniqueKey(e))
	}
	o.scope = append(o.scope[:0], e.scope...)
	o.loadGroup()
	x := o.row(e.id)
	o.retractRow(x, 0)
	o.unlink(x)
	if o.storeGroup(); o.q.Window.Events != pipeline.CurrentEvents && !o.r.erasing {
		m.Depth = max(m.Depth, x.Depth) // a hop count, which stops loops between streaming programs
		o.emitFrame(x, m)
	}
}

// advance handles the arrivals and departures that the watermark has reached.
func (o *expiringWindow) advance() bool {
	return o.timeline.Fire(o.watermark, func(at int64, _, cell []byte) bool {
		if o.r.stepFull() { // the current transaction is full, overdue or broken
			return false
		}
		dec := o.decode(cell)
		if e := dec.windowEntry(); e.id != 0 {
			o.depart(e, eventMeta{Time: at})
		} else {
			m := dec.meta()
			o.encoded = append(o.encoded[:0], dec.remaining...)
			o.arrive(e, m)
		}
		return true
	})
}

func (o *expiringWindow) deadline() int64 { return o.firstTimer(o.timeline) }

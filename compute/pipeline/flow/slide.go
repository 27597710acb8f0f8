package flow

import (
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// slidingWindow emits, for each row, the aggregates of the window that ends with that row, such as a customer's total of the last hour.
// The rows of each GROUP BY group form a linked list that begins at oldest. The aggregates cover the frame, the part from first to last,
// and are updated as rows enter and leave it. The row id 0 means none.
//
// In a time window, the list is sorted by time. An out-of-order row moves the frame back, so rows are kept until the watermark has
// passed their windows. Each group has a timer in expiry for when its oldest row leaves, keyed by scope, the encoded group key.
// In the methods, o.q is the query and o.r is the running job.
type slidingWindow struct {
	frames
	expiry state.Timers
}

func newSlidingWindow(g windowBase) *slidingWindow {
	if !g.q.ignoresTime() {
		g.interval = g.q.closeInterval()
	}
	return &slidingWindow{frames{windowBase: g}, g.timers(expirySpace)}
}

// leavesAt returns when a row with the time at leaves the window.
func (o *slidingWindow) leavesAt(at int64) int64 { return saturatingAdd(at, o.q.Window.Size) }

func (o *slidingWindow) processRow(_ int, row []value.Value, m eventMeta) {
	if !o.evaluate(row) { // computes the group key and the arguments of the aggregates
		return
	}
	if !o.q.ignoresTime() && o.leavesAt(m.Time) <= o.watermark {
		o.r.countLate()
		return
	}
	if !o.encodeRow(m.owners) { // the state has no room for the row
		return
	}
	if o.insert(m); o.r.rowErr == nil {
		o.emitFrame(o.row(o.last), m)
	}
}

// insert adds the current row to its group, and moves the frame to the window that ends with that row.
func (o *slidingWindow) insert(m eventMeta) {
	o.loadGroup()
	defer o.storeGroup()
	if o.q.ignoresTime() { // the window's size is a number of rows
		if o.push(m); o.size() > o.q.Window.Size {
			o.dropOldest(o.row(o.oldest))
		}
		return
	}
	if o.moveEnd(m.Time); o.r.rowErr != nil && o.last != 0 {
		return
	}
	if o.last == 0 { // the row becomes the oldest
		if o.oldest != 0 {
			o.expiry.Cancel(o.leavesAt(o.row(o.oldest).Time), o.scope)
		}
		o.expiry.Insert(o.leavesAt(m.Time), o.scope, nil)
	}
	o.push(m)
	o.moveStart(m.Time)
}

// moveEnd moves the end of the frame to the last row at or before at. Without such a row the frame is empty.
func (o *slidingWindow) moveEnd(at int64) {
	last := o.row(o.last)
	for x := o.row(last.next); x.id != 0 && x.Time <= at && o.r.canWrite(); x = o.row(x.next) {
		o.accumulate(x, 1)
		o.last = x.id
	}
	for x := last; x.id != 0 && x.Time > at && o.r.canWrite(); x = o.row(x.previous) {
		o.retractRow(x, x.previous) // if x was the frame's only row, its predecessor takes its place
	}
}

// moveStart moves the start of the frame to the first row of the window that ends at the time at.
func (o *slidingWindow) moveStart(at int64) {
	first := o.row(o.first)
	if o.leavesAt(first.Time) <= at {
		for x := first; x.id != o.last && o.leavesAt(x.Time) <= at && o.r.canWrite(); x = o.row(x.next) {
			o.retractRow(x, 0)
		}
		return
	}
	for x := o.row(first.previous); x.id != 0 && o.leavesAt(x.Time) > at && o.r.canWrite(); x = o.row(x.previous) {
		o.accumulate(x, 1)
		o.first = x.id
	}
}

func (o *slidingWindow) dropOldest(x linkedRow) {
	if x.id == o.first {
		o.retractRow(x, x.next)
	}
	o.unlink(x)
}

// advance drops the rows that no window can hold any more.
func (o *slidingWindow) advance() bool {
	return o.expiry.Fire(o.watermark, func(_ int64, scope, _ []byte) bool {
		if o.r.stepFull() { // the current transaction should end
			return false
		}
		o.scope = append(o.scope[:0], scope...)
		o.loadGroup()
		x := o.row(o.oldest)
		for ; x.id != 0 && o.leavesAt(x.Time) <= o.watermark && !o.r.stepFull(); x = o.row(x.next) {
			o.dropOldest(x)
		}
		if o.storeGroup(); x.id != 0 {
			o.expiry.Insert(o.leavesAt(x.Time), scope, nil)
		}
		return true
	})
}

func (o *slidingWindow) deadline() int64 { return never }

package flow

import (
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// slidingWindow emits for each row the aggregates of the window that ends with it. In a time window, the list of a group is sorted by time and keeps
// rows until the watermark has passed their windows, because a row out of order moves the frame back.
//
//	expirySpace: a timer (when the oldest row leaves, scope) for each group
type slidingWindow struct {
	frames
	expiry state.Timers
}

func newSlidingWindow(g windowBase) *slidingWindow {
	if !g.q.timeless() {
		g.interval = g.q.closeInterval()
	}
	return &slidingWindow{frames{windowBase: g}, g.timers(expirySpace)}
}

// leavesAt returns the end of the first window that no longer has a row of this time.
func (o *slidingWindow) leavesAt(at int64) int64 { return plus(at, o.q.Window.Size) }

func (o *slidingWindow) take(_ int, row []value.Value, m eventMeta) {
	if !o.evaluate(row) {
		return
	}
	if !o.q.timeless() && o.leavesAt(m.Time) <= o.mark {
		o.r.countLate()
		return
	}
	if !o.encodeRow() {
		return
	}
	if o.insert(m); o.r.failed == nil {
		o.emitFrame(o.row(o.last), m)
	}
}

// insert adds the current row to its group, and makes the frame its window.
func (o *slidingWindow) insert(m eventMeta) {
	o.open()
	defer o.store()
	if o.q.timeless() {
		if o.push(m); o.size() > o.q.Window.Size {
			o.dropOldest(o.row(o.oldest))
		}
		return
	}
	if o.moveEnd(m.Time); o.r.failed != nil && o.last != 0 {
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

// moveEnd lets the frame end with the last row up to a time. Without such a row the frame is empty.
func (o *slidingWindow) moveEnd(at int64) {
	last := o.row(o.last)
	for x := o.row(last.next); x.id != 0 && x.Time <= at && o.r.canWrite(); x = o.row(x.next) {
		o.weigh(x, 1)
		o.last = x.id
	}
	for x := last; x.id != 0 && x.Time > at && o.r.canWrite(); x = o.row(x.previous) {
		o.leave(x, x.previous)
	}
}

// moveStart lets the frame begin with the first row of the window that ends at a time.
func (o *slidingWindow) moveStart(at int64) {
	first := o.row(o.first)
	if o.leavesAt(first.Time) <= at {
		for x := first; x.id != o.last && o.leavesAt(x.Time) <= at && o.r.canWrite(); x = o.row(x.next) {
			o.leave(x, 0)
		}
		return
	}
	for x := o.row(first.previous); x.id != 0 && o.leavesAt(x.Time) > at && o.r.canWrite(); x = o.row(x.previous) {
		o.weigh(x, 1)
		o.first = x.id
	}
}

func (o *slidingWindow) dropOldest(x linkedRow) {
	if x.id == o.first {
		o.leave(x, x.next)
	}
	o.unlink(x)
}

// advance drops the rows that no window can hold any more.
func (o *slidingWindow) advance() bool {
	return o.expiry.Fire(o.mark, func(_ int64, scope, _ []byte) bool {
		if o.r.full() {
			return false
		}
		o.scope = append(o.scope[:0], scope...)
		o.open()
		x := o.row(o.oldest)
		for ; x.id != 0 && o.leavesAt(x.Time) <= o.mark && !o.r.full(); x = o.row(x.next) {
			o.dropOldest(x)
		}
		if o.store(); x.id != 0 {
			o.expiry.Insert(o.leavesAt(x.Time), scope, nil)
		}
		return true
	})
}

func (o *slidingWindow) deadline() int64 { return never }

package flow

import (
	"slices"
	"time"
)

// An open tumbling window keeps its bounds, even if its query would now choose others. That happens when 30 days become
// 1 month, and with the months of 30 days that earlier versions stored. New windows are cut to fit between the others.

// period returns the start and the exclusive end of the tumbling period that contains a time.
func (q *query) period(at int64) (start, end int64) {
	months := q.Window.Months
	if months == 0 {
		start = floor(at, q.Window.Size)
		return start, start + q.Window.Size
	}
	year, month, _ := time.UnixMilli(at).UTC().Date()
	first := floor(int64(year-1970)*12+int64(month-time.January), months)
	return monthStart(first), monthStart(first + months)
}

// monthStart returns the first millisecond of a month, counted from January 1970.
func monthStart(month int64) int64 {
	return time.Date(1970, time.January+time.Month(month), 1, 0, 0, 0, 0, time.UTC).UnixMilli()
}

// end returns the exclusive end of a tumbling window.
func (w *window) end(q *query) int64 {
	if w.last == 0 {
		return w.start + q.Window.Size
	}
	return w.last + 1
}

// tumblingWindow returns the window that contains a time, and opens it if needed. It returns nil if that window has closed.
func (state *windowState) tumblingWindow(q *query, at int64) *window {
	i := len(state.open)
	for i > 0 && state.open[i-1].start > at { // most events are for the last window
		i--
	}
	if i > 0 && max(at, state.closedUpto) < state.open[i-1].end(q) {
		return &state.open[i-1]
	}
	start, end := q.period(at)
	if at < state.closedUpto || end <= at { // the end of an absurd time overflows
		return nil
	}
	if start = max(start, state.closedUpto); i > 0 {
		start = max(start, state.open[i-1].end(q))
	}
	if i < len(state.open) {
		end = min(end, state.open[i].start)
	}
	w := window{start: start, groups: map[string]*group{}}
	if w.end(q) != end {
		w.last = end - 1
	}
	state.open = slices.Insert(state.open, i, w)
	return &state.open[i]
}

// closeTumbling emits the tumbling windows whose end the watermark has reached.
func (state *windowState) closeTumbling(r *Run, q *query) {
	watermark := r.clocks.mark - q.lag
	start, next := q.period(watermark)
	if start <= watermark { // the start of an absurd time overflows
		state.closedUpto = max(state.closedUpto, start)
	}
	for len(state.open) > 0 {
		end := state.open[0].end(q)
		if end > watermark {
			next = min(next, end)
			break
		}
		state.closedUpto = max(state.closedUpto, end)
		if !r.closeFirst(q, state, end-1) {
			return
		}
	}
	r.nextClose = min(r.nextClose, next+q.lag)
}

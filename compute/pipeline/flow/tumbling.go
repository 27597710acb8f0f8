package flow

import (
	"bytes"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// tumblingWindow aggregates a stream over consecutive periods of time, such as a count per device and minute. The running aggregates
// of one GROUP BY key in one window are a group. Its entry in the state table sorts by the window's end, so it doubles as the timer that
// emits the result when the watermark gets there:
//
//	groupSpace | end | scope (the encoded group key) -> group
type tumblingWindow struct {
	windowBase
	previews previews // tracks the provisional (early) results of open windows
	groups   state.Timers
	cron     cronPeriods // finds the bounds of a window, with or without a cron schedule
	calendar *calendar   // records the bounds of open windows of months and years; nil unless the size is 30 or more whole days
}

func newTumblingWindow(g windowBase) *tumblingWindow {
	o := &tumblingWindow{windowBase: g, groups: g.timers(groupSpace)}
	// An interval of 1 leaves the watermark unrounded.
	o.interval, o.calendar, o.previews = 1, newCalendar(&o.operatorBase), previews{&o.operatorBase}
	return o
}

func (o *tumblingWindow) processRow(_ int, row []value.Value, m eventMeta) {
	if !o.evaluate(row) { // computes the group key (o.scope) and the aggregates' arguments
		return
	}
	start, end := o.cron.period(o.q, m.Time)
	outOfRange := start > m.Time || end <= m.Time // its bounds overflow
	if o.calendar != nil && !outOfRange {
		if end = o.calendar.open(m.Time, start, end); o.r.rowErr != nil {
			return
		}
	}
	if outOfRange || end <= o.watermark {
		o.r.countLate()
		return
	}
	before, found := o.table.Get(o.windowKey(end))
	switch encoded := o.update(before, m); {
	case encoded == nil: // the row would exceed the state's size limit
	case found:
		o.table.Put(o.windowKey(end), encoded)
	default:
		o.groups.Insert(end, o.scope, encoded)
	}
}

// windowKey returns the key of the current group in a window.
func (o *tumblingWindow) windowKey(end int64) []byte {
	return append(state.AppendTime(o.key(groupSpace), end), o.scope...)
}

// start returns the start of the window of a group.
func (o *tumblingWindow) start(end int64, scope []byte) int64 {
	start, _ := o.cron.period(o.q, end-1)
	if o.calendar != nil {
		o.restorePartitionKey(scope)
		start, _ = o.calendar.start(end)
	}
	return start
}

// advance emits and deletes the windows that the watermark has passed. It returns false if more remain for a later transaction.
func (o *tumblingWindow) advance() bool {
	previewed := o.previews.exist()
	done := o.groups.Fire(o.watermark, func(end int64, scope, encoded []byte) bool {
		if o.r.stepFull() {
			return false
		}
		g := o.load(bytes.Clone(encoded))
		first := len(o.r.out.Rows)
		if o.emit(scope, g, o.start(end, scope), end-1); previewed {
			o.previews.finalize(groupPosition{end, scope}, first) // replaces or retracts the group's early result
		}
		o.deleteItems(g) // the separately stored values of aggregates such as distinctCount
		return true
	})
	if done && previewed {
		o.previews.forgetUpto(o.watermark + 1)
	}
	return done && (o.calendar == nil || o.calendar.advance())
}

func (o *tumblingWindow) deadline() int64 { return o.firstTimer(o.groups) }

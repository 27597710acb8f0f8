package flow

import (
	"bytes"
	"time"

	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

// tumbling aggregates consecutive periods of time. Each group is a timer at the end of its window:
//
//	groupSpace | end | scope -> group
type tumbling struct {
	grouping
	groups   state.Timers
	cron     cronPeriods
	calendar *calendar // nil if the bounds of all windows follow from the query
}

func newTumbling(g grouping) *tumbling {
	o := &tumbling{grouping: g, groups: g.timers(groupSpace)}
	o.interval, o.calendar = 1, newCalendar(&o.operatorBase)
	return o
}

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

func (o *tumbling) take(_ int, row []value.Value, m eventMeta) {
	if !o.evaluate(row) {
		return
	}
	start, end := o.cron.period(o.q, m.Time)
	absurd := start > m.Time || end <= m.Time // its bounds overflow
	if o.calendar != nil && !absurd {
		if end = o.calendar.open(m.Time, start, end); o.r.failed != nil {
			return
		}
	}
	if absurd || end <= o.mark {
		o.r.countLate()
		return
	}
	before, found := o.table.Get(o.windowKey(end))
	switch cell := o.update(before, m); {
	case cell == nil:
	case found:
		o.table.Put(o.windowKey(end), cell)
	default:
		o.groups.Insert(end, o.scope, cell)
	}
}

// windowKey returns the key of the current group in a window.
func (o *tumbling) windowKey(end int64) []byte {
	return append(state.AppendTime(o.key(groupSpace), end), o.scope...)
}

// start returns the start of the window of a group.
func (o *tumbling) start(end int64, scope []byte) int64 {
	start, _ := o.cron.period(o.q, end-1)
	if o.calendar != nil {
		o.enterPart(scope)
		start, _ = o.calendar.start(end)
	}
	return start
}

func (o *tumbling) advance() bool {
	return o.groups.Fire(o.mark, func(end int64, scope, cell []byte) bool {
		if o.r.full() {
			return false
		}
		g := o.load(bytes.Clone(cell))
		o.emit(scope, g, o.start(end, scope), end-1)
		o.release(g)
		return true
	}) && (o.calendar == nil || o.calendar.advance())
}

func (o *tumbling) deadline() int64 { return o.firstTimer(o.groups) }

package flow

import (
	"cmp"
	"time"
)

// Periods divide time without gaps. They are the windows of a tumbling query and the panes of a hopping one, and are numbered from 1970.

// period returns the start and the exclusive end of the period that contains a time.
func (q *query) period(at int64) (start, end int64) {
	number := q.periodNumber(at)
	return q.periodStart(number), q.periodStart(number + 1)
}

func (q *query) periodNumber(at int64) (number int64) {
	w, local := q.Window, at
	if w.Zone != nil {
		local = saturatingAdd(at, zoneOffset(w.Zone, at))
	}
	if w.Months == 0 {
		number = floorDivide(saturatingAdd(local, -w.Offset), cmp.Or(w.Hop, w.Size))
	} else {
		year, month, _ := time.UnixMilli(local).UTC().Date()
		number = floorDivide(int64(year-1970)*12+int64(month-time.January), w.Months)
	}
	if w.Zone != nil && q.periodStart(number+1) <= at { // the zone has put its clocks back across midnight
		number++
	}
	return number
}

func (q *query) periodStart(number int64) int64 {
	w := q.Window
	local := number*cmp.Or(w.Hop, w.Size) + w.Offset
	if w.Months != 0 {
		local = time.Date(1970, time.January+time.Month(number*w.Months), 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	}
	if w.Zone == nil {
		return local
	}
	return dayStart(w.Zone, local)
}

// dayStart returns when a day begins in a zone, given when it does in UTC. time.Date is ambiguous where midnight is skipped or repeated.
func dayStart(zone *time.Location, midnight int64) int64 {
	const day = 24 * 60 * 60 * 1000
	before, after := zoneOffset(zone, midnight-day), zoneOffset(zone, midnight+day)
	if before != after && zoneOffset(zone, midnight-before) != before && zoneOffset(zone, midnight-after) == after {
		return midnight - after
	}
	return midnight - before
}

func zoneOffset(zone *time.Location, at int64) int64 {
	_, seconds := time.UnixMilli(at).In(zone).Zone()
	return int64(seconds) * 1000
}

func floorDivide(n, divisor int64) int64 {
	if n%divisor < 0 {
		return n/divisor - 1
	}
	return n / divisor
}

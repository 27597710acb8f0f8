package flow

// cronPeriods finds the periods of a CRON window: a tumbling window whose boundaries are the times of a cron schedule.
// It caches the last two, because a search is slow, and out-of-order rows alternate between adjacent periods.
type cronPeriods [2]struct{ start, end int64 }

// period extends query.period to CRON windows. For a time outside the schedule, it returns an empty period.
func (c *cronPeriods) period(q *query, at int64) (start, end int64) {
	const (
		longestGap = 1 << 41 // some 70 years
		year10000  = 253_402_300_800_000
	)
	if q.Window.Cron == nil {
		return q.period(at)
	}
	for _, known := range c {
		if known.start <= at && at < known.end {
			return known.start, known.end
		}
	}
	for back := int64(1000); back < longestGap && at > -year10000 && at < year10000; back *= 2 {
		if start, found := q.Window.Cron.Latest(at-back, at); found {
			c[1] = c[0]
			c[0].start, c[0].end = start, q.Window.Cron.Next(at)
			return start, c[0].end
		}
	}
	return at, at
}

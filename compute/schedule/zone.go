package schedule

import "github.com/selvedge-db/selvedge/query/fn/calendar"

// The functions of this file take Unix milliseconds. They rely on two properties of the IANA database: an offset changes by at
// most a day, and at most once in two days.

const day = calendar.DayMs

func (s *Schedule) offset(at int64) int64 { return s.zone.Local(at) - at }

// transition returns the instant in (from, to] at which the offset changes. It bisects, because time.Time.ZoneBounds also reports
// the ends of years as bounds.
func (s *Schedule) transition(from, to int64) int64 {
	for before := s.offset(from); to-from > 1; {
		if middle := from + (to-from)/2; s.offset(middle) == before {
			from = middle
		} else {
			to = middle
		}
	}
	return to
}

// nextTimeOfDay returns the instant at which the clocks first reach a matching wall time that they have not shown yet.
func (s *Schedule) nextTimeOfDay(after int64) int64 {
	latestWallTime := s.zone.Local(after)
	if s.offset(after-day) > s.offset(after) { // the clocks were set back
		latestWallTime = max(latestWallTime, s.zone.Local(s.transition(after-day, after)-1))
	}
	local := s.nextWallTime(latestWallTime)
	at := s.zone.Instant(local)
	if s.zone.Local(at) != local { // the clocks skip it
		return s.transition(at-day, at)
	}
	return at
}

// nextHourly returns the next instant at which the clocks show a matching wall time, whether or not they have shown it before.
func (s *Schedule) nextHourly(after int64) int64 {
	for {
		offset := s.offset(after + 1)
		at := s.nextWallTime(after+offset) - offset
		switch horizon := min(at, after+day); {
		case s.offset(horizon) != offset:
			after = s.transition(after+1, horizon) - 1
		case horizon == at:
			return at
		default: // no change of the offset can move a match into the span that this search jumps over
			after = max(horizon, at-2*day)
		}
	}
}

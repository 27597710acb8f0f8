// Package schedule parses recurring schedules: `every 10m`, the five fields of cron, or a macro such as @daily. The last two are in
// UTC, unless they follow a time zone such as CRON_TZ=Europe/Berlin.
//
// # Guarantees
//
//   - Parse refuses what never happens, so a Schedule always has a next time.
//   - Times depend on the text alone. `every` counts from 1970, and the time zones are those embedded in the program, so that all
//     locations agree.
//   - A time of day that the clocks skip is due when they jump, and one that they repeat is due the first time only. A schedule
//     for every hour follows the clocks instead, so that it has no pause in a repeated hour.
package schedule

import (
	"math/bits"
	"time"

	"github.com/selvedge-db/selvedge/query/fn/calendar"
)

// Schedule is an infinite sequence of times.
type Schedule struct {
	text     string
	interval time.Duration // 0 for a cron expression
	// Each field is a bit set of the matching values.
	minutes, hours, days, months, weekdays uint64
	eitherDay                              bool           // both day fields are restricted, and either may match
	zone                                   *calendar.Zone // nil for UTC
}

// MinInterval is the shortest time between two runs.
const MinInterval = time.Second

const allHours = 1<<24 - 1

// String returns the text that Parse has read.
func (s *Schedule) String() string { return s.text }

// Next returns the first scheduled time after the given one, in Unix milliseconds.
func (s *Schedule) Next(after int64) int64 {
	if s.interval > 0 {
		every := s.interval.Milliseconds()
		return (after/every + 1) * every
	}
	switch {
	case s.zone == nil:
		return s.nextWallTime(after)
	case s.hours == allHours:
		return s.nextHourly(after)
	}
	return s.nextTimeOfDay(after)
}

// nextWallTime returns the first matching wall time after the given one. Wall times are encoded as if they were UTC.
func (s *Schedule) nextWallTime(after int64) int64 {
	at, _ := s.next(time.UnixMilli(after).UTC()) // Parse has checked that one exists
	return at.UnixMilli()
}

// Latest returns the last scheduled time in (after, now], or false if there is none.
func (s *Schedule) Latest(after, now int64) (int64, bool) {
	at := s.Next(after)
	if at > now {
		return 0, false
	}
	if s.interval > 0 {
		return now - now%s.interval.Milliseconds(), true
	}
	for back := int64(time.Hour / time.Millisecond); now-back > at; back *= 2 { // searching back from now is faster for frequent schedules
		if later := s.Next(now - back); later <= now {
			at = later
			break
		}
	}
	for {
		next := s.Next(at)
		if next > now {
			return at, true
		}
		at = next
	}
}

// maxSearchYears bounds the wait for a matching day. The worst case is 29 February on a given weekday.
const maxSearchYears = 41

// next returns the first minute after the given time that matches the cron fields, or false if none does within maxSearchYears.
func (s *Schedule) next(after time.Time) (time.Time, bool) {
	at := after.Truncate(time.Minute).Add(time.Minute)
	for until := at.Year() + maxSearchYears; at.Year() <= until; {
		switch {
		case s.months&(1<<at.Month()) == 0:
			at = time.Date(at.Year(), at.Month()+1, 1, 0, 0, 0, 0, time.UTC)
		case !s.matchesDay(at):
			at = time.Date(at.Year(), at.Month(), at.Day()+1, 0, 0, 0, 0, time.UTC)
		case s.hours>>at.Hour()&1 == 0:
			at = at.Truncate(time.Hour).Add(time.Hour)
		case s.minutes>>at.Minute() == 0:
			at = at.Truncate(time.Hour).Add(time.Hour)
		default:
			return at.Add(time.Duration(bits.TrailingZeros64(s.minutes>>at.Minute())) * time.Minute), true
		}
	}
	return at, false
}

func (s *Schedule) matchesDay(at time.Time) bool {
	day, weekday := s.days&(1<<at.Day()) != 0, s.weekdays&(1<<at.Weekday()) != 0
	if s.eitherDay {
		return day || weekday
	}
	return day && weekday
}

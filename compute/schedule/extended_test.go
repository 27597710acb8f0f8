package schedule_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/query/fn/calendar"
)

const minuteMs = 60_000

func parse(t *testing.T, text string) *schedule.Schedule {
	t.Helper()
	s, err := schedule.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return &s
}

// timesAfter returns the first count times of a schedule after an instant.
func timesAfter(s *schedule.Schedule, after int64, count int) (times []int64) {
	for range count {
		after = s.Next(after)
		times = append(times, after)
	}
	return times
}

// Extended syntax covers time zones, macros, full names and ranges that wrap around.
func TestExtendedSyntaxHasPlainEquivalents(t *testing.T) {
	t.Parallel()
	for extended, plain := range map[string]string{
		"0 9 * * sat-sun": "0 9 * * 6,7", "0 9 * * FRI-MON": "0 9 * * 5,6,0,1", "0 9 * * mon-sun/2": "0 9 * * 1-7/2", "0 9 * * 7-2": "0 9 * * 0-2",
		"0 9 1 nov-feb *": "0 9 1 1,2,11,12 *", "0 9 1 oct-mar/2 *": "0 9 1 10,12,2 *", "0 9 * march Monday-Friday": "0 9 * mar mon-fri",
		"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@MIDNIGHT": "0 0 * * *", "@weekly": "0 0 * * sun", "@monthly": "0 0 1 * *",
		"@yearly": "0 0 1 jan *", "@annually": "0 0 1 1 *", "@every 90m": "every 90m",
		"CRON_TZ=UTC 0 0 1 may *": "0 0 1 may *", "TZ=Asia/Kolkata @daily": "30 18 * * *",
	} {
		from := unixMillis(t, "2026-03-01 10:00:00")
		got := timesAfter(parse(t, extended), from, 24)
		if want := timesAfter(parse(t, plain), from, 24); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want the times of %s: %v", extended, got, plain, want)
		}
	}
}

func TestDaylightSavingTime(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, schedule, after, want string }{
		{"the same wall time", "CRON_TZ=America/New_York 0 9 * * *", "2026-03-07 00:00:00", "07 14:00, 08 13:00, 09 13:00"},
		{"a skipped time", "CRON_TZ=Europe/Berlin 30 2 * * *", "2026-03-28 00:00:00", "28 01:30, 29 01:00, 30 00:30"},
		{"a repeated time", "CRON_TZ=Europe/Berlin 30 2 * * *", "2026-10-24 00:00:00", "24 00:30, 25 00:30, 26 01:30"},
		{"a start in the repeated hour", "CRON_TZ=Europe/Berlin 30 2 * * *", "2026-10-25 01:10:00", "26 01:30, 27 01:30, 28 01:30"},
		{"hourly in the repeated hour", "CRON_TZ=Europe/Berlin 30 * * * *", "2026-10-25 00:00:00", "25 00:30, 25 01:30, 25 02:30"},
		{"a skipped midnight", "CRON_TZ=America/Santiago @daily", "2026-09-05 00:00:00", "05 04:00, 06 04:00, 07 03:00"},
		{"hourly on a distant day", "CRON_TZ=Europe/Berlin 0 * 1 7 *", "2026-01-01 00:00:00", "30 22:00, 30 23:00, 01 00:00"},
		{"the end of a leap year", "CRON_TZ=Europe/Berlin @daily", "2040-12-30 00:00:00", "30 23:00, 31 23:00, 01 23:00"},
	} {
		var got []string
		for _, at := range timesAfter(parse(t, c.schedule), unixMillis(t, c.after), 3) {
			got = append(got, time.UnixMilli(at).UTC().Format("02 15:04"))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s: %s gives %q, want %s", c.name, c.schedule, got, c.want)
		}
	}
}

// simulate computes the times at which cron fields fire in a time zone, by stepping its wall clock minute by minute.
func simulate(t *testing.T, fields string, zone *calendar.Zone, from, to int64) (times []int64) {
	t.Helper()
	wall, hourly := parse(t, fields), strings.Fields(fields)[1] == "*"
	shown := zone.Local(from)
	for at := from + minuteMs; at <= to; at += minuteMs {
		local := zone.Local(at)
		if hourly {
			shown = local - minuteMs
		}
		if wall.Next(shown) <= local {
			times = append(times, at)
		}
		shown = max(shown, local)
	}
	return times
}

func TestZonesAgreeWithASimulatedClock(t *testing.T) {
	t.Parallel()
	for name, days := range map[string][]string{
		"Europe/Berlin":       {"2026-03-29", "2026-10-25"},
		"America/Havana":      {"2026-03-08", "2026-11-01"}, // at midnight
		"Australia/Lord_Howe": {"2026-04-04", "2026-10-03"}, // by half an hour
		"Antarctica/Troll":    {"2026-03-29", "2026-10-25"}, // by two hours
		"Pacific/Apia":        {"2011-12-30"},               // by a day
	} {
		zone, _ := calendar.ZoneNamed(name)
		for _, day := range days {
			from := unixMillis(t, day+" 00:00:00") - calendar.DayMs
			for _, fields := range []string{"30 2 * * *", "0 0 * * *", "*/20 0-3 * * *", "15 * * * *", "45 * * * sat,sun"} {
				s, want := parse(t, "CRON_TZ="+name+" "+fields), simulate(t, fields, zone, from, from+3*calendar.DayMs)
				if len(want) == 0 {
					t.Fatalf("%s in %s has no time near %s", fields, name, day)
				}
				for after := from; after < want[len(want)-1]; after += 5 * minuteMs {
					i, _ := slices.BinarySearch(want, after+1)
					if got := s.Next(after); got != want[i] {
						t.Fatalf("%s in %s after %s: %s, want %s", fields, name, time.UnixMilli(after).UTC(), time.UnixMilli(got).UTC(), time.UnixMilli(want[i]).UTC())
					}
				}
			}
		}
	}
}

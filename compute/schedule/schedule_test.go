package schedule_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/schedule"
	"github.com/selvedge-db/selvedge/internal/env"
)

func unixMillis(t *testing.T, text string) int64 {
	t.Helper()
	at, err := time.Parse("2006-01-02 15:04:05", text)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixMilli()
}

func TestNext(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ schedule, after, want string }{
		{"every 10m", "2026-03-01 10:00:00", "2026-03-01 10:10:00"},
		{"EVERY 1s", "2026-03-01 10:00:00", "2026-03-01 10:00:01"},
		{"* * * * *", "2026-03-01 10:00:00", "2026-03-01 10:01:00"},
		{"*/15 * * * *", "2026-03-01 10:16:20", "2026-03-01 10:30:00"},
		{"30 3 * * mon", "2026-03-01 10:00:00", "2026-03-02 03:30:00"},
		{"0 0 29 2 *", "2026-03-01 10:00:00", "2028-02-29 00:00:00"},
		{"5,10 8-9 * jan,mar *", "2026-03-01 09:10:00", "2026-03-02 08:05:00"},
		{"0 12 13 * fri", "2026-03-01 00:00:00", "2026-03-06 12:00:00"}, // either day field may match, as in cron
		{"0 0 * * 7", "2026-03-02 00:00:00", "2026-03-08 00:00:00"},
		{"59 23 31 12 *", "2026-12-31 23:59:00", "2027-12-31 23:59:00"},
		{"7/20 * * * *", "2026-03-01 10:08:00", "2026-03-01 10:27:00"},
		{"1/9223372036854775807 * * * *", "2026-03-01 10:08:00", "2026-03-01 11:01:00"},
	} {
		s, err := schedule.Parse(c.schedule)
		if err != nil {
			t.Error(err)
			continue
		}
		if got := s.Next(unixMillis(t, c.after)); got != unixMillis(t, c.want) {
			t.Errorf("%s after %s: %s, want %s", c.schedule, c.after, time.UnixMilli(got).UTC(), c.want)
		}
	}
}

func TestBadSchedules(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "five fields", "every": "five fields", "every day": "duration", "every 10ms": "1s or more", "every -1h": "1s or more", "* * * *": "five fields",
		"60 * * * *": "minute: \"60\"", "* * 0 * *": "day of the month", "* * * * sund": "day of the week", "*/0 * * * *": "step", "9-5 * * * *": "ends before",
		"0 0 30 2 *": "no month has this day", "a * * * *": "minute", "1, * * * *": "minute: \"\"", "99999999999999999999 * * * *": "minute", "* * * foo *": "month",
		"@reboot": "unknown macro", "@daily 5": "five fields", "@every": "five fields", "CRON_TZ=Europe/Berlin": "five fields", "CRON_TZ=Mars/Olympus @daily": "unknown time zone",
		"CRON_TZ= @daily": "unknown time zone", "TZ=Local @daily": "unknown time zone", "ZONE=UTC @daily": "unknown time zone", "CRON_TZ=Asia/Tokyo every 24h": "no effect",
	} {
		if _, err := schedule.Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// TestLatest compares Latest with the last time found by calling Next repeatedly.
func TestLatest(t *testing.T) {
	t.Parallel()
	texts := []string{"every 7m", "*/13 * * * *", "0 */5 * * *", "15 10 * * mon,thu", "0 0 1 * *", "CRON_TZ=Europe/Berlin 30 2 * * *"}
	for seed := range uint64(300) {
		r := env.Seeded(seed)
		s, err := schedule.Parse(texts[env.Below(r, uint64(len(texts)))])
		if err != nil {
			t.Fatal(err)
		}
		after := unixMillis(t, "2026-01-31 00:00:00") + int64(env.Below(r, uint64(100*24*time.Hour/time.Millisecond)))
		now := after + int64(env.Below(r, uint64(40*24*time.Hour/time.Millisecond)))
		want := int64(0)
		for at := s.Next(after); at <= now; at = s.Next(at) {
			want = at
		}
		if got, ok := s.Latest(after, now); ok != (want > 0) || got != want {
			t.Errorf("seed %d: %d %v, want %d", seed, got, ok, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{"every 10m", "30 3 * * mon", "0 0 29 2 *", "*/15 1-5,7 1/3 jan *", "0 0 31 2,4 *", "TZ=Australia/Lord_Howe @hourly", "0 0 * nov-feb fri-mon/2"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := schedule.Parse(text)
		if err != nil {
			return
		}
		const from = 1_770_000_000_000
		if next := s.Next(from); next <= from || s.Next(next) <= next {
			t.Errorf("%q: after %d comes %d, and then %d", text, from, next, s.Next(next))
		}
	})
}

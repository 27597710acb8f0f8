package flow_test

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

func midnight(t *testing.T, date string) int64 {
	t.Helper()
	at, err := time.Parse(time.DateOnly, date)
	if err != nil {
		t.Fatal(err)
	}
	return at.UnixMilli()
}

// periodProgram returns a program that emits the first day, the last day and the count of each window.
func periodProgram(size string) string {
	return `CREATE STREAM s (v LONG); INSERT INTO o SELECT str:concat(time:date(windowStart()), ' ', time:date(eventTimestamp()), ' ', sum(math:signum(v + 1))) AS w
		FROM s WINDOW TUMBLING_TIME(` + size + `);`
}

// runPeriods resumes from state, processes one event on each date with a restart after each, and then lets all windows close.
func runPeriods(t *testing.T, size string, stored []byte, dates ...string) (windows []string, late uint64) {
	t.Helper()
	state := flow.Saved{Header: stored}
	plan := compile(t, periodProgram(size))
	step := func(upto int64, events ...flow.Event) {
		run, err := plan.Resume(state)
		if err != nil {
			t.Fatal(err)
		}
		rows, _ := runStep(run, upto, events...)
		for _, row := range rows {
			windows = append(windows, strings.TrimSuffix(strings.TrimPrefix(row, `o{"w":"`), `"}`))
		}
		state, late = run.State(), run.Late
	}
	for _, date := range dates {
		step(0, event(midnight(t, date), `{"v": 1}`))
	}
	step(midnight(t, "2040-01-01"))
	return windows, late
}

func TestWindowsFollowTheCalendar(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		size, dates, want string
		late              uint64
	}{
		{"1 month", "2026-01-02 2026-01-21 2026-01-31", "2026-01-01 2026-01-31 3", 0},
		{"1 MONTH", "2028-02-29 2028-03-01 2028-03-02 2028-02-29 2028-04-30", "2028-02-01 2028-02-29 1, 2028-03-01 2028-03-31 2, 2028-04-01 2028-04-30 1", 1},
		{"3 months", "1969-11-30 2026-04-01 2026-06-30", "1969-10-01 1969-12-31 1, 2026-04-01 2026-06-30 2", 0},
		{"1 year", "2028-01-01 2028-12-31", "2028-01-01 2028-12-31 2", 0},
		{"30 days", "2026-01-02 2026-01-21", "2025-12-08 2026-01-06 1, 2026-01-07 2026-02-05 1", 0},
	} {
		windows, late := runPeriods(t, c.size, nil, strings.Fields(c.dates)...)
		if got := strings.Join(windows, ", "); got != c.want || late != c.late {
			t.Errorf("%s over %s: %s with %d late, want %s with %d", c.size, c.dates, got, late, c.want, c.late)
		}
	}
}

// releasedMonth is what commit 08d337b9 stored for periodProgram("1 month") after an event on 2 January 2026.
const releasedMonth = "01b54f7fdf825aae7801000000b08088c0ef66ffffffffffffffffff010101809088c0ef66809088c0ef6680a090b4df66000180a090b4df66ff9f90b4df660100000202000000000000"

func TestStoredMonthKeepsItsBounds(t *testing.T) {
	t.Parallel()
	state, err := hex.DecodeString(releasedMonth)
	if err != nil {
		t.Fatal(err)
	}
	got, late := runPeriods(t, "1 month", state, "2026-01-06", "2025-12-30", "2026-01-21", "2026-01-03", "2026-02-02")
	if want := []string{"2025-12-08 2026-01-06 3", "2026-01-07 2026-01-31 1", "2026-02-01 2026-02-28 1"}; !slices.Equal(got, want) || late != 1 {
		t.Errorf("%q with %d late, want %q with 1", got, late, want)
	}
}

// After a change from 30-day windows to months, the next window of a PARTITION WITH key starts where its last one ended.
func TestMonthWindowStartsAfterClosed30DayWindow(t *testing.T) {
	t.Parallel()
	plan := func(size string) *flow.Plan {
		return compile(t, "CREATE STREAM s (v LONG); PARTITION WITH (v OF s) BEGIN INSERT INTO o SELECT time:date(windowStart()) AS w FROM s WINDOW TUMBLING_TIME("+size+"); END;")
	}
	run := plan("30 days").New()
	runStep(run, 0, event(midnight(t, "2026-01-02"), `{"v": 1}`))
	run, err := plan("1 month").Resume(run.State())
	if err != nil {
		t.Fatal(err)
	}
	rows, _ := runStep(run, midnight(t, "2027-01-01"), event(midnight(t, "2026-01-21"), `{"v": 1}`))
	if want := []string{`o{"w":"2025-12-08"}`, `o{"w":"2026-01-07"}`}; !slices.Equal(rows, want) {
		t.Errorf("%q, want %q", rows, want)
	}
}

// The rows of a pattern must be in event-time order, whatever their order of arrival.
func TestPatternMatchesRespectEventTimeOrder(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		pattern string
		seconds []int64 // the event times of the rows 1, 2 and 3, which arrive in this order
		matches int
	}{
		{"A -> B", []int64{9, 0}, 0},
		{"A -> B", []int64{9, 8}, 0},
		{"A -> B", []int64{9, 9}, 1},
		{"A, B", []int64{9, 8}, 0},
		{"A -> B<1:2>", []int64{9, 8}, 0},
		{"A AND B", []int64{9, 8}, 1},
		{"A AND B", []int64{9, 0}, 0},
		{"A AND B -> C", []int64{9, 8, 10}, 1},
		{"A AND B -> C", []int64{9, 8, 11}, 0},
		{"A -> B AND C", []int64{7, 9, 8}, 1},
		{"A -> B AND C", []int64{8, 9, 7}, 0},
		{"A -> NOT B AND C", []int64{8, 7, 9}, 1},
	} {
		pattern := strings.NewReplacer("AND", "AND", "A", "a=s[n == 1]", "NOT B", "NOT s[n == 2]", "B", "b=s[n == 2]", "C", "c=s[n == 3]").Replace(c.pattern)
		run := compile(t, "CREATE STREAM s (n LONG); INSERT INTO o SELECT a.n AS n FROM "+pattern+" WITHIN 2 sec;").New()
		var events []flow.Event
		for i, second := range c.seconds {
			events = append(events, event(60_000+second*1000, fmt.Sprintf(`{"n": %d}`, i+1)))
		}
		if rows, faults := runStep(run, 0, events...); len(rows) != c.matches || len(faults) > 0 {
			t.Errorf("%s at %v: %q %v, want %d matches", c.pattern, c.seconds, rows, faults, c.matches)
		}
	}
}

func TestSkippedSnapshotsAreAFault(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, "@App:language('2') CREATE STREAM s (k LONG); INSERT INTO o SELECT k FROM s OUTPUT SNAPSHOT EVERY 1 sec;"), nil)
	rows, faults := runStep(c.Run, 20_000_000, event(1000, `{"k": 1}`), event(2000, `{"k": 2}`))
	if len(rows) != 3 || len(faults) != 1 || !strings.Contains(faults[0].Err.Error(), "from the event time 3000 on") {
		t.Errorf("rows %q, faults %v", rows, faults)
	}
}

func TestBatchBefore1970HasTheTimeOfItsLatestEvent(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (at LONG) WITH (event.time = 'at'); INSERT INTO o SELECT count() AS n, eventTimestamp() AS t FROM s WINDOW TUMBLING_LENGTH(2);`).New()
	rows, faults := runStep(run, 0, event(1, `{"at": -2000}`), event(1, `{"at": -1000}`))
	if !slices.Equal(rows, []string{`o{"n":2,"t":-1000}`}) {
		t.Errorf("%q, %v", rows, faults)
	}
}

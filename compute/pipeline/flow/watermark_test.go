package flow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// wantStep runs one step (a batch of events), compares its rows, and restarts the run. In a step, Upto is the time up to which
// all logs are complete, and Unread lists the sources with a backlog.
func (c *cellRun) wantStep(step flow.Step, want string) {
	c.t.Helper()
	out := c.Do(&step)
	var rows []string
	for _, row := range out.Rows {
		rows = append(rows, row.Into.Name+string(row.Text))
	}
	if got := strings.Join(rows, " "); got != want || len(out.Faults) > 0 {
		c.t.Errorf("got %s %v, want %s", got, out.Faults, want)
	}
	c.commit()
	c.reopen()
}

// oldEvents returns events of one source that are published long after their times.
func oldEvents(input int, origin clock.Origin, times ...int64) (events []flow.Event) {
	for _, at := range times {
		events = append(events, flow.Event{Input: input, Origin: origin, At: now, Time: at, Payload: []byte(`{"k":1,"v":1}`)})
	}
	return events
}

const (
	countQuery    = "INSERT INTO o SELECT count() AS n FROM s WINDOW TUMBLING_TIME(1 sec);"
	leftJoinQuery = "INSERT INTO alone SELECT b.v AS v FROM s WINDOW SLIDING_TIME(1 sec) AS a LEFT JOIN t AS b ON a.k == b.k;"
)

// An input with a backlog holds back the watermark only for the queries that read it.
func TestBacklogDelaysOnlyQueriesThatReadIt(t *testing.T) {
	t.Parallel()
	c, unread := newCellRun(t, compile(t, twoStreams+countQuery+leftJoinQuery), nil), []flow.Source{{Input: 0, Origin: 1}, {Input: 1, Origin: 2}}
	c.wantStep(flow.Step{Events: oldEvents(0, 1, 100, 5000), Upto: now + day, Unread: unread}, `o{"n":1}`)
	c.wantStep(flow.Step{Events: oldEvents(1, 2, 200), Upto: now + day, Unread: unread}, `alone{"v":1}`)
	if source, ok := c.plan.HeldBy(c.Header()); !ok || source != unread[1] {
		t.Errorf("held by %v, %t", source, ok)
	}
	c.wantStep(flow.Step{Upto: now + day}, `o{"n":1} alone{"v":null}`)
}

func TestInputsBecomeIdle(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, "@App:idle('1 min') "+twoStreams+countQuery+leftJoinQuery), nil)
	c.wantStep(flow.Step{Events: oldEvents(0, 1, 100, 5000), Upto: now}, `o{"n":1}`)
	c.wantStep(flow.Step{Upto: now + 59_999}, ``)
	c.wantStep(flow.Step{Upto: now + 60_000}, `o{"n":1} alone{"v":null} alone{"v":null}`)
}

// A location that has left the fabric stops holding back the watermark once its events are read.
func TestClosedOriginDoesNotHoldBackWatermark(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, "@App:idle('never') "+twoStreams+countQuery), nil)
	c.wantStep(flow.Step{Events: append(oldEvents(0, 1, 100, 5000), oldEvents(0, 2, 200)...), Upto: now + day}, ``)
	c.wantStep(flow.Step{Upto: now + day, Closed: []clock.Origin{2}, Unread: []flow.Source{{Origin: 2}}}, ``)
	c.wantStep(flow.Step{Upto: now + day, Closed: []clock.Origin{2}}, `o{"n":2}`)
}

func TestRunningTotalsDoNotWait(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, twoStreams+"INSERT INTO o SELECT count() AS n FROM s;"), nil)
	c.wantStep(flow.Step{Events: oldEvents(0, 1, 5000, 100)}, `o{"n":1} o{"n":2}`)
}

func TestALateRowJoinsTheOpenHoppingWindows(t *testing.T) {
	t.Parallel()
	c := newCellRun(t, compile(t, twoStreams+"INSERT INTO o SELECT windowStart() + count() AS n FROM s WINDOW HOPPING_TIME(2 sec, 1 sec);"), nil)
	c.wantStep(flow.Step{Events: oldEvents(0, 1, 5500), Upto: now}, ``)
	if c.wantStep(flow.Step{Events: oldEvents(0, 1, 4500, 3500), Upto: now + day}, `o{"n":4002} o{"n":5001}`); c.Late != 2 || c.store.Len() > 0 {
		t.Errorf("%d late, %d cells left", c.Late, c.store.Len())
	}
}

func TestHoppingWindowsCloseOverManySteps(t *testing.T) {
	t.Parallel()
	keys := testsize.Of(9000, 100_000)
	c := newCellRun(t, compile(t, twoStreams+"INSERT INTO o SELECT k, sum(v) AS v FROM s WINDOW HOPPING_TIME(2 sec, 1 sec) GROUP BY k;"), nil)
	var events []flow.Event
	var want []string
	for k := range keys {
		events = append(events, event(500, fmt.Sprintf(`{"k":%d,"v":1}`, k)), event(1500, fmt.Sprintf(`{"k":%d,"v":2}`, k)))
		for v := range 3 {
			want = append(want, fmt.Sprintf(`o{"k":%d,"v":%d}`, k, v+1))
		}
	}
	c.do(0, events...)
	got := c.do(endOfTime)
	slices.Sort(got)
	// Each of the two cells of a key is written once, read by two windows and deleted.
	if slices.Sort(want); !slices.Equal(got, want) || c.steps < 4 || c.store.Len() > 0 || c.cellsWritten > 5*keys || c.store.scanned > 6*keys {
		t.Errorf("%d rows in %d steps; cells: %d left, %d written, %d scanned", len(got), c.steps, c.store.Len(), c.cellsWritten, c.store.scanned)
	}
}

func TestWindowsFollowTheirZone(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ window, at, want string }{
		{"TUMBLING_TIME(1 week)", "2026-01-04T23:00:00Z", "12-29 00:00 168h"},
		{"TUMBLING_TIME(1 week, 'Asia/Kolkata')", "2026-01-04T23:00:00Z", "01-04 18:30 168h"},
		{"TUMBLING_TIME(1 day, 'Europe/Berlin')", "2026-03-29T12:00:00Z", "03-28 23:00 23h"},
		{"TUMBLING_TIME(1 month, 'Europe/Berlin')", "2026-09-30T22:00:00Z", "09-30 22:00 745h"},
		{"HOPPING_TIME(2 days, 1 day, 'Europe/Berlin')", "2026-10-24T12:00:00Z", "10-22 22:00 48h, 10-23 22:00 49h"},
		{"TUMBLING_TIME(1 day, 'America/Sao_Paulo')", "2018-11-04T03:00:00Z", "11-04 03:00 23h"}, // midnight was skipped
		{"TUMBLING_TIME(1 day, 'America/Sao_Paulo')", "2018-02-18T02:30:00Z", "02-17 02:00 25h"}, // the last hour was repeated
		{"TUMBLING_TIME(1 day, 'America/Havana')", "2023-11-05T04:30:00Z", "11-05 04:00 25h"},    // the first hour was repeated
	} {
		at, err := time.Parse(time.RFC3339, c.at)
		if err != nil {
			t.Fatal(err)
		}
		plan := compile(t, twoStreams+"INSERT INTO o SELECT windowStart() AS a, eventTimestamp() + count() AS b FROM s WINDOW "+c.window+";")
		var got []string
		for _, row := range newCellRun(t, plan, nil).do(2*now, event(at.UnixMilli(), `{}`)) {
			var start, end int64
			if _, err := fmt.Sscanf(row, `o{"a":%d,"b":%d}`, &start, &end); err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprintf("%s %gh", time.UnixMilli(start).UTC().Format("01-02 15:04"), float64(end-start)/3_600_000))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s at %s: %q, want %s", c.window, c.at, got, c.want)
		}
	}
}

func TestPatternsOfLanguage1OutOfOrder(t *testing.T) {
	t.Parallel()
	const pair = "a=s[v == 0] -> b=s[v == 1] -> c=s[v == 2] AND d=s[v == 3]"
	for _, c := range []struct {
		pattern string
		times   []int64 // event times in arrival order; v is the index
		matches int
	}{
		{pair, []int64{10, 20, 40, 30}, 1},
		{pair, []int64{10, 20, 40, 15}, 0},
		{"a=s[v == 1] -> NOT s[v == 0] FOR 1 sec", []int64{20, 10}, 0},
		{"a=s[v == 1] -> NOT s[v == 0] FOR 1 sec", []int64{9000, 10}, 1},
	} {
		run := newCellRun(t, compile(t, mixedStream+"INSERT INTO o SELECT a.v AS v FROM "+c.pattern+";"), nil)
		var events []flow.Event
		for i, at := range c.times {
			events = append(events, timedEvent(10_000, at, fmt.Sprintf(`{"v":%d}`, i)))
		}
		if rows := run.processInRandomSteps(1, events); len(rows) != c.matches {
			t.Errorf("%s at %v: %q", c.pattern, c.times, rows)
		}
	}
}

func TestAddedInputGetsFullIdleTimeout(t *testing.T) {
	t.Parallel()
	const program = "@App:idle('1 min') " + twoStreams + countQuery
	c := newCellRun(t, compile(t, program), nil)
	c.wantStep(flow.Step{Upto: now - day}, ``)
	c.wantStep(flow.Step{Upto: now - 1}, ``)
	c.redeploy(program + leftJoinQuery)
	c.wantStep(flow.Step{Events: oldEvents(0, 1, 100, 5000), Upto: now}, `o{"n":1}`)
	c.wantStep(flow.Step{Events: oldEvents(1, 1, 200), Upto: now + 59_999}, `alone{"v":1}`)
}

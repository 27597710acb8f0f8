package flow_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// A state with rows buffered by an output rate is refused by a program whose rows have other fields, or whose rate belongs to another query.
func TestOutputRateStateOfAnotherProgramIsRefused(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (a LONG); INSERT INTO last SELECT a FROM s OUTPUT LAST EVERY 1 sec; INSERT INTO all SELECT a FROM s;`).New()
	runStep(run, 0, event(5, `{"a": 1}`))
	for _, next := range []string{
		`CREATE STREAM s (a LONG, b LONG, c LONG); INSERT INTO last SELECT a, b, c FROM s OUTPUT LAST EVERY 1 sec; INSERT INTO all SELECT a FROM s;`,
		`CREATE STREAM s (a LONG); INSERT INTO last SELECT a FROM s; INSERT INTO all SELECT count() AS a FROM s OUTPUT LAST EVERY 1 sec;`,
		`CREATE STREAM s (a LONG); INSERT INTO last SELECT a FROM s; INSERT INTO all SELECT a FROM s OUTPUT LAST EVERY 1 sec;`,
	} {
		plan := compile(t, next)
		resumed, err := plan.Resume(run.State())
		if errors.Is(err, flow.ErrState) {
			continue
		}
		rows, _ := runStep(resumed, 20_000)
		t.Errorf("%s\naccepted the state of another program, and gives %q", next, rows)
	}
}

// A trigger whose schedule has changed follows the new schedule after resuming from the old state.
func TestResumedTriggerFollowsNewSchedule(t *testing.T) {
	t.Parallel()
	program := func(at string) *flow.Plan {
		return compile(t, `CREATE TRIGGER tick WITH (`+at+`); INSERT INTO out SELECT eventTimestamp() AS at FROM tick;`)
	}
	times := []string{"expression = '* * * * *'", "interval = 1 sec", "expression = 'start'"}
	for _, before := range times {
		for _, after := range times {
			if before == after {
				continue
			}
			run := program(before).New()
			run.Do(&flow.Step{Now: 1000})
			run, err := program(after).Resume(run.State())
			if err != nil {
				t.Fatal(err)
			}
			if after != times[2] && run.MillisUntilDue() == 0 {
				t.Errorf("%s after %s: no wake-up is scheduled for the next row", after, before)
			}
			rows := 0
			for now := int64(1001); now < 4000; now += 500 {
				rows += len(run.Do(&flow.Step{Now: now}).Rows)
			}
			if want := map[string]int{times[0]: 0, times[1]: 2, times[2]: 1}[after]; rows != want {
				t.Errorf("%s after %s: %d rows, want %d", after, before, rows, want)
			}
		}
	}
}

// The output of one event is bounded: joining a long text with many rows ends in an error for that event.
func TestOutputOfOneEventIsBounded(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM a (x LONG); CREATE STREAM b (text STRING);
INSERT INTO out SELECT a.x AS x, b.text AS text FROM a WINDOW SLIDING_LENGTH(1000) JOIN b ON a.x > 0;`).New()
	var events []flow.Event
	for range 200 {
		events = append(events, event(5, `{"x": 1}`))
	}
	long := event(6, `{"text": "`+strings.Repeat("x", 1<<20)+`"}`)
	long.Input = 1
	out := run.Do(&flow.Step{Events: append(events, long)})
	bytes := 0
	for _, row := range out.Rows {
		bytes += len(row.Text)
	}
	if bytes > 70<<20 || !slices.ContainsFunc(out.Faults, func(f flow.Fault) bool { return f.Event == 200 }) {
		t.Errorf("%d rows of one event have %d bytes, faults %v", len(out.Rows), bytes, out.Faults)
	}
}

// A join's length window stores the keys of its rows to keep their order. They count towards the state limit, also after a restart.
func TestJoinKeysCountTowardsStateLimit(t *testing.T) {
	t.Parallel()
	plan := compile(t, `CREATE STREAM a (k STRING); CREATE STREAM b (k STRING);
INSERT INTO out SELECT a.k AS k FROM a WINDOW SLIDING_LENGTH(100000) JOIN b ON a.k == b.k;`)
	run := plan.NewSmall()
	one := event(5, `{"k": "`+strings.Repeat("k", 1000)+`"}`)
	runStep(run, 0, slices.Repeat([]flow.Event{one}, 3000)...)
	state := run.State()
	if state.Size() > flow.MaxStateBytes*11/10 || run.Faults == 0 {
		t.Errorf("the state has %d bytes, and %d rows were refused", state.Size(), run.Faults)
	}
	again, err := plan.Resume(state)
	if err != nil {
		t.Fatal(err)
	}
	again.MaxBytes = run.MaxBytes
	if _, faults := runStep(again, 0, one); len(faults) != 1 {
		t.Error("after a restart there is room for another row")
	}
}

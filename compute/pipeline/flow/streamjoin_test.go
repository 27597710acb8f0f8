package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// TestStreamJoinMatchesNaiveModel lets random rows of two streams arrive in a random order, in steps with restarts in between, and compares with all
// pairs whose times are near enough.
func TestStreamJoinMatchesNaiveModel(t *testing.T) {
	t.Parallel()
	plan := compile(t, `@App:lateness('1 sec') CREATE STREAM a (k STRING, id LONG); CREATE STREAM b (k STRING, id LONG);
INSERT INTO out SELECT x.id AS a, y.id AS b FROM a[id % 7 != 0] WINDOW SLIDING_TIME(2 sec) AS x JOIN b WINDOW SLIDING_TIME(500 ms) AS y ON x.k == y.k AND x.id != y.id + 1;`)
	for seed := range uint64(100) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		type inputEvent struct {
			input, id int
			at        int64
			k         string
		}
		var all []inputEvent
		at := int64(1_000_000)
		for id := range rnd.IntN(120) {
			at += rnd.Int64N(100)
			all = append(all, inputEvent{rnd.IntN(2), id, at - rnd.Int64N(900), string(rune('a' + rnd.IntN(3)))})
		}
		run := plan.New()
		var got, want []string
		for i, e := range all {
			rows, faults := runStep(run, 0, flow.Event{Input: e.input, Origin: 1, At: at, Time: e.at, Payload: fmt.Appendf(nil, `{"k": %q, "id": %d}`, e.k, e.id)})
			if len(faults) > 0 {
				t.Fatal(faults)
			}
			if got = append(got, rows...); rnd.IntN(3) == 0 {
				var err error
				if run, err = plan.Resume(run.State()); err != nil {
					t.Fatal(err)
				}
			}
			for _, o := range all[:i] {
				a, b := e, o
				if a.input == 1 {
					a, b = b, a
				}
				near := a.at <= b.at && b.at-a.at < 2000 || b.at < a.at && a.at-b.at < 500
				if a.input == 0 && b.input == 1 && a.k == b.k && a.id%7 != 0 && a.id != b.id+1 && near {
					want = append(want, fmt.Sprintf(`out{"a":%d,"b":%d}`, a.id, b.id))
				}
			}
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) || run.Late > 0 {
			t.Fatalf("seed %d: %d late\n%s\nwant\n%s", seed, run.Late, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if runStep(run, at+100_000); run.State().Size() > 100 {
			t.Fatalf("seed %d: %d bytes are left", seed, run.State().Size())
		}
	}
}

// A step reports the index of an event that is late for one query. A query without a window still processes it.
func TestStepReportsIndexesOfLateEvents(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (v LONG); INSERT INTO all SELECT v FROM s; INSERT INTO sums SELECT sum(v) AS v FROM s WINDOW TUMBLING_TIME(1 sec);`).New()
	out := run.Do(&flow.Step{Events: []flow.Event{event(1000, `{"v": 1}`), event(9000, `{"v": 2}`), {Origin: 1, At: 9001, Time: 1500, Payload: []byte(`{"v": 3}`)}}})
	if !slices.Equal(out.Late, []int{2}) || len(out.Rows) != 4 {
		t.Errorf("%v late, %d rows", out.Late, len(out.Rows))
	}
}

// Windows with many groups close over several steps (transactions), each with a bounded number of rows.
func TestRowLimitSplitsSteps(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (k LONG); INSERT INTO n SELECT k, count() AS n FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY k;`).New()
	var events []flow.Event
	for second := range 5 {
		for k := range 3000 {
			events = append(events, event(int64(second)*1000+1, fmt.Sprintf(`{"k": %d}`, k)))
		}
	}
	events = append(events, event(100_000, `{"k": 1}`))
	rows, steps := 0, 0
	for more := true; more; steps++ {
		out := run.Do(&flow.Step{Events: events})
		if events, more, rows = events[out.Consumed:], out.More, rows+len(out.Rows); len(out.Rows) > 11_000 {
			t.Fatalf("%d rows at once", len(out.Rows))
		}
	}
	if rows != 15_000 || steps < 2 || run.Events != 15_001 {
		t.Errorf("%d rows in %d steps of %d events", rows, steps, run.Events)
	}
}

// A join that compares each row with thousands of others is split into several steps.
func TestWorkLimitSplitsSteps(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (k LONG); INSERT INTO o SELECT x.k AS k FROM s WINDOW SLIDING_TIME(1 min) AS x JOIN s AS y ON x.k + 2999 == y.k;`).New()
	var events []flow.Event
	for k := range 3000 {
		events = append(events, event(int64(k+1), fmt.Sprintf(`{"k": %d}`, k)))
	}
	rows, steps := 0, 0
	for ; len(events) > 0; steps++ {
		out := run.Do(&flow.Step{Events: events})
		events, rows = events[out.Consumed:], rows+len(out.Rows)
	}
	if rows != 1 || steps < 3 {
		t.Errorf("%d rows in %d steps", rows, steps)
	}
}

func BenchmarkJoin(b *testing.B) {
	benchmark(b, `@App:lateness('0 ms') CREATE STREAM s (k STRING, v DOUBLE); INSERT INTO out SELECT x.k AS k, y.v AS v FROM s[v > 100] WINDOW SLIDING_TIME(100 ms) AS x JOIN s[v < 60] AS y ON x.k == y.k;`)
}

package flow_test

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// TestLargeResultsArriveWhole releases more rows at once than a step (one transaction) may emit for one event. Each row must
// arrive exactly once, although the run resumes from its stored state after each step, as after a crash.
func TestLargeResultsArriveWhole(t *testing.T) {
	t.Parallel()
	const groups = 33_000
	for name, query := range map[string]string{
		"tumbling": "k, count() AS n FROM s WINDOW TUMBLING_TIME(1 min) GROUP BY k",
		"session":  "k, count() AS n FROM s WINDOW SESSION(1 min) GROUP BY k",
		"length":   "k, count() AS n FROM s WINDOW TUMBLING_LENGTH(33000) GROUP BY k",
		"rate":     "k, 1 AS n FROM s OUTPUT ALL EVERY 1 min",
		"absence":  "a.k AS k, 1 AS n FROM EVERY a=s[k >= 0] -> NOT s[k == a.k] FOR 1 min",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			plan := compile(t, "CREATE STREAM s (k LONG); INSERT INTO o SELECT "+query+"; INSERT INTO last SELECT k FROM s[k < 0];")
			var events []flow.Event
			for k := range groups {
				events = append(events, event(1, fmt.Sprintf(`{"k":%d}`, k)))
			}
			events = append(events, event(1_000_000, `{"k":-1}`))
			run, seen := plan.New(), map[string]int{}
			for more := true; more; {
				out := run.Do(&flow.Step{Events: events})
				if len(out.Faults) > 0 {
					t.Fatalf("%d faults, the first: %v", len(out.Faults), out.Faults[0].Err)
				}
				for _, row := range out.Rows {
					seen[row.Into.Name+string(row.Text)]++
				}
				var err error
				if run, err = plan.Resume(run.State()); err != nil {
					t.Fatal(err)
				}
				events, more = events[out.Consumed:], out.More
			}
			for k := range groups {
				if row := fmt.Sprintf(`o{"k":%d,"n":1}`, k); seen[row] != 1 {
					t.Fatalf("%s came %d times", row, seen[row])
				}
			}
			if len(seen) != groups+1 || seen[`last{"k":-1}`] != 1 || run.State().Size() > 200 {
				t.Errorf("%d different rows, the last event came %d times, %d bytes of state", len(seen), seen[`last{"k":-1}`], run.State().Size())
			}
		})
	}
}

// Count-based windows that fill while an earlier one is still emitting its results are emitted in order.
func TestCountWindowsEmitInOrder(t *testing.T) {
	t.Parallel()
	const rows = 20_000
	plan := compile(t, `CREATE STREAM s (l OBJECT); INSERT INTO o SELECT e.value AS k FROM s#list:tokenize(l) AS e WINDOW TUMBLING_LENGTH(9000) GROUP BY e.value;`)
	list := []byte(`{"l":[`)
	for k := range rows {
		list = fmt.Appendf(list, "%d,", 100_000+k)
	}
	list = append(list[:len(list)-1], "]}"...)
	run, events, next := plan.New(), []flow.Event{event(1, string(list))}, 100_000
	for more := true; more; {
		out := run.Do(&flow.Step{Events: events})
		for _, row := range out.Rows {
			if want := fmt.Sprintf(`{"k":%d}`, next); string(row.Text) != want {
				t.Fatalf("got %s, want %s", row.Text, want)
			}
			next++
		}
		events, more = events[out.Consumed:], out.More
	}
	if next != 118_000 {
		t.Errorf("%d rows, want those of two windows", next-100_000)
	}
}

package flow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// Sessions and absence patterns emit rows whose event time has already passed. A downstream window must wait for these rows,
// and not count them as late.
func TestDownstreamWindowWaitsForSessionsAndAbsences(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ first, want string }{
		{`SELECT count() AS n FROM s WINDOW SESSION(30 sec)`, `out{"n":1}`},
		{`SELECT a.v AS n FROM EVERY (a=s[v == 1]) -> NOT s[v == 2] FOR 30 sec`, `out{"n":1}`},
	} {
		plan := compile(t, `@App:lateness('0 ms') CREATE STREAM s (v LONG); INSERT INTO between `+c.first+`;
INSERT INTO out SELECT count() AS n FROM between WINDOW TUMBLING_TIME(1 sec);`)
		run := plan.New()
		rows, _ := runStep(run, 0, event(1000, `{"v": 1}`))
		for at := int64(2000); at < 100_000; at += 700 {
			more, _ := runStep(run, at)
			rows = append(rows, more...)
			if run, _ = plan.Resume(run.State()); run == nil {
				t.Fatal("the state is refused")
			}
		}
		if !slices.Equal(rows, []string{c.want}) || run.Late != 0 || run.MillisUntilDue() != 0 {
			t.Errorf("%s: %q, %d late, waits %d", c.first, rows, run.Late, run.MillisUntilDue())
		}
	}
}

// When one query refuses a row because its state is full, another query that reads the same row still gets it.
func TestStateLimitInOneQueryDoesNotAffectOthers(t *testing.T) {
	t.Parallel()
	r := compile(t, `CREATE STREAM s (v STRING); INSERT INTO all SELECT v FROM s;
INSERT INTO kinds SELECT distinctCount(v) AS n FROM all WINDOW TUMBLING_TIME(1 hour); INSERT INTO out SELECT str:length(v) AS n FROM all;`).NewSmall()
	got := 0
	for i := range 30 {
		rows, _ := runStep(r, 0, event(1, fmt.Sprintf(`{"v":"%d%s"}`, i, strings.Repeat("x", flow.MaxStateBytes/20))))
		got += len(rows)
	}
	if got != 30 || r.Faults == 0 {
		t.Errorf("%d rows, %d faults", got, r.Faults)
	}
}

// Replacing each group's short text by a long one counts towards the state limit.
func TestGrowingValuesCountTowardsStateLimit(t *testing.T) {
	t.Parallel()
	for _, window := range []string{"TUMBLING_TIME(1 hour)", "SESSION(1 hour)"} {
		r := compile(t, `CREATE STREAM s (k LONG, v STRING); INSERT INTO out SELECT k, v FROM s WINDOW `+window+` GROUP BY k;`).NewSmall()
		for i := range 60 {
			runStep(r, 0, event(1, fmt.Sprintf(`{"k":%d,"v":"a"}`, i)))
		}
		for i := range 60 {
			runStep(r, 0, event(2, fmt.Sprintf(`{"k":%d,"v":"%s"}`, i, strings.Repeat("x", flow.MaxStateBytes/20))))
		}
		if n := r.State().Size(); n > flow.MaxStateBytes*5/4 || r.Faults < 40 {
			t.Errorf("%s: the state has %d bytes, with %d faults", window, n, r.Faults)
		}
	}
}

// A pattern without EVERY matches only once, but a partial match that expires does not count: the pattern starts again.
func TestSingleMatchPatternRestartsAfterTimeout(t *testing.T) {
	t.Parallel()
	plan := compile(t, `@App:lateness('0 ms') CREATE STREAM s (v LONG); INSERT INTO out SELECT a.v AS a, b.v AS b FROM a=s[v < 10] -> b=s[v > 10] WITHIN 1 sec;`)
	run := plan.New()
	var got []string
	for i, v := range []int{1, 2, 11, 3, 12, 4, 13} {
		rows, _ := runStep(run, 0, event([]int64{1000, 5000, 5500, 5600, 5700, 5800, 5900}[i], fmt.Sprintf(`{"v":%d}`, v)))
		got = append(got, rows...)
		run, _ = plan.Resume(run.State())
	}
	if !slices.Equal(got, []string{`out{"a":2,"b":11}`}) {
		t.Errorf("%q", got)
	}
}

// After an absence (NOT ... FOR), a pattern continues with the first matching row after that period.
func TestPatternContinuesAfterAbsence(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (k STRING, v LONG);
INSERT INTO out SELECT a.k AS k, c.v AS v FROM EVERY (a=s[v == 1]) -> NOT s[v == 2 AND k == a.k] FOR 5 sec -> c=s[v > 2 AND k == a.k];`).New()
	rows, _ := runStep(run, 0, event(1000, `{"k":"a","v":1}`), event(1000, `{"k":"b","v":1}`), event(4000, `{"k":"b","v":2}`), event(5900, `{"k":"a","v":3}`),
		event(6100, `{"k":"a","v":4}`), event(6200, `{"k":"b","v":5}`), event(6300, `{"k":"a","v":6}`))
	if !slices.Equal(rows, []string{`out{"k":"a","v":4}`}) {
		t.Errorf("%q", rows)
	}
}

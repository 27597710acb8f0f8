package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// TestPatternMatchesNaiveModel matches pairs in random events, with restarts in between, and compares the result with a loop over all pairs.
func TestPatternMatchesNaiveModel(t *testing.T) {
	t.Parallel()
	plan := compile(t, `CREATE STREAM s (k STRING, v LONG, id LONG);
INSERT INTO pairs SELECT a.id AS a, b.id AS b, b.k AS k FROM EVERY a=s[v > 5] -> b=s[v < 3 AND k == a.k] WITHIN 2 sec;`)
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		type inputEvent struct {
			at   int64
			k    string
			v    int
			used bool
		}
		var all []inputEvent
		at := int64(1_000_000)
		for range rnd.IntN(100) {
			at += rnd.Int64N(500)
			all = append(all, inputEvent{at: at, k: string(rune('a' + rnd.IntN(2))), v: rnd.IntN(10)})
		}
		run := plan.New()
		var got, want []string
		for i, e := range all {
			rows, faults := runStep(run, 0, event(e.at, fmt.Sprintf(`{"k": %q, "v": %d, "id": %d}`, e.k, e.v, i)))
			if len(faults) > 0 {
				t.Fatal(faults)
			}
			if got = append(got, rows...); rnd.IntN(3) == 0 {
				var err error
				if run, err = plan.Resume(run.State()); err != nil {
					t.Fatal(err)
				}
			}
			for j := range all[:i] {
				if a := &all[j]; !a.used && a.v > 5 && e.v < 3 && a.k == e.k && e.at-a.at <= 2000 {
					a.used = true
					want = append(want, fmt.Sprintf(`pairs{"a":%d,"b":%d,"k":%q}`, j, i, e.k))
				}
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d:\n%s\nwant\n%s", seed, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// NOT ... FOR matches once the watermark reaches the end of its period. The second argument of runStep is the time up to which
// the input is complete. MillisUntilDue is 0 if no timer is pending.
func TestAbsenceMatchesWhenItsPeriodEnds(t *testing.T) {
	t.Parallel()
	plan := compile(t, `@App:lateness('0 ms')
CREATE STREAM s (door STRING, state STRING);
INSERT INTO open SELECT a.door AS door, eventTimestamp() AS at FROM EVERY (a=s[state == 'open']) -> NOT s[state == 'closed' AND door == a.door] FOR 16 sec;`)
	run := plan.New()
	var got []string
	for _, e := range []struct {
		at          int64
		door, state string
	}{{1000, "a", "open"}, {2000, "b", "open"}, {9000, "a", "closed"}, {12_000, "c", "open"}} {
		rows, _ := runStep(run, 0, event(e.at, fmt.Sprintf(`{"door": %q, "state": %q}`, e.door, e.state)))
		got = append(got, rows...)
		run, _ = plan.Resume(run.State())
	}
	if len(got) > 0 || run.MillisUntilDue() == 0 {
		t.Errorf("too early: %q, %d", got, run.MillisUntilDue())
	}
	rows, _ := runStep(run, 18_000)
	if want := []string{`open{"at":18000,"door":"b"}`}; !slices.Equal(rows, want) {
		t.Errorf("%q", rows)
	}
	rows, _ = runStep(run, 40_000)
	if want := []string{`open{"at":28000,"door":"c"}`}; !slices.Equal(rows, want) || run.MillisUntilDue() != 0 || run.State().Size() > 100 {
		t.Errorf("%q, then %d", rows, run.MillisUntilDue())
	}
}

// A row that arrives after a pattern's final absence period, but before the watermark has passed it, does not affect the match.
func TestRowsAfterAnAbsence(t *testing.T) {
	t.Parallel()
	for pattern, want := range map[string]string{
		"EVERY a=s[v > 0]+ -> NOT s[v == 0] FOR 1 sec":              `o{"v":1} o{"v":2}`,
		"EVERY a=s[v > 0]+ -> NOT s[v == 0] FOR 1 sec WITHIN 1 sec": `o{"v":1} o{"v":2}`,
		"EVERY a=s[v > 0] -> NOT s[v == 0] FOR 1 sec WITHIN 1 sec":  `o{"v":1} o{"v":2}`,
		"a=s[v > 0] -> NOT s[v == 0] FOR 1 sec WITHIN 1 sec":        `o{"v":1}`,
	} {
		run := compile(t, `CREATE STREAM s (v LONG); INSERT INTO o SELECT a.v AS v FROM `+pattern+`;`).New()
		rows, faults := runStep(run, 9000, event(1000, `{"v": 1}`), event(2100, `{"v": 2}`), event(3200, `{"v": 0}`))
		if got := strings.Join(rows, " "); got != want || len(faults) > 0 {
			t.Errorf("%s gives %q %v, want %q", pattern, got, faults, want)
		}
	}
}

func TestPatternWithoutEveryMatchesOnce(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (v LONG);
INSERT INTO up SELECT a.v AS a, b.v AS b, c.v AS c FROM a=s -> b=s[v > a.v] -> c=s[v > b.v];`).New()
	var events []flow.Event
	for i, v := range []int{3, 1, 5, 4, 7, 1, 2, 3} {
		events = append(events, event(int64(i+1), fmt.Sprintf(`{"v": %d}`, v)))
	}
	if rows, _ := runStep(run, 0, events...); !slices.Equal(rows, []string{`up{"a":3,"b":5,"c":7}`}) {
		t.Errorf("%q", rows)
	}
}

func BenchmarkPattern(b *testing.B) {
	benchmark(b, `CREATE STREAM s (k STRING, v DOUBLE); INSERT INTO out SELECT a.k AS k, b.v AS v FROM EVERY a=s[v > 100] -> b=s[v > 60 AND k == a.k] WITHIN 5 sec;`)
}

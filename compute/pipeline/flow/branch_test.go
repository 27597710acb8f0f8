package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

type patternEvent struct {
	at   int64
	k, v int
}

// TestBranchingPatternsMatchNaiveModels runs patterns over random rows, with restarts in between, and compares the matches with
// those of naive implementations.
func TestBranchingPatternsMatchNaiveModels(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		query string
		naive func(all []patternEvent) []string
	}{
		"several": {`SELECT a[0].id AS first, a.id AS last, b.id AS after FROM EVERY a=s[v > 6]<2:3> -> b=s[v < 3]`, naiveRepetition},
		"runs":    {`SELECT a.id AS first, b[last].id AS last, c.id AS after FROM EVERY a=s[v > 4], b=s[v > 4]+, c=s[v < 5]`, naiveSequence},
		"both":    {`SELECT a.id AS first, b.id AS last, c.id AS after FROM EVERY a=s[v > 6] -> b=s[v == 1 AND k == a.k] AND c=s[v == 2 AND k == a.k] WITHIN 2 sec`, naiveConjunction},
		"absent":  {`SELECT a[0].id AS first, a.id AS last, b.id AS after FROM EVERY (a=s[v > 6]+ -> NOT s[v < 3] FOR 1 sec -> b=s[v < 9])`, naiveAbsence},
	} {
		plan := compile(t, "CREATE STREAM s (k LONG, v LONG, id LONG); INSERT INTO o "+c.query+";")
		matches := 0
		for seed := range uint64(100) {
			rnd, at := rand.New(rand.NewPCG(seed, 4)), int64(1_000_000)
			var all []patternEvent
			for range rnd.IntN(80) {
				at += rnd.Int64N(600)
				all = append(all, patternEvent{at, rnd.IntN(2), rnd.IntN(10)})
			}
			run := plan.New()
			var got []string
			for i, e := range all {
				rows, faults := runStep(run, 0, event(e.at, fmt.Sprintf(`{"k": %d, "v": %d, "id": %d}`, e.k, e.v, i)))
				if len(faults) > 0 {
					t.Fatal(faults)
				}
				if got = append(got, rows...); rnd.IntN(3) == 0 {
					var err error
					if run, err = plan.Resume(run.State()); err != nil {
						t.Fatal(err)
					}
				}
			}
			want := c.naive(all)
			if matches += len(want); !slices.Equal(got, want) {
				t.Fatalf("%s, seed %d: %v\n%s\nwant\n%s", name, seed, all, strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		}
		if matches < 50 {
			t.Errorf("%s: %d matches", name, matches)
		}
	}
}

func matchRow(first, last, after int) string {
	return fmt.Sprintf(`o{"after":%d,"first":%d,"last":%d}`, after, first, last)
}

func naiveRepetition(all []patternEvent) (out []string) {
	var open [][]int
	for i, e := range all {
		switch {
		case e.v < 3:
			open = slices.DeleteFunc(open, func(ids []int) bool {
				if len(ids) > 1 {
					out = append(out, matchRow(ids[0], ids[len(ids)-1], i))
				}
				return len(ids) > 1
			})
		case e.v > 6 && len(open) > 0 && len(open[len(open)-1]) < 3:
			open[len(open)-1] = append(open[len(open)-1], i)
		case e.v > 6:
			open = append(open, []int{i})
		}
	}
	return out
}

func naiveSequence(all []patternEvent) (out []string) {
	for i, e := range all {
		for first := 0; e.v < 5 && first < i-1; first++ {
			if !slices.ContainsFunc(all[first:i], func(e patternEvent) bool { return e.v < 5 }) {
				out = append(out, matchRow(first, i-1, i))
			}
		}
	}
	return out
}

func naiveConjunction(all []patternEvent) (out []string) {
	for i := range all {
		for first, a := range all[:i] {
			one, two := -1, -1
			for j := first + 1; j <= i && a.v > 6 && all[j].at-a.at <= 2000; j++ {
				if e := all[j]; e.k == a.k && e.v == 1 && one < 0 {
					one = j
				} else if e.k == a.k && e.v == 2 && two < 0 {
					two = j
				}
			}
			if min(one, two) >= 0 && max(one, two) == i {
				out = append(out, matchRow(first, one, two))
			}
		}
	}
	return out
}

func naiveAbsence(all []patternEvent) (out []string) {
	first, last := -1, -1
	for i, e := range all {
		switch over := first >= 0 && e.at >= all[last].at+1000; {
		case over && e.v < 9:
			out = append(out, matchRow(first, last, i))
			first = -1
		case over:
		case first >= 0 && e.v < 3:
			first = -1
		case e.v > 6 && first < 0:
			first, last = i, i
		case e.v > 6:
			last = i
		}
	}
	return out
}

// A partial match that outgrows the state limit causes faults (per-event errors), and the state stays bounded.
func TestLongPatternsAreBounded(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (v OBJECT); INSERT INTO o SELECT a[0].v AS v FROM EVERY a=s+ -> b=s[v IS NULL];`).NewSmall()
	long := event(1, fmt.Sprintf(`{"v": {"x": %q}}`, strings.Repeat("a", 100_000)))
	faults := 0
	for range 40 {
		_, failed := runStep(run, 0, long)
		faults += len(failed)
	}
	if faults < 10 || run.State().Size() > 2*flow.MaxStateBytes {
		t.Errorf("%d faults, %d bytes", faults, run.State().Size())
	}
}

// A pattern without EVERY matches only once. If its first row exceeds the state limit, a later row can still start the match.
func TestSingleMatchPatternStartsAfterOversizedRow(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"a=s -> b=s[v == 'b']", "a=s+ -> b=s[v == 'b']"} {
		run := compile(t, `CREATE STREAM s (v STRING); INSERT INTO o SELECT b.v AS v FROM `+pattern+`;`).NewSmall()
		_, faults := runStep(run, 0, event(1, fmt.Sprintf(`{"v": %q}`, strings.Repeat("a", flow.MaxStateBytes))))
		rows, _ := runStep(run, 0, event(2, `{"v": "a"}`), event(3, `{"v": "b"}`))
		if len(faults) != 1 || len(rows) != 1 {
			t.Errorf("%s: %d faults, then %q", pattern, len(faults), rows)
		}
	}
}

package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

// TestJoinsByAnyField updates, deletes and joins documents by a non-key field, and compares the results with a naive model.
// Events come in steps (transactions) of random length. Documents are stored only when a step ends, so joins must see its
// pending writes.
func TestJoinsByAnyField(t *testing.T) {
	t.Parallel()
	plan := compile(t, `@App:placement('one') CREATE STREAM s (machine LONG, more LONG); CREATE TABLE counts (machine LONG, n LONG);
UPDATE OR INSERT INTO counts SET n = counts.n + more ON counts.machine == machine SELECT machine, more, 1 AS n FROM s[more < 3];
DELETE counts ON counts.machine == machine AND counts.n > 40 SELECT machine FROM s;
INSERT INTO seen SELECT c.n AS n FROM s JOIN counts[n > 2] AS c ON c.machine == s.machine;
INSERT INTO above SELECT s.machine AS machine, c.machine AS other FROM counts AS c JOIN s ON c.n > s.more * 20;`)
	for seed := range uint64(60) {
		rnd := rand.New(rand.NewPCG(seed, 5))
		tables, run, counts := map[string]value.Value{}, plan.New(), map[int]int{}
		var got, want []string
		for range 30 {
			var events []flow.Event
			for range rnd.IntN(9) {
				machine, more := rnd.IntN(3), rnd.IntN(4)
				events = append(events, event(1, fmt.Sprintf(`{"machine": %d, "more": %d}`, machine, more)))
				if more < 3 && counts[machine] > 0 {
					counts[machine] += more
				} else if more < 3 {
					counts[machine] = 1
				}
				if counts[machine] > 40 {
					delete(counts, machine)
				}
				if counts[machine] > 2 {
					want = append(want, fmt.Sprintf(`seen{"n":%d}`, counts[machine]))
				}
				for other, n := range counts {
					if n > more*20 {
						want = append(want, fmt.Sprintf(`above{"machine":%d,"other":%d}`, machine, other))
					}
				}
			}
			out := run.Do(&flow.Step{Events: events, Find: findIn(tables), Random: rnd.Uint64})
			for _, row := range out.Rows {
				if doc := mustParse(t, string(row.Text)); row.Into.Table {
					applyTableChange(tables, row.Change, doc)
				} else {
					got = append(got, row.Into.Name+string(row.Text))
				}
			}
			if len(out.Faults) > 0 {
				t.Fatal(out.Faults)
			}
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) || len(tables) != len(counts) {
			t.Fatalf("seed %d: %d rows, want %d; %v, want %v\n%q\n%q", seed, len(got), len(want), tables, counts, got, want)
		}
	}
}

// applyTableChange applies an output row for a table to the documents.
func applyTableChange(tables map[string]value.Value, change pipeline.Change, doc value.Value) {
	key, _ := doc.Get("_key")
	switch change {
	case pipeline.Remove:
		delete(tables, key.Str())
	case pipeline.Patch:
		for _, m := range doc.Members() {
			tables[key.Str()] = tables[key.Str()].With(m.Name, m.Value)
		}
	default:
		tables[key.Str()] = doc
	}
}

// Without an index, a join with more documents than a step may scan fails for each event.
func TestLargeTablesNeedAnIndex(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (k LONG); CREATE TABLE t (k LONG); INSERT INTO o SELECT t.k AS k FROM s JOIN t ON t.k == s.k;`).New()
	for indexed, want := range map[bool]int{true: 0, false: 2} {
		out := run.Do(&flow.Step{Events: []flow.Event{event(1, `{"k": 1}`), event(2, `{"k": 1}`)}, Find: func(_, field string, _ value.Value, visit func(value.Value) bool) (bool, error) {
			for n := 0; field == "" && visit(value.Object(value.Member{Name: "k", Value: value.Int(int64(n))})); n++ {
			}
			return indexed || field == "", nil
		}})
		if len(out.Faults) != want {
			t.Errorf("index %v: %v", indexed, out.Faults)
		}
	}
}

// If an index returns more documents than one row may examine, the join reports a fault instead of silently omitting matches.
func TestJoinWithTooManyCandidatesIsFault(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (k LONG); CREATE TABLE t (k LONG, n LONG); INSERT INTO o SELECT t.n AS n FROM s JOIN t ON t.k == s.k AND t.n > 9990;`).New()
	for documents, want := range map[int][2]int{10_000: {9, 0}, 10_010: {0, 1}} {
		out := run.Do(&flow.Step{Events: []flow.Event{event(1, `{"k": 1}`)}, Find: func(_, _ string, is value.Value, visit func(value.Value) bool) (bool, error) {
			for n := 0; n < documents && visit(value.Object(value.Member{Name: "k", Value: is}, value.Member{Name: "n", Value: value.Int(int64(n))})); n++ {
			}
			return true, nil
		}})
		if got := [2]int{len(out.Rows), len(out.Faults)}; got != want {
			t.Errorf("%d documents give %d rows and %d faults, want %v", documents, got[0], got[1], want)
		}
	}
}

package flow_test

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

// TestClauseExamples runs the example of each part of the language: with a restart after each event, and all at once.
func TestClauseExamples(t *testing.T) {
	t.Parallel()
	for _, c := range pipeline.Clauses() {
		plan := compile(t, "@App:lateness('0 ms') "+pipeline.ExamplePrelude+c.Example)
		var events []flow.Event
		for _, line := range c.Events {
			at, rest, _ := strings.Cut(line, " ")
			stream, row, _ := strings.Cut(rest, " ")
			ms, err := strconv.ParseInt(at, 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			input := slices.IndexFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Name == stream })
			events = append(events, flow.Event{Input: input, Origin: 1, At: 1_000_000 + ms, Payload: []byte(row)})
		}
		for _, restartEach := range []bool{false, true} {
			got := runExample(t, plan, events, restartEach)
			if !slices.Equal(got, c.Rows) {
				t.Errorf("%s, with restarts %v, gives %q, want %q", c.Name, restartEach, got, c.Rows)
			}
		}
	}
}

// runExample returns the output rows for the events. Each step is one transaction; upto is the time up to which the input is
// complete, or 0 if that is unknown. With restartEach, the state is reloaded from the store after each step.
func runExample(t *testing.T, plan *flow.Plan, events []flow.Event, restartEach bool) (rows []string) {
	run, tables := newCellRun(t, plan, nil), map[string]value.Value{"press": mustParse(t, `{"_key": "press", "most": 10, "readings": 7}`)}
	step := func(upto int64, events ...flow.Event) {
		run.table.Begin(&run.store)
		out := run.Do(&flow.Step{Events: events, Upto: upto, Now: 5, Find: findIn(tables)})
		for _, f := range out.Faults {
			t.Error(f)
		}
		for _, row := range out.Rows {
			rows = append(rows, row.Into.Name+" "+string(row.Text))
			doc := mustParse(t, string(row.Text))
			if row.Into.Table {
				applyTableChange(tables, row.Change, doc)
			}
		}
		if run.commit(); restartEach {
			run.reopen()
		}
	}
	if !restartEach {
		step(1_010_000, events...)
		return rows
	}
	for _, e := range events {
		step(0, e)
	}
	step(1_010_000)
	return rows
}

// findIn returns a Step.Find that serves every table from documents. It supports key lookups and full scans, but no index.
func findIn(documents map[string]value.Value) func(_, field string, is value.Value, visit func(value.Value) bool) (bool, error) {
	return func(_, field string, is value.Value, visit func(value.Value) bool) (bool, error) {
		if doc, there := documents[is.Str()]; field == "_key" && there {
			visit(doc)
		}
		for _, key := range slices.Sorted(maps.Keys(documents)) {
			if field == "" && !visit(documents[key]) {
				break
			}
		}
		return field == "_key" || field == "", nil
	}
}

func mustParse(t *testing.T, text string) value.Value {
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// FuzzPrograms runs every program that parses, with some rows for each stream. Nothing may panic, and each stored state must load again.
func FuzzPrograms(f *testing.F) {
	for _, c := range pipeline.Clauses() {
		f.Add("@App:lateness('0 ms') " + pipeline.ExamplePrelude + c.Example)
	}
	f.Add(`CREATE STREAM s (k STRING, v LONG); INSERT INTO o SELECT a.k AS k, b.v AS v FROM EVERY (a=s) -> NOT s[k == a.k] FOR 1 sec -> b=s WITHIN 5 sec;`)
	f.Fuzz(func(t *testing.T, text string) {
		program, err := pipeline.Read(text)
		if err != nil {
			return
		}
		plan, err := flow.Compile(program)
		if err != nil {
			return // for example, a call has an invalid constant argument
		}
		run, find := newCellRun(t, plan, nil), findIn(map[string]value.Value{"a": mustParse(t, `{"_key": "a", "v": 1}`), "press": mustParse(t, `{"_key": "press"}`)})
		for n := range int64(6) {
			step := flow.Step{Now: 1_000_000 + n*700, Find: find}
			for i := range plan.Inputs {
				step.Events = append(step.Events, flow.Event{Input: i, Origin: 1, At: step.Now, Payload: []byte(`{"k": "a", "v": 1, "machine": "press", "temperature": 95.5, "open": true}`)})
			}
			run.Do(&step)
			run.commit()
			run.reopen()
		}
		run.Do(&flow.Step{Now: 2_000_000, Upto: 2_000_000, Find: find})
	})
}

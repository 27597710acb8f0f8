package flow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

// TestChangedProgramsKeepState changes a program half-way through its input. Unchanged queries keep their state, and emit the
// same rows as without the change.
func TestChangedProgramsKeepState(t *testing.T) {
	t.Parallel()
	const (
		streams = "CREATE STREAM s (k STRING, v LONG); "
		sums    = "INSERT INTO sums SELECT k, sum(v) AS sum FROM s WINDOW TUMBLING_TIME(10 sec) GROUP BY k; "
		jumps   = "INSERT INTO jumps SELECT a.k AS k, b.v AS v FROM EVERY a=s[v < 5] -> b=s[v > 5 AND k == a.k] WITHIN 8 sec; "
		parts   = "PARTITION WITH (k OF s) BEGIN INSERT INTO pairs SELECT k, max(v) AS most FROM s WINDOW TUMBLING_LENGTH(4); END; "
		totals  = "INSERT INTO totals SELECT k, count() AS n FROM s GROUP BY k; "
	)
	before := compile(t, streams+sums+jumps+parts+totals)
	for next, lost := range map[string]string{
		streams + totals + sums + jumps + parts: "",
		"CREATE STREAM more (x LONG); INSERT INTO copies SELECT x FROM more; " + streams + parts + jumps + totals + sums:              "",
		streams + strings.Replace(sums, "10 sec", "5 sec", 1) + jumps + parts + totals:                                                "sums",
		streams + strings.Replace(sums, "GROUP BY k", "GROUP BY v", 1) + jumps + strings.Replace(totals, "count()", "sum(v)", 1):      "sums pairs totals",
		strings.Replace(streams, "v LONG", "v LONG, w LONG", 1) + sums + strings.Replace(jumps, "8 sec", "9 sec", 1) + parts + totals: "jumps",
	} {
		after := compile(t, next)
		if got := strings.Join(before.LostStates(after), " "); got != lost {
			t.Errorf("%s\nloses %q, want %q", next, got, lost)
		}
		run, baseline := before.New(), before.New()
		rows := func(names ...string) (out [2][]string) {
			for i := range 20 {
				one := event(int64(1000*i), fmt.Sprintf(`{"k": "%c", "v": %d}`, 'a'+i%2, i*7%10))
				if i == 9 {
					var err error
					if run, err = after.Adopt(before, run.State()); err != nil {
						t.Fatal(err)
					}
				}
				one.Input = slices.IndexFunc(before.Inputs, func(in *pipeline.Stream) bool { return in.Target == "s" })
				want, _ := runStep(baseline, int64(1000*i), one)
				if i >= 9 {
					one.Input = slices.IndexFunc(after.Inputs, func(in *pipeline.Stream) bool { return in.Target == "s" })
				}
				got, _ := runStep(run, int64(1000*i), one)
				for side, list := range [][]string{got, want} {
					for _, row := range list {
						if name, _, _ := strings.Cut(row, "{"); slices.Contains(names, name) {
							out[side] = append(out[side], row)
						}
					}
				}
			}
			return out
		}
		var unchanged []string
		for _, name := range []string{"sums", "jumps", "pairs", "totals"} {
			if !strings.Contains(" "+lost+" ", " "+name+" ") {
				unchanged = append(unchanged, name)
			}
		}
		got := rows(unchanged...)
		for i := range got {
			slices.Sort(got[i]) // the new program may order its queries differently
		}
		if !slices.Equal(got[0], got[1]) || len(got[1]) < 4 {
			t.Errorf("%s\ngives  %q\nwant %q", next, got[0], got[1])
		}
		if run.Events != 20 {
			t.Errorf("%d events are counted", run.Events)
		}
	}
}

// When a program has two queries with identical windows, a change must not mix up their aggregates. Before the change, s
// receives the values 1, 2 and 9, and r receives 100.
func TestRedeployKeepsAggregatesOfSimilarQueriesApart(t *testing.T) {
	t.Parallel()
	const (
		streams = "@App:placement('one') CREATE STREAM s (v LONG); CREATE STREAM r (v LONG); CREATE TABLE t (_key STRING, n LONG); "
		low     = "INSERT INTO low SELECT count() AS n FROM s[v < 5]; "
		high    = "INSERT INTO high SELECT count() AS n FROM s[v > 5]; "
		few     = "INSERT INTO both SELECT 'few' AS k, count() AS n FROM s[v < 5]; "
		many    = "INSERT INTO both SELECT 'many' AS k, count() AS n FROM s[v > 5]; "
		ofS     = "INSERT INTO sums SELECT sum(x.v) AS n FROM s AS x; "
		ofR     = "INSERT INTO sums SELECT sum(x.v) AS n FROM r AS x; "
		setLow  = "UPDATE OR INSERT INTO t ON t._key == _key SELECT 'low' AS _key, count() AS n FROM s[v < 5]; "
		setHigh = "UPDATE OR INSERT INTO t ON t._key == _key SELECT 'high' AS _key, count() AS n FROM s[v > 5]; "
	)
	edit := strings.NewReplacer("5", "6").Replace
	rename := strings.NewReplacer("'few'", "'a'", "'many'", "'b'").Replace
	for name, c := range map[string]struct{ before, after, lost, want string }{
		"other outputs":   {low + high, high + low, "", `high{"n":2} low{"n":3}`},
		"other inputs":    {ofS + ofR, ofR + ofS, "", `sums{"n":13} sums{"n":200} sums{"n":22}`},
		"one role":        {few + many, many + few, "", `both{"k":"few","n":3} both{"k":"many","n":2}`},
		"other filters":   {few + many, edit(many + few), "", `both{"k":"few","n":3} both{"k":"many","n":2}`},
		"other columns":   {few + many, rename(many + few), "", `both{"k":"a","n":3} both{"k":"b","n":2}`},
		"nothing decides": {few + many, edit(rename(many + few)), "both", `both{"k":"a","n":1} both{"k":"b","n":1}`},
		"the first goes":  {few + many, many, "both", `both{"k":"many","n":2}`},
		"another query":   {low, high, "low", `high{"n":1}`},
		"tables":          {setLow + setHigh, setHigh + setLow, "", `t{"_key":"high","n":2} t{"_key":"low","n":3}`},
	} {
		before, after := compile(t, streams+c.before), compile(t, streams+c.after)
		run := before.New()
		feed(before, run, map[string][]int{"s": {1, 2, 9}, "r": {100}})
		state := run.State()
		run, err := after.Resume(state)
		if err != nil {
			run, err = after.Adopt(before, state)
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		got := feed(after, run, map[string][]int{"s": {1, 9}, "r": {100}})
		if lost := strings.Join(before.LostStates(after), " "); got != c.want || lost != c.lost {
			t.Errorf("%s: it gives %s and loses %q, want %s and %q", name, got, lost, c.want, c.lost)
		}
	}
}

// feed sends values to the inputs of a program whose tables are empty. It returns the output rows, sorted as text.
func feed(plan *flow.Plan, run *flow.Run, values map[string][]int) string {
	step := flow.Step{Now: 1, Find: func(string, string, value.Value, func(value.Value) bool) (bool, error) { return true, nil }}
	for i, in := range plan.Inputs {
		for _, v := range values[in.Target] {
			step.Events = append(step.Events, flow.Event{Input: i, Origin: 1, At: 1, Payload: fmt.Appendf(nil, `{"v": %d}`, v)})
		}
	}
	var rows []string
	for _, row := range run.Do(&step).Rows {
		rows = append(rows, row.Into.Name+string(row.Text))
	}
	slices.Sort(rows)
	return strings.Join(rows, " ")
}

package flow_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/value"
)

func compile(t testing.TB, text string) *flow.Plan {
	t.Helper()
	program, err := pipeline.Read(text)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := flow.Compile(program)
	if err != nil {
		t.Fatal(err)
	}
	return plan
}

// runStep processes events in one step (transaction); upto is the time up to which the input is complete. It returns the output
// rows as text, each prefixed with its stream's name, and the faults (per-event errors).
func runStep(r *flow.Run, upto int64, events ...flow.Event) (rows []string, faults []flow.Fault) {
	out := r.Do(&flow.Step{Events: events, Now: 1, Upto: upto, Random: func() uint64 { return 1 << 62 }})
	for _, row := range out.Rows {
		rows = append(rows, row.Into.Name+string(row.Text))
	}
	return rows, out.Faults
}

func event(at int64, payload string) flow.Event {
	return flow.Event{Origin: 1, At: at, Payload: []byte(payload)}
}

// TestFunctionExamples runs the example of each function, through a program.
func TestFunctionExamples(t *testing.T) {
	t.Parallel()
	for _, f := range pipeline.Functions() {
		plan := compile(t, "CREATE STREAM a (x INT); INSERT INTO b SELECT "+f.Example+" AS y FROM a;")
		rows, faults := runStep(plan.New(), 0, event(1, `{"x": 1}`))
		if want := `b{"y":` + f.Result + "}"; len(rows) != 1 || rows[0] != want {
			t.Errorf("%s gives %v %v, want %s", f.Example, rows, faults, want)
		}
		if f.Doc == "" {
			t.Errorf("%s has no documentation", f.Signature())
		}
	}
}

// TestTokenizers splits lists, objects and strings into rows. It also tests references to pattern elements that did not match.
func TestTokenizers(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"value AS x FROM s#list:tokenize(l)":                                        `o{"x":1} o{"x":2}`,
		"str:concat(key, value) AS x FROM s#map:tokenize(o)":                        `o{"x":"a[1,2]"} o{"x":"b3"}`,
		"token AS x FROM s#str:tokenize(value, ' ') WHERE token != 'b'":             `o{"x":"a"} o{"x":"c"}`,
		"jsonElement AS x FROM s#json:tokenize(o, '$')":                             `o{"x":{"a":[1,2],"b":3}}`,
		"jsonElement AS x FROM s#json:tokenize(o, '$.c')":                           ``,
		"jsonElement AS x FROM s#json:tokenize(o, '$.a')":                           `o{"x":1} o{"x":2}`,
		"jsonElement AS x FROM s#json:tokenize('{\"a\": 5}', '$.a')":                `o{"x":5}`,
		"e.value AS x, count() AS n FROM s#list:tokenize(l) AS e GROUP BY e.value":  `o{"n":1,"x":1} o{"n":1,"x":2}`,
		"a.value AS x, count() AS n FROM a=s AND b=s[value == 'z']":                 ``,
		"a.value AS x, count() AS n FROM a=s OR b=s WHERE b IS NULL":                `o{"n":1,"x":"a b c"}`,
		"b.value AS x, count() AS n FROM a=s[value == 'z'] OR b=s HAVING a IS NULL": `o{"n":1,"x":"a b c"}`,
	} {
		run := compile(t, `CREATE STREAM s (l OBJECT, o OBJECT, value STRING); INSERT INTO o SELECT `+query+`;`).New()
		rows, faults := runStep(run, 0, event(1, `{"l": [1, 2], "o": {"a": [1, 2], "b": 3}, "value": "a b c"}`))
		if got := strings.Join(rows, " "); got != want || len(faults) > 0 {
			t.Errorf("%s gives %s %v, want %s", query, got, faults, want)
		}
	}
}

// TestEventTimeFromField takes the event time, which closes windows, from a field of the messages.
func TestEventTimeFromField(t *testing.T) {
	t.Parallel()
	run := compile(t, `@App:lateness('0 ms') CREATE STREAM s (at OBJECT) WITH (event.time = 'at'); INSERT INTO o SELECT count() AS n, windowStart() AS since FROM s WINDOW TUMBLING_TIME(1 sec);`).New()
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()
	rows, faults := runStep(run, 0, event(now, `{"at": 1000}`), event(now, `{"at": "1970-01-01T00:00:01.5Z"}`), event(now, `{"at": 3000}`), event(now, `{"at": 1999}`), event(now, `{"at": "x"}`))
	if !slices.Equal(rows, []string{`o{"n":2,"since":1000}`}) || len(faults) != 1 || run.Late != 1 {
		t.Errorf("%q, %v, %d late", rows, faults, run.Late)
	}
}

// TestWindowAndAggregateExamples runs the reference page's examples of windows and aggregates, with a restart after each row.
func TestWindowAndAggregateExamples(t *testing.T) {
	t.Parallel()
	run := func(query string, rows [][2]int64) (got []string) {
		plan := compile(t, "@App:lateness('0 ms') CREATE STREAM s (v LONG); INSERT INTO o "+query+";")
		run := newCellRun(t, plan, nil)
		for i := 0; i <= len(rows); i++ {
			var events []flow.Event
			if i < len(rows) {
				events = append(events, event(600_000+rows[i][0]*1000, fmt.Sprintf(`{"v": %d}`, rows[i][1])))
			}
			for _, row := range run.do(int64(i/len(rows))*700_000, events...) {
				got = append(got, strings.TrimSuffix(strings.TrimPrefix(row, `o{"x":`), "}"))
			}
			run.reopen()
		}
		if len(run.faults) > 0 {
			t.Error(query, run.faults)
		}
		return got
	}
	for _, w := range pipeline.Windows() {
		if got := strings.Join(run("SELECT sum(v) AS x FROM s WINDOW "+w.Form, [][2]int64{{0, 1}, {1, 2}, {4, 4}}), ", "); got != w.Result {
			t.Errorf("%s gives %s, want %s", w.Form, got, w.Result)
		}
	}
	for _, a := range pipeline.Aggregates() {
		if got := run("SELECT "+a.Example+" AS x FROM s WINDOW TUMBLING_LENGTH(4)", [][2]int64{{0, 3}, {1, 1}, {2, 2}, {3, 2}}); len(got) != 1 || got[0] != a.Result {
			t.Errorf("%s gives %q, want %s", a.Example, got, a.Result)
		}
	}
}

// Empty lists add nothing to the state size of unionSet. The test sends enough of them to exceed the limit if they did.
func TestEmptyListsTakeNoRoom(t *testing.T) {
	t.Parallel()
	run := compile(t, `CREATE STREAM s (l OBJECT); INSERT INTO o SELECT unionSet(l) AS l FROM s WINDOW TUMBLING_TIME(1 hour);`).NewSmall()
	events := slices.Repeat([]flow.Event{event(1, `{"l": []}`)}, flow.MaxStateBytes/12+1)
	if _, faults := runStep(run, 0, append(events, event(1, `{"l": [1]}`))...); len(faults) > 0 {
		t.Error(len(faults), faults[0].Err)
	}
}

func TestStatelessQueriesFilterAndProject(t *testing.T) {
	t.Parallel()
	r := compile(t, `CREATE STREAM readings (machine STRING, temperature DOUBLE);
INSERT INTO hot SELECT machine, temperature FROM readings[temperature > 30];
INSERT INTO names SELECT str:upper(machine) AS name, eventTimestamp() AS at FROM hot WHERE temperature < 50;`).New()
	rows, faults := runStep(r, 0, event(7, `{"machine": "a", "temperature": 31}`), event(8, `{"machine": "b", "temperature": 1}`),
		event(9, `{"temperature": 60.5, "machine": "c"}`), event(10, `{"machine": 1}`), event(11, `[`), event(12, `{}`))
	want := []string{`names{"at":7,"name":"A"}`}
	if !slices.Equal(rows, want) || len(faults) != 2 || faults[0].Event != 3 || faults[1].Event != 4 {
		t.Errorf("%v %v", rows, faults)
	}
}

// Windows close as time passes, even if no further event arrives.
func TestWindowsCloseWhileInputIsIdle(t *testing.T) {
	t.Parallel()
	r := compile(t, `@App:lateness('2 sec')
CREATE STREAM s (k STRING, v LONG);
INSERT INTO sums SELECT k, sum(v) AS sum, windowStart() AS at FROM s WINDOW TUMBLING_TIME(10 sec) GROUP BY k HAVING sum != 5;`).New()
	rows, _ := runStep(r, 0, event(10_000, `{"k": "b", "v": 1}`), event(11_000, `{"k": "a", "v": 2}`), event(11_001, `{"k": "c", "v": 5}`), event(12_000, `{"k": "b", "v": 3}`))
	if len(rows) > 0 || r.MillisUntilDue() != 10_000 {
		t.Errorf("%v after %d", rows, r.MillisUntilDue())
	}
	if rows, _ = runStep(r, 21_999); len(rows) > 0 {
		t.Errorf("too early: %v", rows)
	}
	rows, _ = runStep(r, 22_000)
	if want := []string{`sums{"at":10000,"k":"a","sum":2}`, `sums{"at":10000,"k":"b","sum":4}`}; !slices.Equal(rows, want) || r.MillisUntilDue() != 0 {
		t.Errorf("%v, %d", rows, r.MillisUntilDue())
	}
	if rows, _ = runStep(r, 0, flow.Event{Origin: 1, At: 22_500, Time: 19_999, Payload: []byte(`{}`)}); len(rows) > 0 || r.Late != 1 {
		t.Errorf("%v, %+v", rows, r.Counts)
	}
}

// reading is an event of the property test.
type reading struct {
	origin, at, time int64
	key              string
	v                int64
}

// TestTumblingWindowMatchesNaiveModel divides random events into random steps, with restarts in between, and compares with a computation over
// all of them at once.
func TestTumblingWindowMatchesNaiveModel(t *testing.T) {
	t.Parallel()
	plan := compile(t, `@App:lateness('500 ms')
CREATE STREAM s (k STRING, v LONG);
INSERT INTO out SELECT windowStart() AS at, k, count() AS n, sum(v) AS sum, min(v) AS least, max(v) AS most, distinctCount(v) AS different, first(v) AS first, v
FROM s[v != 3] WINDOW TUMBLING_TIME(1 sec) GROUP BY k;`)
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		var events []reading
		at := int64(1_000_000)
		for range rnd.IntN(400) {
			at += rnd.Int64N(60)
			events = append(events, reading{1, at, at - rnd.Int64N(900), string(rune('a' + rnd.IntN(4))), rnd.Int64N(8)})
		}
		run := plan.New()
		var got []string
		for left := events; len(left) > 0; {
			n := 1 + rnd.IntN(len(left))
			var step []flow.Event
			for _, e := range left[:n] {
				step = append(step, flow.Event{Origin: clock.Origin(e.origin), At: e.at, Time: e.time, Payload: fmt.Appendf(nil, `{"k": %q, "v": %d}`, e.key, e.v)})
			}
			rows, faults := runStep(run, 0, step...)
			if len(faults) > 0 {
				t.Fatal(faults)
			}
			got, left = append(got, rows...), left[n:]
			if rnd.IntN(2) == 0 {
				var err error
				if run, err = plan.Resume(run.State()); err != nil {
					t.Fatal(err)
				}
			}
		}
		rows, _ := runStep(run, at+10_000)
		got = append(got, rows...)
		want, late := naiveTumbling(events)
		if !slices.Equal(got, want) || run.Late != late {
			t.Fatalf("seed %d: %d late, want %d\n%s\nwant\n%s", seed, run.Late, late, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
}

// naiveTumbling computes the expected rows and the number of late events for TestTumblingWindowMatchesNaiveModel.
func naiveTumbling(events []reading) (rows []string, late uint64) {
	type id struct {
		start int64
		key   string
	}
	groups, newest := map[id][]int64{}, int64(0)
	for _, e := range events {
		newest = max(newest, e.time)
		start := e.time / 1000 * 1000
		switch {
		case e.v == 3:
		case start+1000 <= (newest-500)/1000*1000:
			late++
		default:
			groups[id{start, e.key}] = append(groups[id{start, e.key}], e.v)
		}
	}
	var ids []id
	for g := range groups {
		ids = append(ids, g)
	}
	slices.SortFunc(ids, func(a, b id) int {
		return strings.Compare(fmt.Sprintf("%020d%s", a.start, a.key), fmt.Sprintf("%020d%s", b.start, b.key))
	})
	for _, g := range ids {
		list := groups[g]
		sum, different := int64(0), map[int64]bool{}
		for _, v := range list {
			sum += v
			different[v] = true
		}
		rows = append(rows, fmt.Sprintf(`out{"at":%d,"different":%d,"first":%d,"k":%q,"least":%d,"most":%d,"n":%d,"sum":%d,"v":%d}`, g.start, len(different), list[0], g.key,
			slices.Min(list), slices.Max(list), len(list), sum, list[len(list)-1]))
	}
	return rows, late
}

func TestStatesOfOtherProgramsAreRefused(t *testing.T) {
	t.Parallel()
	text := `CREATE STREAM s (k STRING); INSERT INTO out SELECT count() AS n FROM s WINDOW TUMBLING_TIME(1 sec);`
	r := compile(t, text).New()
	runStep(r, 0, event(5, `{"k": "a"}`))
	state := r.State()
	if _, err := compile(t, strings.Replace(text, "1 sec", "2 sec", 1)).Resume(state); err == nil {
		t.Error("the state of a different window was accepted")
	}
	plan := compile(t, text)
	for n := 1; n < len(state.Header); n++ {
		if _, err := plan.Resume(flow.Saved{Header: state.Header[:n], Cells: state.Cells}); err == nil {
			t.Errorf("the first %d of %d bytes were accepted", n, len(state.Header))
		}
	}
	if c := flow.CountsIn(state.Header); c.Events != 1 {
		t.Errorf("%+v", c)
	}
}

func TestFullWindowsRefuseFurtherGroups(t *testing.T) {
	t.Parallel()
	r := compile(t, `CREATE STREAM s (k STRING); INSERT INTO out SELECT k, count() AS n FROM s WINDOW TUMBLING_TIME(1 hour) GROUP BY k;`).NewSmall()
	long := strings.Repeat("x", 100_000)
	var events []flow.Event
	for i := range 30 {
		events = append(events, event(5, fmt.Sprintf(`{"k": "%d%s"}`, i, long)))
	}
	if _, faults := runStep(r, 0, events...); len(faults) != 11 || faults[0].Event != 19 {
		t.Errorf("%d faults: %v", len(faults), faults)
	}
	if n := r.State().Size(); n > flow.MaxStateBytes+100_000 {
		t.Errorf("the state has %d bytes", n)
	}
	if rows, _ := runStep(r, 0, event(6, `{"k": "0`+long+`"}`), event(8_000_000, `{"k": "a"}`)); len(rows) != 19 {
		t.Errorf("%d rows", len(rows))
	}
}

func FuzzResume(f *testing.F) {
	plan := compile(f, `CREATE STREAM s (k STRING, v DOUBLE); INSERT INTO out SELECT k, avg(v) AS a, max(k) AS m, distinctCount(v) AS d FROM s WINDOW TUMBLING_TIME(1 sec) GROUP BY k;`)
	r := plan.New()
	runStep(r, 0, event(5, `{"k": "a", "v": 1.5}`))
	saved := r.State()
	f.Add(saved.Header)
	f.Fuzz(func(t *testing.T, header []byte) {
		r, err := plan.Resume(flow.Saved{Header: header, Cells: saved.Cells})
		if err != nil {
			return
		}
		runStep(r, 1<<40, event(5, `{"k": "a", "v": 1.5}`))
	})
}

func BenchmarkFilter(b *testing.B) {
	benchmark(b, `CREATE STREAM s (k STRING, v DOUBLE); INSERT INTO out SELECT k, v * 2 AS v FROM s[v > 10];`)
}

func BenchmarkTumblingWindowOf10000Keys(b *testing.B) {
	benchmark(b, `CREATE STREAM s (k STRING, v DOUBLE); INSERT INTO out SELECT k, avg(v) AS v, count() AS n FROM s WINDOW TUMBLING_TIME(5 sec) GROUP BY k;`)
}

// benchmark runs steps of 5,000 events. After each it commits the changed state as a location does, but to memory.
func benchmark(b *testing.B, text string) {
	var stored state.Memory
	table := state.NewTable(state.NewCache(state.DefaultCacheBytes), 0)
	table.Begin(&stored)
	r, err := compile(b, text).Open(table, nil)
	if err != nil {
		b.Fatal(err)
	}
	events := make([]flow.Event, 10_000)
	for n := range events {
		events[n].Origin, events[n].Payload = 1, fmt.Appendf(nil, `{"k": "machine-%d", "v": %v}`, n, float64(n%1000)/8)
	}
	at, done := int64(1_000_000), 0
	for b.Loop() {
		part := events[done%len(events):][:5000]
		for i := range part {
			part[i].At = at + int64(i/150)
		}
		at += int64(len(part) / 150)
		for rest := part; len(rest) > 0; {
			out := r.Do(&flow.Step{Events: rest, Now: at})
			if len(out.Faults) > 0 {
				b.Fatal(out.Faults[0].Err)
			}
			r.Header()
			stored.Apply(table.Changes())
			table.Committed()
			rest = rest[out.Consumed:]
		}
		done += len(part)
	}
	b.ReportMetric(float64(done)/b.Elapsed().Seconds(), "events/s")
}

// TestKindsOfWindows checks the output of each kind of window, with a restart after each event.
func TestKindsOfWindows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		window string
		want   []string
	}{
		{"TUMBLING_LENGTH(3)", []string{`a 6`, `b 1`, `a 9`, `b 9`}},
		{"SLIDING_LENGTH(2)", []string{`a 2`, `b 1`, `a 6`, `a 9`, `b 10`, `a 9`}},
		{"SLIDING_TIME(3 sec)", []string{`a 2`, `b 1`, `a 6`, `a 11`, `b 9`, `a 4`}},
		{"SESSION(2 sec)", []string{`b 1`, `a 11`, `a 4`, `b 9`}},
	} {
		plan := compile(t, `@App:lateness('0 ms')
CREATE STREAM s (k STRING, v LONG);
INSERT INTO o SELECT str:concat(k, ' ', sum(v)) AS x FROM s WINDOW `+c.window+` GROUP BY k;`)
		run := plan.New()
		var got []string
		step := func(upto int64, events ...flow.Event) {
			rows, faults := runStep(run, upto, events...)
			if len(faults) > 0 {
				t.Fatal(faults)
			}
			for _, row := range rows {
				got = append(got, strings.TrimSuffix(strings.TrimPrefix(row, `o{"x":"`), `"}`))
			}
			var err error
			if run, err = plan.Resume(run.State()); err != nil {
				t.Fatal(err)
			}
		}
		for _, e := range []struct {
			at int64
			k  string
			v  int
		}{{1000, "a", 2}, {1500, "b", 1}, {2000, "a", 4}, {3500, "a", 5}, {8000, "b", 9}, {8000, "a", 4}} {
			step(0, event(e.at, fmt.Sprintf(`{"k": %q, "v": %d}`, e.k, e.v)))
		}
		step(20_000)
		if !slices.Equal(got, c.want) {
			t.Errorf("%s gives %q, want %q", c.window, got, c.want)
		}
		if _, _ = runStep(run, 0, event(30_000, `{"k": "c", "v": 1}`)); run.State().Size() > 200 {
			t.Errorf("%s: the state still has %d bytes", c.window, run.State().Size())
		}
	}
}

func TestStreamTableJoin(t *testing.T) {
	t.Parallel()
	program := `CREATE STREAM s (machine STRING, v DOUBLE);
CREATE TABLE machines (_key STRING, most DOUBLE);
INSERT INTO hot SELECT r.machine AS machine, v - m.most AS above FROM s AS r %s JOIN machines AS m ON r.machine == m._key AND v > m.most;`
	for how, want := range map[string][]string{"": {`hot{"above":2,"machine":"a"}`}, "LEFT": {`hot{"above":2,"machine":"a"}`, `hot{"above":null,"machine":"a"}`, `hot{"above":null,"machine":"b"}`}} {
		out := compile(t, fmt.Sprintf(program, how)).New().Do(&flow.Step{
			Events: []flow.Event{event(1, `{"machine": "a", "v": 12}`), event(2, `{"machine": "a", "v": 1}`), event(3, `{"machine": "b", "v": 9}`)},
			Find:   findIn(map[string]value.Value{"a": mustParse(t, `{"_key": "a", "most": 10}`)})})
		var rows []string
		for _, row := range out.Rows {
			rows = append(rows, row.Into.Name+string(row.Text))
		}
		if !slices.Equal(rows, want) {
			t.Errorf("%s JOIN gives %q, want %q", how, rows, want)
		}
	}
}

// TestClassicForm runs a program in the older "define stream" syntax. Without a window, an aggregate covers all events so far.
func TestClassicForm(t *testing.T) {
	t.Parallel()
	plan := compile(t, `@App:name('Sample-Cargo-App')
-- Stream
define stream srcCargoStream (weight int);
define table destCargoTable (weight int, totalWeight long);
@info(name='Query')
select weight, sum(weight) as totalWeight
from srcCargoStream
insert into destCargoTable;
from srcCargoStream[weight > 1]#window.lengthBatch(2) select max(weight) as most insert into heavy;`)
	run := plan.New()
	var got []string
	for i, weight := range []int{2, 1, 4} {
		rows, _ := runStep(run, 0, event(int64(i+1), fmt.Sprintf(`{"weight": %d}`, weight)))
		got = append(got, rows...)
		run, _ = plan.Resume(run.State())
	}
	want := []string{`destCargoTable{"totalWeight":2,"weight":2}`, `destCargoTable{"totalWeight":3,"weight":1}`, `destCargoTable{"totalWeight":7,"weight":4}`, `heavy{"most":4}`}
	if !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// TestEventsOverStateLimitAreFaults sends more distinct values than a partition's state can hold. Each event that is not counted is reported as a fault.
func TestEventsOverStateLimitAreFaults(t *testing.T) {
	t.Parallel()
	r := compile(t, `CREATE STREAM s (v STRING); INSERT INTO n SELECT distinctcount(v) AS n FROM s WINDOW TUMBLING_TIME(1 sec);`).NewSmall()
	counted := 0
	for i := range 30 {
		rows, faults := runStep(r, 0, event(1, fmt.Sprintf(`{"v":"%d%s"}`, i, strings.Repeat("x", flow.MaxStateBytes/20))))
		if counted += 1 - len(faults); len(rows) > 0 {
			t.Fatal(rows)
		}
	}
	if rows, _ := runStep(r, 10_000); counted > 20 || len(rows) != 1 || rows[0] != fmt.Sprintf(`n{"n":%d}`, counted) {
		t.Errorf("%d events were accepted, and the window has %v", counted, rows)
	}
}

func TestChangesOfCollections(t *testing.T) {
	t.Parallel()
	plan := compile(t, `CREATE SOURCE orders WITH (type = 'database', collection = 'sales', map.type = 'json') (_key STRING, sum DOUBLE);
INSERT INTO large SELECT _key AS id FROM orders[sum > 5];`)
	if in := plan.Inputs[0]; in.ChangesOf != "sales" || in.Target != "sales:events" {
		t.Errorf("it reads %s of %s", in.Target, in.ChangesOf)
	}
	rows, faults := runStep(plan.New(), 0, event(1, `{"type": "insert", "key": "a", "after": {"_key": "a", "sum": 7}}`), event(2, `{"type": "remove", "key": "a", "before": {"_key": "a", "sum": 7}}`))
	if !slices.Equal(rows, []string{`large{"id":"a"}`}) || len(faults) > 0 {
		t.Errorf("%q %v", rows, faults)
	}
}

package flow_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

const squareFence = `"{'type': 'Polygon', 'coordinates': [[[0, 0], [2, 0], [2, 2], [0, 2], [0, 0]]]}"`

// Each event is "SECONDS K V", and the run restarts after each.
func TestProcessorsAndCaches(t *testing.T) {
	t.Parallel()
	const everyForty = "0 a 0,40 a 40,80 a 80,120 a 120,160 a 160"
	for _, c := range []struct{ annotations, query, events, want string }{
		{"", "v AS x FROM s#unique:deduplicate(k, 1 min)", everyForty, "0"},
		{"", "v AS x FROM s#unique:deduplicate(k, 1 min, 'passed')", everyForty + ",161 b 1,162 b 2", "0 80 160 1"},
		{"@App:rules('reference')", "v AS x FROM s WINDOW unique:deduplicate(k, 60000)", everyForty, "0 80 160"},
		{"@App:rules('reference')", "v AS x FROM s#unique:deduplicate(k, 1 min, 'seen')", everyForty, "0"},
		{"", "str:concat(k, v, crosses) AS x FROM s#geo:crosses(k, v, 1, " + squareFence + ")", "0 a 5,1 a 1,2 b 1,3 a 2,4 a null,5 a 3,6 a 4", `"a1true" "b1true" "a3false"`},
		{"", "count() AS x FROM s[k == 'a']#geo:crosses(k, geo:point(1, v), " + squareFence + ")[crosses] WINDOW TUMBLING_TIME(1 min)", "0 a 1,1 b 1,2 a 3,3 a 1", "2"},
		{"", "str:concat(v, stationary) AS x FROM s#geo:stationary(k, v, 0, 150000.0)", "0 a 0,1 a 5,2 a 6,3 a 4,4 a 7,5 a 7", `"6true" "7false" "7true"`},
		{"", "str:concat(k, proximityWith, inCloseProximity) AS x FROM s#geo:proximity(k, v, 0, 150000.0)", "0 a 0,1 b 2,2 c 4,3 a 3,4 a 3,5 b 9,6 a null,7 a 999,8 a 8",
			`"abtrue" "actrue" "bafalse" "abtrue" "acfalse"`},
		{"", "math:round(averagedLongitude) AS x FROM s#geo:locationApproximate('me', 0, math:abs(v), ifThenElse(v < 0, 'EXIT', 'ENTER'), k, 1.0, eventTimestamp())",
			"0 a 2,1 b 4,2 a 8,3 a -8,400 c 20,401 c -20", "2 3 6 4 20 null"},
		{"", "math:round(closestPointOf2From1Longitude) AS x FROM s#geo:closestPoints(v, 1, " + squareFence + ")", "0 a 1,1 a 7,2 a -3", "1 2 0"},
		{"", "v AS x FROM s#reorder:kslack(v)", "0 a 10,1 a 8,2 a 12,3 a 11,4 a 15,5 a 9,6 a 30,7 a 36", "10 8 11 9 12 15"},
		{"", "v AS x FROM s#reorder:kslack(v, true)", "0 a 10,1 a 8,2 a 12,3 a 7,4 a 20", "10 12 20"},
		{"", "v AS x FROM s#reorder:kslack(v, 5000)", "0 a 10,1 a 0,2 a 20,3 a 18,4 a 19", "10 0 18 19 20"},
		{"", "v AS x FROM s#reorder:kslack(v, -1, 1)", "0 a 10,1 a 0,2 a 20,3 a 21", "10 0 20"},
		{"", "sum(v) AS x FROM s#reorder:akslack(v, v, 20, 5000) WINDOW SLIDING_LENGTH(2)", "0 a 10,1 a 0,2 a 20,3 a 18", "10 10 18 38"},
		{"", "str:concat(z, '/', a) AS x FROM m; INSERT INTO m SELECT cache:get(k) AS z, cache:put(k, v) AS p, cache:get(k) AS a FROM s", "0 a 1,1 b 2,2 a 3", `"/1" "/2" "1/3"`},
		{"", "cache:count() AS x FROM s[CASE WHEN v == 0 THEN cache:purge() WHEN v < 0 THEN cache:delete(k) ELSE cache:put(k, v) END]", "0 a 1,1 b 1,2 b 2,3 a -1,4 a -1,5 c 1,6 a 0,7 b 1", "1 2 2 1 1 2 0 1"},
	} {
		for _, language := range []string{"", "@App:language('2')"} {
			run := newCellRun(t, compile(t, c.annotations+language+" CREATE STREAM s (k STRING, v LONG); INSERT INTO o SELECT "+c.query), nil)
			var rows []string
			for text := range strings.SplitSeq(c.events, ",") {
				var at int64
				var k, v string
				if _, err := fmt.Sscan(text, &at, &k, &v); err != nil {
					t.Fatal(err)
				}
				rows = append(rows, run.do(0, event(600_000+at*1000, fmt.Sprintf(`{"k":%q,"v":%s}`, k, v)))...)
				run.reopen()
			}
			got := strings.NewReplacer(`o{"x":`, "", "}", "").Replace(strings.Join(append(rows, run.do(endOfTime)...), " "))
			if got != c.want || len(run.faults) > 0 {
				t.Errorf("%s %s gives %s %v, want %s", language, c.query, got, run.faults, c.want)
			}
		}
	}
}

func TestSessionWaitsForItsLatency(t *testing.T) {
	t.Parallel()
	for latency, want := range map[string]string{"": `o{"n":1} o{"n":1}`, ", 20 sec": `o{"n":2} o{"n":1}`} {
		run := newCellRun(t, compile(t, "@App:language('2') CREATE STREAM s (k STRING); INSERT INTO o SELECT count() AS n FROM s WINDOW SESSION(1 min, k"+latency+")"), nil)
		late := event(676_000, `{"k":"a"}`)
		late.Time = 650_000
		if got := strings.Join(run.do(endOfTime, event(600_000, `{"k":"a"}`), event(675_000, `{"k":"b"}`), late), " "); got != want {
			t.Errorf("the latency %q gives %s, want %s", latency, got, want)
		}
	}
}

func TestProcessorsAreIndependentOfStepsAndFreeTheirState(t *testing.T) {
	t.Parallel()
	for query, mostBytes := range map[string]int64{
		"* FROM s#unique:deduplicate(k, 300 ms, 'passed')":                                          0,
		"* FROM s#reorder:kslack(eventTimestamp(), 700)":                                            200,
		"sum(v) AS n FROM s#reorder:kslack(eventTimestamp(), 900, 200) WINDOW TUMBLING_TIME(1 sec)": 200,
		"* FROM s#geo:stationary(k, v, 0, 150000)":                                                  400,
		"* FROM s#geo:proximity(k, v, 0, 150000)":                                                   800,
		"k, count() AS n FROM s WINDOW SESSION(200 ms, k, 100 ms)":                                  0,
		"cache:get(k) AS a, cache:put(k, v) AS b, v == 0 AND cache:purge() AS c FROM s":             200,
	} {
		for _, form := range []string{"INSERT INTO o SELECT %s;", "PARTITION WITH (p OF s) BEGIN INSERT INTO o SELECT %s; END;"} {
			plan := compile(t, "@App:language('2') @App:lateness('100 ms') CREATE STREAM s (p LONG, k STRING, v LONG); "+fmt.Sprintf(form, query))
			for seed := range testsize.Of[uint64](3, 30) {
				events, whole, divided := mixedEvents(seed, 120), newCellRun(t, plan, nil), newCellRun(t, plan, nil)
				want := whole.do(endOfTime, events...)
				if got := divided.processInRandomSteps(seed, events); !slices.Equal(got, want) || len(want) == 0 || whole.Counts != divided.Counts {
					t.Fatalf("%s, seed %d: %+v\n%q\nwant %+v\n%q", query, seed, divided.Counts, got, whole.Counts, want)
				}
				if divided.do(endOfTime); divided.store.Bytes() > mostBytes {
					t.Fatalf("%s, seed %d: %d bytes are left", query, seed, divided.store.Bytes())
				}
			}
		}
	}
}

func TestCacheExpiresAndIsBounded(t *testing.T) {
	t.Parallel()
	run := newCellRun(t, compile(t, "CREATE STREAM s (k STRING, v LONG); INSERT INTO o SELECT memcache:get(k) AS x FROM s[v == 0 OR memcache:put(k, v, 100)]"), nil)
	get := func(now int64, payload string) (string, int) {
		run.table.Begin(&run.store)
		out := run.Do(&flow.Step{Now: now, Events: []flow.Event{event(now, payload)}})
		if run.commit(); len(out.Rows) == 0 {
			return "", len(out.Faults)
		}
		return string(out.Rows[0].Text), len(out.Faults)
	}
	get(1000, `{"k":"a","v":7}`)
	run.reopen()
	before, _ := get(1099, `{"k":"a","v":0}`)
	after, _ := get(1100, `{"k":"a","v":0}`)
	if before != `{"x":7}` || after != `{"x":null}` || run.store.Bytes() != 0 {
		t.Errorf("%s, then %s, with %d bytes", before, after, run.store.Bytes())
	}
	run.MaxBytes = 5
	if row, faults := get(1200, `{"k":"a","v":7}`); row != "" || faults != 1 {
		t.Errorf("a full state gives %s and %d faults", row, faults)
	}
}

func TestReferenceFunctionExamples(t *testing.T) {
	t.Parallel()
	for _, f := range pipeline.ReferenceFunctions() {
		plan := compile(t, "@App:rules('reference') CREATE STREAM a (x INT); INSERT INTO b SELECT "+f.Example+" AS y FROM a;")
		if rows, faults := runStep(plan.New(), 0, event(1, `{}`)); !slices.Equal(rows, []string{`b{"y":` + f.Result + "}"}) {
			t.Errorf("%s gives %v %v, want %s", f.Example, rows, faults, f.Result)
		}
	}
}

func TestGetStringGivesTheTextOfOtherValues(t *testing.T) {
	t.Parallel()
	plan := compile(t, "@App:rules('reference') CREATE STREAM s (o OBJECT); INSERT INTO b SELECT json:getString(o, '$.a') AS y, count() AS n FROM s GROUP BY json:getString(o, '$.a')")
	for a, want := range map[string]string{`23`: `"23"`, `{"c":"NY"}`: `"{\"c\":\"NY\"}"`, `"x"`: `"x"`, `true`: `"true"`, `null`: `null`} {
		if rows, _ := runStep(plan.New(), 0, event(1, `{"o":{"a":`+a+`}}`)); !slices.Equal(rows, []string{`b{"n":1,"y":` + want + "}"}) {
			t.Errorf("%s gives %v", a, rows)
		}
	}
	plan = compile(t, "CREATE STREAM s (o OBJECT); INSERT INTO b SELECT json:getString(o, '$.a') AS y FROM s")
	if rows, _ := runStep(plan.New(), 0, event(1, `{"o":{"a":23}}`)); !slices.Equal(rows, []string{`b{"y":null}`}) {
		t.Errorf("without the reference rules a number gives %v", rows)
	}
}

func FuzzShapeText(f *testing.F) {
	f.Add(`{'type': 'Circle', 'coordinates': [179.9, 89], 'radius': 500000}`)
	f.Add(`{"type": "LineString", "coordinates": [[0, 0], [0, 0], [3, 0]]}`)
	plan := compile(f, `@App:rules('reference') CREATE STREAM s (a STRING); INSERT INTO o SELECT geo:touches(a, a) AS t, geo:overlaps(a, `+squareFence+`) AS o,
		geo:withinDistance(9, 9, a, 1) AS w FROM s#geo:closestPoints(5, 5, a)`)
	f.Fuzz(func(t *testing.T, text string) {
		if rows, faults := runStep(plan.New(), 0, event(1, `{"a":`+value.String(text).String()+`}`)); len(rows)+len(faults) != 1 {
			t.Errorf("%v %v", rows, faults)
		}
	})
}

// If these bytes change, the stored cells need a new version.
func TestCellsOfCachesAndReorderingKeepTheirFormat(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"cache:put(k, v) AS a, memcache:put(k, v) AS b FROM s": " 80006b650061=feffffffffffffffff01023230 80006b6d61=924e023230 80006b6e=0001 80006b74=800000000000138961 80006b74800000000000138961=",
		"v FROM s#reorder:kslack(v, 5000)":                     " 0177670000=28feffffffffffffffff01281406 017768000080000000000000140103=060002323013393232333337323033363835343737353830370566616c736503226122023230 017778=80000000000013890000800000000000000a0101 017778800000000000138b000080000000000000140103=",
	} {
		run := newCellRun(t, compile(t, "CREATE STREAM s (k STRING, v LONG); INSERT INTO o SELECT "+query), nil)
		run.do(0, event(1, `{"k":"a","v":10}`), event(2, `{"k":"a","v":0}`), event(3, `{"k":"a","v":20}`))
		var got string
		err := run.store.Memory.Scan(nil, []byte{0xff}, false, func(key, cell []byte) bool {
			got += fmt.Sprintf(" %x=%x", key, cell)
			return true
		})
		if err != nil || got != want {
			t.Errorf("%s stores <%s>, %v", query, got, err)
		}
	}
}

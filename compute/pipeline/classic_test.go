package pipeline_test

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
)

// TestAddedSyntax runs, in both language versions, the syntax that came with 0.3.0.
func TestAddedSyntax(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"INSERT INTO o SELECT s.v, eventTimestamp() AS t FROM s[k == 'a'] WINDOW DELAY(5 sec)":                                                                               "o{'t':605000,'v':1} o{'t':607000,'v':4}",
		"INSERT INTO o SELECT * FROM s#window.unique:first(k)":                                                                                                               "o{'k':'a','v':1} o{'k':'b','v':2}",
		"INSERT ALL EVENTS INTO o SELECT sum(v) AS x FROM s WINDOW UNIQUE:FIRST(k, v > 3)":                                                                                   "o{'x':1} o{'x':3} o{'x':7}",
		"INSERT EXPIRED EVENTS INTO o SELECT v FROM s WINDOW UNIQUE:EVER(k)":                                                                                                 "o{'v':1}",
		"INSERT INTO o SELECT v FROM s#unique:deduplicate(k, 3 sec)":                                                                                                         "o{'v':1} o{'v':2}",
		"INSERT INTO o SELECT v FROM s#unique:deduplicate(k, 1 sec)":                                                                                                         "o{'v':1} o{'v':2} o{'v':4}",
		"INSERT INTO o SELECT sum(v) AS x FROM s WINDOW UNIQUE:SLIDING_TIME(k, 1 min)":                                                                                       "o{'x':1} o{'x':3} o{'x':6}",
		"INSERT INTO o SELECT sum(v) AS x FROM s WINDOW UNIQUE:TUMBLING_TIME(k, 1 min)":                                                                                      "o{'x':6}",
		"INSERT INTO o SELECT v FROM s WINDOW UNIQUE:TUMBLING_FIRST_TIME(k, 1 min)":                                                                                          "o{'v':1} o{'v':2}",
		"INSERT INTO o SELECT sum(v) AS x, eventTimestamp() AS t FROM s WINDOW CRON('0 15 * * * ?')":                                                                         "o{'t':899999,'x':7}",
		"INSERT INTO o SELECT v FROM s WINDOW CRON('*/5 * * * * ?')":                                                                                                         "o{'v':1} o{'v':2} o{'v':4}",
		"INSERT INTO o SELECT sum(v) AS x FROM s WINDOW HOPPING_TIME(4 sec, 2 sec)":                                                                                          "o{'x':3} o{'x':7} o{'x':4}",
		"INSERT INTO o SELECT count() AS n FROM s#window.externalTimeBatch(v, 3 ms)":                                                                                         "o{'n':2} o{'n':1}",
		"INSERT INTO o SELECT list:collect(k, true) AS x FROM s WINDOW TUMBLING_TIME(1 min)":                                                                                 "o{'x':['a','b']}",
		"@App:qlVersion('2') INSERT INTO o SELECT sum(v) AS x FROM s WINDOW TUMBLING_TIME(2000)":                                                                             "o{'x':3} o{'x':4}",
		"@App:qlVersion('2') CREATE SINK o (k STRING, x LONG); INSERT INTO o SELECT k, v FROM s[v == 2]":                                                                     "o{'k':'b','x':2}",
		"@purge(enable = 'true') PARTITION WITH (k OF s) BEGIN INSERT INTO o SELECT sum(v) AS x FROM s WINDOW DELAY(1 sec); END":                                             "o{'x':1} o{'x':2} o{'x':5}",
		"CREATE FUNCTION f[JavaScript] RETURN INT { return data[0] } INSERT INTO o SELECT f('3.5') + v AS x FROM s[v == 2]":                                                  "o{'x':5}",
		"CREATE TABLE o (_key STRING); INSERT INTO o SELECT k AS _key FROM s[v == 2]; DELETE o FOR EXPIRED EVENTS ON o._key == k SELECT k FROM s WINDOW SLIDING_TIME(1 min)": "o{'_key':'b'} o{'_key':'b'}",
	} {
		for _, language := range []string{"", language2} {
			program := language + "CREATE STREAM s (k STRING, v LONG); " + text
			if got := runProgram(t, program, threeEvents...); got != want {
				t.Errorf("%s%s gives %s, want %s", language, text, got, want)
			}
		}
	}
}

// classicProgram uses the older syntax of the compatible API, with "define stream" and annotations.
const classicProgram = `@App:name('parcels') @App:instances('2')
@source(stream.list = 'scans', type = 'c8streams', replication.type = 'global', @map(type = 'json')) define stream Scans (k string, v int);
@store(type = 'c8db', collection = 'loads', @map(type = 'json')) define table Loads (_key string, half long);
@sink(type = 'c8streams', stream = 'halves') @sink(type = 'logger', priority = 'INFO') define stream Halves (_key string, half long);
@OnError(action = 'LOG') define stream Unused (k string);
from Scans[k == 'a']#window.timeBatch(1 min) select k as _key, sum(v) / 2 as half group by k insert into Halves;
from Halves insert into Loads;`

func TestClassicProgram(t *testing.T) {
	t.Parallel()
	const row = "{'_key':'a','half':2}"
	if got := runProgram(t, classicProgram, threeEvents...); got != "halves"+row+" Halves"+row+" loads"+row {
		t.Errorf("the program gives %s", got)
	}
	p := mustRead(t, classicProgram)
	if p.Language != 2 || p.Streams[0].Target != "scans" || p.Streams[3].Sink.Kind != pipeline.ToLog {
		t.Errorf("the program is %+v", p)
	}
	if w := p.Warnings([]string{"scans"}); len(w) != 3 || !strings.Contains(w[0], "@App:instances") || !strings.Contains(w[1], "priority") || !strings.Contains(w[2], "'one'") {
		t.Errorf("the warnings are %q", w)
	}
}

// TestChosenPlacement checks the placement that a program gets: which events it processes together, and at which location.
func TestChosenPlacement(t *testing.T) {
	t.Parallel()
	const classic, count = "@source(type = 'c8streams') define stream s (v int); ", "from s select count() as n insert into o;"
	for text, want := range map[string]pipeline.Placement{
		classic + "from s insert into o":                        pipeline.ByOrigin,
		classic + count:                                         pipeline.SingleLocation,
		"@App:placement('key') " + classic + count:              pipeline.ByKey,
		language2 + "CREATE STREAM s (v INT); " + count:         pipeline.ByOrigin,
		"@App:qlVersion('2') CREATE STREAM s (v INT); " + count: pipeline.ByOrigin,
		"@App:qlVersion('2') CREATE STREAM s (v INT); CREATE TRIGGER t EVERY 1 sec; FROM t INSERT INTO p; " + count: pipeline.SingleLocation,
		language2 + "CREATE STREAM LOCAL s (v INT); CREATE STREAM LOCAL o (n LONG); " + count:                       pipeline.Everywhere,
	} {
		if got := mustRead(t, text).Placement; got != want {
			t.Errorf("%s has the placement %s, want %s", text, got, want)
		}
	}
}

func TestScriptBodies(t *testing.T) {
	t.Parallel()
	for _, body := range []string{
		`if (a) { return "}\"" + '{' } i--;`, "// it's }\nreturn 1 /* { */", `return /["}/]\/{/.test(a / 2) ? {a: b++ / 3} : x.split(/'/)`, "return \x60}'${a}\x60",
	} {
		p := mustRead(t, "define function f[javascript] return object {"+body+"}; define stream s (v int); from s select f(v) as x insert into o;")
		if want := []pipeline.Script{{Name: "f", Body: body, Returns: pipeline.Object}}; !slices.Equal(p.Scripts, want) {
			t.Errorf("the scripts are %q, want %q", p.Scripts, want)
		}
	}
}

const aggregationProgram = `CREATE STREAM s (k STRING, v LONG, t OBJECT); CREATE STREAM ask (k STRING);
CREATE AGGREGATION a SELECT k, sum(v) AS total, avg(v) AS mean, count() AS n, max(v) - min(v) AS spread FROM s[k != 'x'] GROUP BY k AGGREGATE BY t EVERY hour ... month;
INSERT INTO o SELECT total, mean, n, spread FROM ask JOIN a ON a.k == ask.k `

func TestNamedAggregation(t *testing.T) {
	t.Parallel()
	events := []string{
		`{"k": "a", "t": "2026-01-31 10:00:00"}`, `{"k": "a", "v": 8, "t": "2026-02-01 00:00:00"}`, `{"k": "a", "t": "2026-01-31 10:20:00"}`, `{"k": "a", "v": 1, "t": "2026-01-31 23:00:00"}`,
		`{"k": "b", "v": 2, "t": "2026-01-31 10:00:00"}`, `{"k": "a", "v": 4, "t": 1767225600000}`, `ask{"k": "a"}`,
	}
	for periods, want := range map[string]string{
		"WITHIN '2026-01-** **:**:**' PER 'months'":                     "o{'mean':2.5,'n':4,'spread':3,'total':5}",
		"WITHIN '2026-01-31 00:00:00', 1769904000000L PER 'days'":       "o{'mean':1,'n':3,'spread':0,'total':1}",
		"WITHIN '2026-01-31 12:**:** +02:00' PER 'hours'":               "o{'mean':null,'n':2,'spread':null,'total':null}",
		"WITHIN '2026-02-01 05:30:00 +05:30', '2027-01-01' PER 'hours'": "o{'mean':8,'n':1,'spread':0,'total':8}",
	} {
		for _, language := range []string{"", language2} {
			if got := runProgram(t, language+aggregationProgram+periods, events...); got != want {
				t.Errorf("%s%s gives %s, want %s", language, periods, got, want)
			}
		}
	}
}

func TestErrorsOfAddedSyntax(t *testing.T) {
	t.Parallel()
	const count = "INSERT INTO o SELECT count() AS n FROM s "
	for text, want := range map[string]string{
		"@App:language('3')": "'1' or '2'", "@App:idle('soon')": "write a time", "@App:provisional('0 sec')": "write a time",
		"@App:state('local') @App:placement('key') " + count:                        "cannot be local",
		count + "WINDOW HOPPING_TIME(5 sec, 2 sec)":                                 "whole hops",
		count + "WINDOW TUMBLING_TIME(1 hour, 'Asia/Tokyo')":                        "whole days",
		count + "WINDOW TUMBLING_TIME(1 day, 'Local')":                              "unknown time zone",
		count + "WINDOW UNIQUE:EVER()":                                              "needs its key",
		count + "WHERE unitconversion:mmTokm(v) > 1":                                "unknown function",
		count + "WHERE pii:fake(v, 'PET') > 1":                                      "no such kind",
		"CREATE AGGREGATION a WITH (purge.retentionPeriod.sec = 'long')":            "or 'all'",
		"CREATE AGGREGATION a SELECT max(v) AS expireAt FROM s AGGREGATE EVERY day": "another name",
		"INSERT INTO o SELECT * FROM !s":                                            "no fault stream",
		"@sink(type = 'log') " + count:                                              "DEFINE STREAM",
		"@sink(type = 'log') define trigger t at every 1 sec":                       "has no stream",
		"define function sum[js] return int {}":                                     "cannot be named",
		"define function f[js] return int { '}'":                                    "does not end",
	} {
		if _, err := pipeline.Read("CREATE STREAM s (v LONG); " + text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s gives %v, want %s", text, err, want)
		}
	}
}

func TestClassicProgramOfTheManual(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/compat.md")
	if err != nil {
		t.Fatal(err)
	}
	_, program, _ := strings.Cut(string(page), "```sql\n")
	program, _, _ = strings.Cut(program, "```")
	got := runProgram(t, program, `{"lift": "a", "kilograms": 600}`, `{"lift": "b", "kilograms": 80}`, `{"lift": "a", "kilograms": 701}`)
	if want := "loads{'_key':'a','average':650.5} overloads{'average':650.5,'lift':'a'} loads{'_key':'b','average':80}"; got != want {
		t.Errorf("the program gives %s, want %s", got, want)
	}
}

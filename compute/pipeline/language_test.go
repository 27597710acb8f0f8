package pipeline_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/value"
)

// language2 is the annotation that selects version 2 of the pipeline language.
const language2 = "@App:language('2') "

func mustRead(t *testing.T, text string) *pipeline.Program {
	t.Helper()
	p, err := pipeline.Read(text)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return p
}

func mustCompile(t *testing.T, text string) *flow.Plan {
	t.Helper()
	plan, err := flow.Compile(mustRead(t, text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return plan
}

// runProgram runs a program with empty tables until its windows close, and returns the output rows. Events are a second apart,
// and can begin with the name of their stream. Every JavaScript function is stubbed to return its first argument. Rows for the
// tables of aggregations are left out.
func runProgram(t *testing.T, text string, events ...string) string {
	t.Helper()
	plan := mustCompile(t, text)
	step := &flow.Step{Now: 1, Upto: 10_000_000, Random: func() uint64 { return 1 },
		Find:   func(string, string, value.Value, func(value.Value) bool) (bool, error) { return true, nil },
		Script: func(_ string, args []value.Value) ([]byte, error) { return value.AppendJSON(nil, args[0]), nil }}
	for i, e := range events {
		name, rest, _ := strings.Cut(e, "{")
		input := max(0, slices.IndexFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.Name == name }))
		step.Events = append(step.Events, flow.Event{Input: input, Origin: 1, At: int64(600+i) * 1000, Payload: []byte("{" + rest)})
	}
	out := plan.New().Do(step)
	if len(out.Faults) > 0 || out.More {
		t.Errorf("%s: faults %v, more %v", text, out.Faults, out.More)
	}
	var texts []string
	for _, row := range out.Rows {
		if !strings.Contains(string(row.Text), "AGG_sum") {
			texts = append(texts, row.Into.Target+string(row.Text))
		}
	}
	return strings.ReplaceAll(strings.Join(texts, " "), `"`, "'")
}

const (
	sampleFields = "(i LONG, d DOUBLE, none LONG, t STRING)"
	sampleRow    = `{"i": 7, "d": 7, "t": "12.5"}`
)

// expressionCases has expressions over sampleRow, with their values in languages 1 and 2.
var expressionCases = [][3]string{
	{"none != 1", "true", "null"}, {"none == none", "true", "null"}, {"i == d", "true", "true"}, {"none == null", "true", "true"}, {"none IS NOT NULL", "false", "false"},
	{"none < 1", "false", "null"}, {"NOT (none > 1)", "true", "null"}, {"NOT i > 8", "true", "true"}, {"none + 1 == none * 2", "true", "null"},
	{"none IN (1, null)", "true", "null"}, {"i NOT IN (1, none)", "true", "null"}, {"i IN (7, none)", "true", "true"}, {"i NOT IN (1, 2)", "true", "true"},
	{"none > 1 AND i > 8", "false", "false"}, {"none > 1 AND i > 1", "false", "null"}, {"none > 1 OR i > 1", "true", "true"}, {"none > 1 OR i > 8", "false", "null"},
	{"i NOT BETWEEN none AND 3", "true", "true"}, {"i NOT BETWEEN none AND 9", "true", "null"}, {"i BETWEEN 7 AND 9", "true", "true"}, {"none NOT LIKE 'a%'", "true", "null"}, {"t LIKE '1%'", "true", "true"},
	{"CASE WHEN none != 1 THEN 1 ELSE 2 END", "1", "2"}, {"ifThenElse(none != 1, 1, 2)", "1", "2"}, {"default(none, 3)", "3", "3"},
	{"i / 2", "3.5", "3"}, {"-i / 2", "-3.5", "-3"}, {"d / 2", "3.5", "3.5"}, {"i / 2.0", "3.5", "3.5"}, {"i / 2f", "3.5", "3.5"}, {"i * 1.0 / 2", "3.5", "3.5"}, {"i / -1", "-7", "-7"},
	{"i / 0", "null", "null"}, {"none / 2", "null", "null"}, {"(i + 2) / 2 / 2", "2.25", "2"}, {"str:length(t) / 8", "0.5", "0"}, {"default(none, i) / 2", "3.5", "3"},
	{"convert(i, 'double') / 2", "3.5", "3.5"}, {"convert(t, 'int') / 8", "1.5", "1"}, {"math:floor(i) / 2", "3.5", "3.5"},
	{"-none * 1.8 + 32", "null", "null"}, {"str:upper(none)", "null", "null"}, {"str:endsWith(none, '')", "null", "null"}, {"str:substr(none, 0, 1)", "null", "null"},
	{"convert('false', 'bool')", "false", "false"}, {"convert('n/a', 'double')", "null", "null"}, {"convert(none, 'bool')", "null", "null"}, {"convert(t, 'bool')", "true", "true"},
	{`json:getInt('{"a": 1}', '$.a')`, "null", "1"},
}

func TestExpressionResultsInBothLanguageVersions(t *testing.T) {
	t.Parallel()
	for _, m := range expressionCases {
		for i, language := range []string{"", language2} {
			program, want := language+"CREATE STREAM s "+sampleFields+"; INSERT INTO o SELECT "+m[0]+" AS x FROM s;", "o{'x':"+m[1+i]+"}"
			if !slices.Contains([]string{"null", "false", "0"}, m[1+i]) {
				want += " passed{'i':7}"
			}
			if got := runProgram(t, program+"INSERT INTO passed SELECT i FROM s["+m[0]+"];", sampleRow); got != want {
				t.Errorf("%s%s gives %s, want %s", language, m[0], got, want)
			}
			if warnings := mustRead(t, program).Warnings([]string{"s", "o"}); m[1] != m[2] && len(warnings) != 1-i {
				t.Errorf("%s%s has the warnings %q", language, m[0], warnings)
			}
		}
	}
}

// A program that names no language version must get a warning exactly where the two versions can give different results.
func TestQueryResultsInBothLanguageVersions(t *testing.T) {
	t.Parallel()
	const input = "@App:placement('one') CREATE STREAM s (k STRING, v LONG); "
	for _, c := range []struct{ text, first, second, warning string }{
		{"INSERT INTO o SELECT v FROM s[k == 'a' AND v > 1 AND v IN (4, 5)]", "o{'v':4}", "o{'v':4}", ""},
		{"INSERT INTO o SELECT sum(v) / 2.0 AS x FROM s WINDOW TUMBLING_TIME(1 min)", "o{'x':3.5}", "o{'x':3.5}", ""},
		{"INSERT INTO o SELECT sum(v) / count() AS x FROM s[k == 'a'] WINDOW TUMBLING_TIME(1 min)", "o{'x':2.5}", "o{'x':2}", "remainder"},
		{"INSERT INTO m SELECT v + 1 AS w FROM s[v == 4]; INSERT INTO o SELECT w / 2 AS x FROM m", "o{'x':2.5}", "o{'x':2}", "remainder"},
		{"INSERT INTO m SELECT 1.0 AS w FROM s[v == 4]; INSERT INTO m SELECT v AS w FROM s[v == 0]; INSERT INTO o SELECT w / 2 AS x FROM m", "o{'x':0.5}", "o{'x':0.5}", ""},
		{"CREATE STREAM o (a INT, b STRING, c BOOL, d DOUBLE); INSERT INTO o SELECT v * -1.2 AS a, v AS b, 'no' AS c, k AS d FROM s[v == 4]",
			"o{'a':-4.8,'b':4,'c':'no','d':'a'}", "o{'a':-4,'b':'4','c':false,'d':null}", "cast"},
		{"INSERT INTO o SELECT sum(v) AS x FROM s WINDOW SLIDING_LENGTH(2) GROUP BY k", "o{'x':1} o{'x':2} o{'x':5}", "o{'x':1} o{'x':2} o{'x':4}", "all groups"},
		{"INSERT INTO o SELECT v FROM s WINDOW TUMBLING_LENGTH(2)", "o{'v':2}", "o{'v':1} o{'v':2}", "all its rows"},
		{"INSERT INTO o SELECT v FROM s WINDOW TUMBLING_TIME(1 min)", "o{'v':4}", "o{'v':1} o{'v':2} o{'v':4}", "all its rows"},
		{"INSERT INTO o SELECT time:dayOfWeek(v) AS x FROM s[v == 4]", "o{'x':4}", "o{'x':'Thursday'}", "time:dayOfWeek"},
		{"CREATE TABLE o (_key STRING, n LONG); UPDATE OR INSERT INTO o SET n = o.n + v ON o._key == k SELECT k, v FROM s[k == 'a']",
			"o{'_key':'a'} o{'_key':'a','n':4}", "o{'_key':'a'} o{'_key':'a','n':null}", "missing field"},
	} {
		for language, want := range map[string]string{"": c.first, "@App:language('1') ": c.first, language2: c.second} {
			if got := runProgram(t, language+input+c.text, threeEvents...); got != want {
				t.Errorf("%s%s gives %s, want %s", language, c.text, got, want)
			}
			p := mustRead(t, language+input+c.text)
			warnings := strings.Join(p.Warnings([]string{"s", "o"}), "\n")
			if warns := language == "" && c.warning != ""; warns != (warnings != "") || warns && !strings.Contains(warnings, c.warning) {
				t.Errorf("%s%s warns %q", language, c.text, warnings)
			}
		}
	}
}

var threeEvents = []string{`{"k": "a", "v": 1}`, `{"k": "b", "v": 2}`, `{"k": "a", "v": 4}`}

func TestLanguage2KeepsJoinKeys(t *testing.T) {
	t.Parallel()
	q := mustRead(t, language2+`CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING);
INSERT INTO a SELECT k FROM s JOIN t ON k != 'x' AND str:lower(k) == t._key;
INSERT INTO b SELECT x.k FROM s AS x JOIN s WINDOW SLIDING_TIME(1 sec) AS y ON x.k == y.k;
INSERT INTO c SELECT x.k FROM EVERY x=s -> y=s[k == x.k];`).Queries
	if q[0].Join.Field != "_key" || q[1].StreamJoin.Sides[0].JoinField == nil || q[2].Pattern.Stages[1].JoinField == nil {
		t.Errorf("a key is missing: %+v, %+v, %+v", q[0].Join, q[1].StreamJoin, q[2].Pattern)
	}
}

func TestChangeOfLanguageRestartsAffectedQueries(t *testing.T) {
	t.Parallel()
	const text = `CREATE STREAM s (v LONG, d DOUBLE); INSERT INTO kept SELECT sum(d) AS x FROM s GROUP BY v; INSERT INTO halves SELECT sum(v / 2) AS x FROM s;
INSERT INTO byDouble SELECT count() AS n FROM s GROUP BY d;`
	if lost := mustCompile(t, text).LostStates(mustCompile(t, language2+text)); !slices.Equal(lost, []string{"halves", "byDouble"}) {
		t.Errorf("the states of %q are lost", lost)
	}
}

func TestFunctionsOfLanguage2(t *testing.T) {
	t.Parallel()
	calls := map[string]string{
		"9007199254740993 / 1": "9007199254740993", "cast('a', 'object')": "'a'", "str:split(none, ',', 0)": "null",
		"unitconversion:miTokm(1)": "1.609344", "unitconversion:cmToin(254)": "100", "unitconversion:mTos(2)": "120", "unitconversion:mTomm(2)": "2000",
		"math:round(unitconversion:kgTooz(1000))": "35274", "unitconversion:yTod(400)": "146097", "unitconversion:kmTom(none)": "null",
		"time:currentTimestamp('Asia/Kolkata')": "'1970-01-01 05:30:00'", "time:dateAdd('2024-02-29', 1, 'YEAR')": "'2025-02-28 00:00:00.000'",
		"time:dateAdd(0, 1e300, 'month')": "null", "time:dateAdd('2024-02-29', 1e300, 'day')": "null", "time:dateAdd(0, 1, 'age')": "null",
		"time:dateFormat(time:dateAdd(0, 2, 'week'), 'd')": "'15'", "time:date(time:dateAdd(0, 2, 'week'))": "'1970-01-15'", "time:timestampInMilliseconds(time:dateAdd(0, 2, 'second'))": "2000",
		"time:dateFormat('soon', 'd')": "null", "time:extract('WEEK', '2021-01-03 10:00:00')": "53", "time:dateDiff('2026-1-9 10:00:00', '2026-01-11 09:00:00')": "-1",
		"str:fillTemplate('{{a}}{{b}}', map:create('a', '{{b}}', 'b', 1))": "'{{b}}1'", "math:conv('1', 10, 99)": "null",
		"pii:fake(t, 'INTERNET_UUID') == pii:fake('12.5', 'INTERNET_UUID')": "true", "pii:fake(t, 'NAME_FULLNAME') == pii:fake(i, 'NAME_FULLNAME')": "false",
	}
	for _, f := range pipeline.Language2Functions() {
		calls[f.Example] = strings.ReplaceAll(f.Result, `"`, "'")
	}
	for call, want := range calls {
		if got := runProgram(t, language2+"CREATE STREAM s "+sampleFields+"; INSERT INTO o SELECT "+call+" AS x FROM s", sampleRow); got != "o{'x':"+want+"}" {
			t.Errorf("%s gives %s, want %s", call, got, want)
		}
	}
}

func TestWarningsNameTheDifferences(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"count() AS n FROM s GROUP BY d": "7.0",
		"distinctCount(d) AS n FROM s":   "7.0",
		"a.v AS v FROM s WINDOW SLIDING_TIME(1 sec) AS a JOIN s WINDOW SLIDING_TIME(1 sec) AS b ON a.d == b.d": "7.0",
		"list:collect(v) AS l FROM s WINDOW TUMBLING_TIME(1 sec)":                                              "order",
		"count() AS n FROM s; INSERT INTO p SELECT sum(n) AS n FROM o WINDOW TUMBLING_TIME(1 sec)":             "order",
		"a.v AS v FROM a=s[v == d] -> b=s":                                                                     "null",
		"v FROM s#list:tokenize(list:create(v / 2))":                                                           "remainder",
		"v FROM s WINDOW TUMBLING_TIME(1 month)":                                                               "refused",
	} {
		warnings := mustRead(t, "@App:placement('one') CREATE STREAM s (v LONG, d DOUBLE); INSERT INTO o SELECT "+text).Warnings([]string{"s", "o"})
		if !strings.Contains(strings.Join(warnings, " "), want) {
			t.Errorf("%s warns %q, want %s", text, warnings, want)
		}
	}
}

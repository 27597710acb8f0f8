package pipeline_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
)

// An MQTT source reads the stream that is named by the first level of its topic.
func TestMQTTSourceReadsStreamOfFirstTopicLevel(t *testing.T) {
	t.Parallel()
	p, err := pipeline.Read(`CREATE SOURCE s WITH (type = 'mqtt', topic = 'sensors/#') (v DOUBLE); INSERT CURRENT EVENTS INTO o SELECT v FROM s;`)
	if err != nil || p.Streams[0].Target != "sensors" || p.Streams[0].Sink.Kind != "" || !p.Streams[0].Input {
		t.Errorf("%+v, %v", p, err)
	}
}

const streamDeclarations = `CREATE STREAM readings (machine STRING, temperature DOUBLE, extra OBJECT);
CREATE STREAM results (machine STRING, average DOUBLE);
`

func TestReadResolvesAnnotationsAndStreamRoles(t *testing.T) {
	t.Parallel()
	p, err := pipeline.Read(`-- averages
@App:name('averages') @App:description("of machines") @App:lateness('1 min 5 sec') @App:placement('one')
CREATE SOURCE readings WITH (type = 'stream', stream.list = 'temperatures', subscription.initial.position = 'Earliest') (machine STRING, temperature DOUBLE);
CREATE TABLE GLOBAL latest (_key STRING, temperature DOUBLE);
/* two queries over one stream */
insert into hot select machine, temperature from readings[temperature > 30 and not (machine is null)];
INSERT INTO averages SELECT machine, avg(temperature) AS average, count(*) AS count FROM hot[temperature < 1000] WINDOW TUMBLING_TIME(5 sec) GROUP BY machine HAVING average > 40.5;
INSERT INTO latest SELECT readings.machine AS _key, temperature FROM readings;`)
	if err != nil {
		t.Fatal(err)
	}
	if p.Name != "averages" || p.Description != "of machines" || p.Lateness != 65_000 || p.Placement != pipeline.SingleLocation || !p.StartsEarliest("temperatures") || len(p.Queries) != 3 {
		t.Errorf("%+v", p)
	}
	for _, s := range p.Streams {
		want := map[string][3]bool{"readings": {true, false, false}, "hot": {false, false, false}, "averages": {false, true, false}, "latest": {false, true, true}}[s.Name]
		if got := [3]bool{s.Input, s.Output, s.Table}; got != want {
			t.Errorf("%s: %v, want %v", s.Name, got, want)
		}
	}
	if p.Streams[0].Target != "temperatures" {
		t.Errorf("it reads %s", p.Streams[0].Target)
	}
}

// TestErrorsHavePositionAndHint parses programs with one mistake each, and checks the error's line, column, message and hint.
func TestErrorsHavePositionAndHint(t *testing.T) {
	t.Parallel()
	for _, c := range []mistake{
		{streamDeclarations + "INSERT INTO results SELEKT machine FROM readings;", 3, 21, "unexpected 'SELEKT'", "did you mean SELECT? Expected SELECT, FROM"},
		{streamDeclarations + "INSERT INTO results SELECT machine, temperatur AS average FROM readings;", 3, 37, "readings has no field temperatur", "did you mean temperature? It has machine, temperature, extra"},
		{streamDeclarations + "INSERT INTO results SELECT machine, str:uper(machine) AS average FROM readings;", 3, 37, "unknown function str:uper()", "str:upper()"},
		{streamDeclarations + "INSERT INTO results SELECT machine, upper(machine) AS average FROM readings;", 3, 37, "unknown function upper()", "did you mean str:upper()?"},
		{streamDeclarations + "INSERT INTO results SELECT machine, str:upper() AS average FROM readings;", 3, 37, "wrong number of arguments", "write str:upper(text)"},
		{streamDeclarations + "INSERT INTO results SELECT machine, 1 AS average FROM readings[avg(temperature) > 2];", 3, 64, "avg() is an aggregate", "after HAVING"},
		{streamDeclarations + "INSERT INTO results FROM readings;", 3, 1, "results has the field average, which", "add it to SELECT"},
		{streamDeclarations + "INSERT INTO results SELECT machine;", 3, 1, "the query has no FROM", "SELECT ... FROM"},
		{streamDeclarations + "INSERT INTO x SELECT * FROM readings WINDOW TUMBLING_EXTERNAL_TIME(at, 5 sec);", 3, 45, "windows always use event time", "event.time = 'field'"},
		{streamDeclarations + "INSERT INTO x SELECT * FROM readings#list:explode(extra);", 3, 38, "unknown function list:explode() after a stream", "#list:tokenize(list)"},
		{"CREATE STREAM s WITH (event.time = 'at') (a LONG);", 1, 15, "not complete", "one of the fields: a"},
		{streamDeclarations + "INSERT INTO results SELECT machine FROM readings;", 3, 1, "results has the field average", "add it to SELECT"},
		{streamDeclarations + "INSERT INTO results SELECT machine, temperature AS average, 1 AS more FROM readings;", 3, 1, "results has no field more", "it has machine, average"},
		{streamDeclarations + "INSERT INTO results SELECT machine, temperature + 1 FROM readings;", 3, 53, "unexpected 'FROM'", "AS and the name"},
		{streamDeclarations + "INSERT INTO results SELECT machine, 1 AS average FROM nothing;", 3, 55, "nothing is not declared", "declare it first"},
		{streamDeclarations + "INSERT INTO results SELECT machine, 1 AS average FROM readings WINDOW WOBBLY(5 sec);", 3, 71, "unknown window WOBBLY", "known are TUMBLING_TIME(3 sec)"},
		{streamDeclarations + "INSERT INTO results SELECT machine, 1 AS average FROM readings WINDOW TUMBLNG_TIME(5 sec);", 3, 71, "unknown window TUMBLNG_TIME", "did you mean TUMBLING_TIME?"},
		{streamDeclarations + "INSERT INTO results SELECT machine, 1 AS average FROM readings WINDOW TUMBLING_TIME(5);", 3, 71, "the window needs its size", "TUMBLING_TIME(3 sec)"},
		{streamDeclarations + "INSERT INTO readings SELECT * FROM readings;", 3, 1, "readings depends on a cycle of queries", "another stream"},
		{streamDeclarations + "INSERT INTO results SELECT machine, 'a AS average FROM readings;", 3, 37, "unterminated string", "close it with '"},
		{streamDeclarations + "/* no end", 3, 1, "unterminated comment", "*/"},
		{streamDeclarations + "DROP STREAM readings;", 3, 1, "unexpected 'DROP'", "selvedge stream drop"},
		{streamDeclarations + "INSRT INTO x SELECT machine FROM readings;", 3, 1, "unexpected 'INSRT'", "did you mean INSERT?"},
		{streamDeclarations + "INSERT INTO x SELECT DISTINCT machine FROM readings;", 3, 31, "unexpected 'machine'", "GROUP BY"},
		{streamDeclarations + "INSERT INTO x SELECT machine FROM reading;", 3, 35, "reading is not declared", "did you mean readings? Declare it first"},
		{streamDeclarations + "INSERT INTO x SELECT avrg(temperature) AS t FROM readings;", 3, 22, "unknown function avrg()", "did you mean avg()?"},
		{streamDeclarations + "INSERT INTO x SELECT now() AS t FROM readings;", 3, 22, "unknown function now()", "write currentTimeMillis()"},
		{streamDeclarations + "INSERT INTO x SELECT str:lenght(machine) AS t FROM readings;", 3, 22, "unknown function str:lenght()", "did you mean str:length()?"},
		{streamDeclarations + "INSERT INTO x SELECT machine FROM readings WHERE temperature > 1 && machine == 'a';", 3, 66, "unexpected character &", "write AND"},
		{streamDeclarations + "INSERT INTO x SELECT machine FROM readings WHERE CASE machine WHEN 'a' THEN true;", 3, 81, "unexpected ';'", "END"},
		{"CREATE TABLE t (id STRING PRIMARY KEY, n LONG);", 1, 27, "unexpected 'PRIMARY'", "_key STRING"},
		{"CREATE TABLE t (id STRING, PRIMARY KEY (id));", 1, 36, "unexpected 'KEY'", "_key STRING"},
		{"CREATE TABLE t (id STRING NOT NULL);", 1, 27, "unexpected 'NOT'", "can be null"},
		{"CREATE TABEL t (id STRING);", 1, 8, "unexpected 'TABEL'", "did you mean TABLE?"},
		{streamDeclarations + "INSERT INTO x SELECT machine FROM readings WHERE a ~ 2;", 3, 52, "unexpected character ~", "quotes"},
		{streamDeclarations + "INSERT INTO x SELECT machine FROM EVERY a=readings -> b=readings;", 3, 22, "several rows of the pattern have a field machine", "a.machine"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM EVERY a=readings[temperature > b.temperature] -> b=readings;", 3, 66, "names a row that comes later", "after that row"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM NOT readings FOR 5 sec -> a=readings;", 3, 41, "cannot begin with NOT", "every a="},
		{streamDeclarations + "INSERT INTO x SELECT machine FROM EVERY readings -> readings;", 3, 53, "two rows of the pattern are called readings", "readings2=readings"},
		{streamDeclarations, 3, 1, "the program has no query", "INSERT INTO"},
		{"CREATE STREAM s (a TEXT);", 1, 20, "unexpected 'TEXT'", "write STRING. Expected the type of a: STRING, INT"},
		{"CREATE STREAM s;", 1, 15, "s has no fields", "write them"},
		{"CREATE STREAM s (a INT, a INT);", 1, 25, "declared twice", "name of its own"},
		{"CREATE STREAM select (a INT);", 1, 15, "unexpected 'select'", "`select`"},
		{"CREATE SOURCE s WITH (type = 'kafka') (a INT);", 1, 15, "s is not complete", "write bootstrap.servers"},
		{"CREATE SINK s WITH (type = 'database') (a INT);", 1, 21, "s cannot have type = 'database'", "the type is 'stream'"},
		{"CREATE SOURCE s WITH (type = 'database') (a INT); CREATE TABLE t WITH (collection = 's') (a INT); INSERT INTO t SELECT a FROM s;", 1, 15, "reads s:events and writes to it", "another"},
		{"@App:placement('mars') CREATE STREAM s (a INT);", 1, 1, "unknown annotation", "'origin', 'key', 'one' or 'everywhere'"},
		{"CREATE STREAM a (x INT); CREATE TABLE t (_key STRING, n LONG); INSERT INTO t SELECT 'all' AS _key, count() AS n FROM a WINDOW TUMBLING_TIME(1 min);", 1, 39, "would overwrite", "@App:placement('one')"},
		{"CREATE STREAM a (x INT); INSERT INTO b SELECT " + strings.Repeat("(", 100) + "x" + strings.Repeat(")", 100) + " AS y FROM a;", 1, 107, "more than 60 levels", "several queries"},
		{"CREATE STREAM a (x INT); INSERT INTO b SELECT x" + strings.Repeat("+1", 600) + " AS y FROM a;", 1, 1048, "more than 500 operators", "divide"},
		{strings.Repeat("CREATE STREAM a (x INT);", 3000), 1, 1, "more than 65536", "several pipelines"},
	} {
		c.check(t)
	}
}

// TestErrorsOfFurtherClauses checks the errors for joins, patterns, partitions, tables, triggers and sinks.
func TestErrorsOfFurtherClauses(t *testing.T) {
	t.Parallel()
	for _, c := range []mistake{
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM readings AS a JOIN results AS b ON a.machine == b.machine;", 3, 56, "neither stream of the join has a window", "WINDOW SLIDING_TIME"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM readings WINDOW TUMBLING_TIME(5 sec) AS a JOIN results AS b ON a.machine == b.machine;", 3, 53, "need sliding windows", "SLIDING_LENGTH(10)"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM readings, results;", 3, 37, "a sequence, whose rows need names", "write JOIN"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings -> b=readings, c=readings;", 3, 61, "unexpected ',' in a pattern", "expected -> as before"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM EVERY (a=readings -> b=readings) -> c=readings;", 3, 70, "after EVERY (...)", "the whole pattern"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings -> EVERY b=readings;", 3, 51, "EVERY belongs before the first row", "two queries"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings<5:2> -> b=readings;", 3, 47, "invalid repetition count", "<2:5>"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings -> b=readings*;", 3, 53, "begin or end with an optional row", "write +"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings AND b=readings OR c=readings;", 3, 63, "only two rows", "a query for each"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings -> NOT b=readings;", 3, 57, "has no duration", "FOR 5 sec"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings AND b=readings[machine == a.machine];", 3, 71, "names a row that comes later", "WHERE"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM a=readings, NOT b=readings FOR 5 sec, c=readings;", 3, 55, "a sequence cannot use NOT", "write ->"},
		{streamDeclarations + "INSERT INTO x SELECT a[0].machine FROM a=readings -> b=readings;", 3, 22, "a is one row", "write a.machine"},
		{streamDeclarations + "INSERT INTO x SELECT a[0].machin AS m FROM a=readings+ -> b=readings;", 3, 22, "a has no field machin", "it has machine, temperature, extra"},
		{streamDeclarations + "INSERT INTO x SELECT machine FROM readings ORDER BY machine;", 3, 44, "a stream has no 'ORDER'", "SORT and LIMIT"},
		{streamDeclarations + "PARTITION WITH (machine OF results) BEGIN INSERT INTO x SELECT machine FROM readings; END;", 3, 43, "no key for readings", "PARTITION WITH (field OF readings)"},
		{streamDeclarations + "INSERT INTO #x SELECT machine FROM readings;", 3, 13, "#x is a stream within a partition", "without #"},
		{streamDeclarations + "UPDATE nothing ON nothing._key == machine SELECT machine FROM readings;", 3, 8, "nothing is not a table", "CREATE TABLE nothing"},
		{streamDeclarations + "CREATE TABLE t (_key STRING, n LONG); UPDATE t SET n = t.n + 1 ON t._key == machine SELECT machine FROM readings;", 3, 52, "each location adds", "@App:placement('one')"},
		{streamDeclarations + "CREATE TABLE t (_key STRING, n LONG); UPDATE t SET m = 1 ON t._key == machine SELECT machine FROM readings;", 3, 52, "t has no field m", "it has _key, n"},
		{streamDeclarations + "CREATE TRIGGER tick EVERY 5 sec; INSERT INTO x SELECT machine FROM readings; INSERT INTO y SELECT triggered_time FROM tick;", 3, 16, "would fire at each of them", "@App:placement('one')"},
		{"@App:late('readings') " + streamDeclarations + "INSERT INTO x SELECT machine FROM readings;", 1, 37, "reads readings and writes to it", "another stream"},
		{"CREATE TRIGGER tick WITH (expression = '* * *');", 1, 40, "the trigger never fires", "EVERY 5 sec"},
		{"@App:placement('everywhere') " + streamDeclarations + "INSERT INTO results SELECT machine, 1 AS average FROM readings;", 2, 15, "results is not local", "CREATE STREAM LOCAL results"},
		{"CREATE SINK s WITH (type = 'http', publisher.url = 'https://{{host}}/') (host STRING);", 1, 36, "cannot have publisher.url", "after the host"},
		{"CREATE SINK s WITH (type = 'http') (host STRING);", 1, 13, "not complete", "publisher.url"},
		{"CREATE SINK s WITH (type = 'mqtt', topic = 'a/{{b}}') (host STRING);", 1, 13, "not complete", "{{b}} is not a field"},
		{"CREATE SINK s WITH (topic = 'a') (host STRING);", 1, 21, "cannot have topic", "type = 'mqtt'"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM EVERY a=readings -> b=readings[machin == a.machine];", 3, 68, "has no field machin", "did you mean machine? It has"},
		{streamDeclarations + "INSERT INTO x SELECT a.machine FROM readings WINDOW SLIDING_TIME(1 sec) AS a JOIN results AS b ON a.machine == b.machin;", 3, 112, "b has no field machin", "It has machine, average"},
		{streamDeclarations + "CREATE TABLE t (n LONG); INSERT INTO x SELECT a.machine FROM readings AS a JOIN t ON t.key == a.machine;", 3, 86, "t has no field key", "did you mean _key? It has n, _key"},
		{streamDeclarations + "CREATE TABLE t (n LONG); INSERT INTO x SELECT machine FROM readings RIGHT JOIN t ON t._key == machine;", 3, 80, "unmatched documents", "FROM stream LEFT JOIN t"},
		{streamDeclarations + "CREATE TABLE t (m STRING, n LONG); UPDATE OR INSERT INTO t ON t.m == machine SELECT machine, 1 AS n FROM readings;", 3, 58, "insert a document of its own", "t._key"},
		{"@App:placement('one') " + streamDeclarations + "CREATE TABLE t (m STRING, n LONG); UPDATE OR INSERT INTO t SET m = 'x' ON t.m == machine SELECT machine, 1 AS n FROM readings;", 3, 64, "identifies the document to update", "out of SET"},
		{"CREATE SOURCE s WITH (type = 'mqtt', topic = '+/a/b') (a INT);", 1, 38, "s cannot have topic", "'sensors/#'"},
	} {
		c.check(t)
	}
}

// mistake is an invalid program with the expected position, message and hint of its error.
type mistake struct {
	text         string
	line, column int
	message      string
	hint         string
}

func (c *mistake) check(t *testing.T) {
	t.Helper()
	_, err := pipeline.Read(c.text)
	var e *parse.Error
	if !errors.As(err, &e) {
		t.Errorf("%.200s\n gives %v", c.text, err)
		return
	}
	if e.Pos.Line != c.line || e.Pos.Column != c.column || !strings.Contains(e.Message, c.message) || !strings.Contains(e.Cure, c.hint) {
		t.Errorf("%.200s\n gives %v\nwant line %d, column %d: %s; %s", c.text, err, c.line, c.column, c.message, c.hint)
	}
}

func FuzzRead(f *testing.F) {
	f.Add(streamDeclarations + "INSERT INTO results SELECT machine, avg(temperature) AS average FROM readings[temperature > 0.5e3] WINDOW TUMBLING_TIME(5 sec) GROUP BY machine HAVING average != 3;")
	f.Add("@App:name('x') CREATE TABLE t WITH (collection = 'u') (_key STRING); INSERT INTO t SELECT str:concat('a', \"b\", `c`) AS _key FROM t;")
	f.Add("CREATE STREAM s (v INT); INSERT INTO o SELECT a[0].v, b[last - 1].v AS w FROM EVERY (a=s[v > 1]<2:5> -> NOT s AND b=s OR c=s+, d=s?) WITHIN 1 min;")
	f.Add("CREATE WINDOW w (v INT) time(5 sec) output all events; INSERT INTO w SELECT CASE WHEN value IN (1, 2) THEN 1 ELSE NULL END AS v FROM s#list:tokenize(l) AS e WHERE value NOT LIKE 'a%' AND e.index BETWEEN 1 AND 2;")
	f.Add("CREATE TABLE t (m STRING); CREATE STREAM s (m STRING); UPDATE OR INSERT INTO t SET m = m ON t.m == m SELECT * FROM s; INSERT INTO o SELECT t.m AS m FROM t[m != 'a'] LEFT JOIN s ON t.m > s.m OR t IS NULL;")
	f.Add("CREATE SOURCE s (a OBJECT); INSERT INTO b SELECT a.b.c AS d, -a / 2 % 3 AS e FROM s WHERE NOT a IS NOT NULL OR true;")
	f.Add(classicProgram)
	f.Add(aggregationProgram + "WITHIN '2026-01-** **:**:**' PER 'months'")
	f.Add(language2 + "define function f[js] return int { return /}/.test('{') } define stream s with (OnError.action = 'stream') (v int); from !s#window.unique:first(v) select f(v) / 2 != v as x insert all events into o;")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := pipeline.Read(text)
		if err == nil && (len(p.Queries) == 0 || p.Queries[0].From == nil || p.Queries[0].Into == nil) {
			t.Errorf("%q gives %+v", text, p)
		}
		var e *parse.Error
		if err != nil && (!errors.As(err, &e) || e.Cure == "" || e.Pos.Line < 1 || e.Pos.Column < 1) {
			t.Errorf("%q gives %v", text, err)
		}
	})
}

// A stream or collection that the fabric lacks causes a warning, which suggests a similar existing name if there is one.
func TestWarnings(t *testing.T) {
	t.Parallel()
	p, err := pipeline.Read(`CREATE STREAM readngs (m STRING); CREATE STREAM doors (m STRING); CREATE SOURCE sale WITH (type = 'database') (n LONG); CREATE TABLE machines (_key STRING);
CREATE SINK log WITH (type = 'log') (m STRING);
INSERT INTO alarm SELECT m FROM readngs; INSERT INTO log SELECT m FROM doors; INSERT INTO totals SELECT n FROM sale; INSERT INTO known SELECT m FROM doors JOIN machines ON machines._key == m;`)
	if err != nil {
		t.Fatal(err)
	}
	got := strings.Join(p.Warnings([]string{"readings", "doors", "alarms", "sales", "logs", "known"}), "\n")
	if want := `the stream readngs is new and empty: did you mean readings?
the collection sale is new and empty: did you mean sales?
the collection machines is new and empty
the stream alarm is new and empty: did you mean alarms?`; got != want {
		t.Errorf("%s", got)
	}
}

// Oversized expressions are refused. Some calls expand to an expression that uses an argument twice, so nesting them doubles the size at each level.
func TestOversizedExpressionsAreRefused(t *testing.T) {
	t.Parallel()
	const begin = "CREATE STREAM s (x LONG); INSERT INTO o SELECT "
	for _, text := range []string{
		begin + strings.Repeat("default(", 50) + "x" + strings.Repeat(", 1)", 50) + " AS y FROM s;",
		begin + strings.Repeat("("+strings.Repeat("1+", 400), 40) + "x" + strings.Repeat(")", 40) + " AS y, count() AS n FROM s GROUP BY x;",
	} {
		if _, err := pipeline.Read(text); err == nil || !strings.Contains(err.Error(), "the expression") {
			t.Errorf("%.80s: %v", text, err)
		}
	}
}

// All versions must print the argument of an aggregate in the same way, because that text identifies the window's stored state.
func TestAggregateArgumentTextIsStable(t *testing.T) {
	t.Parallel()
	p, err := pipeline.Read(`CREATE STREAM s (o OBJECT); INSERT INTO t SELECT sum(json:getObject(o, '$.a.b')) AS sum FROM s WINDOW TUMBLING_TIME(1 sec);`)
	if err != nil {
		t.Fatal(err)
	}
	const want = `VALUE(o, SPLIT(REGEX_REPLACE("$.a.b", "^[$][.]?", ""), "."))`
	if got := ast.String(p.Queries[0].Window.Aggregates[0].Arg); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestSubscriptOfStageIsConstant(t *testing.T) {
	t.Parallel()
	for _, subscript := range []string{"b.temperature", "average + 1"} {
		c := mistake{streamDeclarations + "INSERT INTO x SELECT a[" + subscript + "].machine AS m FROM a=readings<2> -> b=readings -> c=results;", 3, 22, "cannot depend on a field", "a[last]"}
		c.check(t)
	}
}

func TestEventTimeInSet(t *testing.T) {
	t.Parallel()
	const tables = "CREATE STREAM s (k STRING); CREATE TABLE t (_key STRING, seen LONG);\n"
	for _, c := range []mistake{
		{tables + "UPDATE t SET seen = eventTimestamp() ON t._key == k SELECT k FROM s;", 2, 14, "SET cannot call eventTimestamp()", "AS eventTime"},
		{tables + "UPDATE t SET seen = eventTimestamp() - t.seen ON t._key == k SELECT k FROM s;", 2, 14, "would overwrite", "@App:placement"},
	} {
		c.check(t)
	}
	if _, err := pipeline.Read(tables + "UPDATE t SET seen = eventTime ON t._key == k SELECT k, eventTimestamp() AS eventTime FROM s;"); err != nil {
		t.Errorf("the form that the hint suggests is refused: %v", err)
	}
}

func TestIgnoredClausesAreReported(t *testing.T) {
	t.Parallel()
	for from, want := range map[string]string{
		"readings#list:tokenize(extra) AS a JOIN t ON t._key == a.machine": "a JOIN after a tokenizer",
		"a=readings -> b=results JOIN t ON t._key == a.machine":            "a JOIN after a pattern",
		"a=results -> b=readings#list:tokenize(extra)":                     "a tokenizer after a pattern",
	} {
		p, err := pipeline.Read(streamDeclarations + "CREATE TABLE t (_key STRING); INSERT INTO x SELECT a.machine AS m FROM " + from + ";")
		if err != nil {
			t.Fatalf("a stored program with %s must stay readable: %v", want, err)
		}
		if warnings := strings.Join(p.Warnings(nil), "\n"); !strings.Contains(warnings, want) {
			t.Errorf("%s warns %q, want %q", from, warnings, want)
		}
	}
}

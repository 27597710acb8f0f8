package pipelinerunner_test

import (
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/pipelines"
)

// validateAndDeploy sends a worker named p, and fails the test unless both requests have the same outcome.
func (l *location) validateAndDeploy(program string) error {
	l.t.Helper()
	verbs, r := pipelines.Of(l.service), pipelines.DeployRequest{Name: "p", Text: program, Active: true, Worker: true}
	predicted := verbs.Validate(l.t.Context(), l.rootCall(), r)
	_, err := verbs.Deploy(l.t.Context(), l.rootCall(), r)
	if (predicted == nil) != (err == nil) || err != nil && predicted.Error() != err.Error() {
		l.t.Errorf("%s validates with %v, and deploys with %v", program, predicted, err)
	}
	return err
}

func (l *location) restart() {
	l.advance(2 * time.Second)
	l.stop()
	l.start()
}

func TestNewWorkersHaveLanguage2AndStoredOnesKeepTheirs(t *testing.T) {
	t.Parallel()
	const worker = `@App:qlVersion('2') CREATE STREAM s (n INT, text STRING); CREATE SINK STREAM o (half INT, name STRING, day OBJECT);
INSERT INTO o SELECT n / 2 AS half, json:getString(text, '$.name') AS name, time:dayOfWeek('2026-01-06') AS day FROM s -- no semicolon`
	for isNew, want := range map[bool]string{true: `{"day":"Tuesday","half":3,"name":"Ada"}`, false: `{"day":2,"half":3.5,"name":null}`} {
		atLocation(t, func(l *location) {
			if !isNew {
				l.deploy(worker)
			}
			for _, text := range []string{worker, worker, worker + " again"} {
				l.check(l.validateAndDeploy(text))
				l.publish("s", `{"n": 7, "text": "{\"name\": \"Ada\"}"}`)
				l.restart()
				if got := pipelines.WrittenText(l.info().Text); got != text {
					t.Errorf("the text is %s", got)
				}
			}
			l.deploy(worker)
			l.publish("s", `{"n": 7, "text": "{\"name\": \"Ada\"}"}`)
			l.advance(2 * time.Second)
			l.wantMessages("o", strings.TrimSpace(strings.Repeat(want+" ", 4)))
		})
	}
}

func TestQueryLooksUpTheTableThatItWrites(t *testing.T) {
	t.Parallel()
	const total = "SELECT s.k AS _key, default(t.total, 0) + v AS total FROM s LEFT JOIN t ON t._key == s.k;"
	const declarations = "CREATE STREAM s (k STRING, v LONG); CREATE TABLE t (_key STRING, total LONG); "
	for _, queries := range []string{
		"INSERT INTO t " + total,
		"UPDATE OR INSERT INTO t ON t._key == _key " + total,
		"UPDATE OR INSERT INTO t ON t._key == _key SELECT * FROM m; INSERT INTO m " + total,
	} {
		atLocation(t, func(l *location) {
			if err := l.validateAndDeploy("@App:placement('origin') " + declarations + queries); err == nil || !strings.Contains(err.Error(), "overwrite") {
				t.Errorf("concurrent totals give %v", err)
			}
			l.check(l.validateAndDeploy(declarations + queries))
			for range 2 {
				l.publish("s", `{"k":"a","v":1}`, `{"k":"b","v":10}`, `{"k":"a","v":2}`, `{"k":"a","v":4}`)
				l.restart()
			}
			if got := l.query("FOR d IN t SORT d._key RETURN d.total"); got != "14,20" {
				t.Errorf("%s gives %s", queries, got)
			}
		})
	}
}

func TestLocalStreamFeedsGlobalTable(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.check(l.validateAndDeploy(`CREATE STREAM LOCAL s (v LONG); CREATE TABLE GLOBAL t (v LONG, at STRING);
			INSERT INTO t SELECT v, context:getVar('region') AS at FROM s[cache:put('last', v)];`))
		for range 2 {
			l.publish("s", `{"v":1}`, `{"v":2}`)
			l.restart()
		}
		if got := l.query("FOR d IN t SORT d.v RETURN CONCAT(d.at, d.v)"); got != `"fra1","fra1","fra2","fra2"` {
			t.Errorf("the table has %s", got)
		}
	})
}

func TestValidationPredictsRefusals(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.createStream("g")
		l.createCollection(api.CollectionRequest{Name: "docs"})
		const local = "CREATE STREAM LOCAL s (v LONG); CREATE TABLE t (_key STRING, v LONG); "
		for program, want := range map[string]string{
			local + "CREATE STREAM g (v LONG); INSERT INTO t SELECT 'a' AS _key, v FROM g; FROM s INSERT INTO o": "not local",
			local + "UPDATE t SET v = t.v + v ON t._key == 'a' SELECT v FROM s":                                  "second pipeline",
			"CREATE STREAM s (v LONG); FROM s INSERT INTO `a b`":                                                 "a b",
			"CREATE STREAM s (v LONG); CREATE TABLE _users (v LONG); FROM s INSERT INTO _users":                  "system",
			"CREATE STREAM s (v LONG); INSERT INTO o SELECT cache:get('a') AS v FROM s":                          "puts nothing",
			"CREATE STREAM s (v LONG); INSERT INTO o SELECT cache:put('a', sum(v)) AS v FROM s":                  "cannot call a cache",
			"CREATE STREAM s (v LONG); INSERT INTO o SELECT convert(v, 'decimol') AS v FROM s":                   "unknown type",
			"CREATE STREAM s (v LONG); FROM s#reorder:kslack(v, v) INSERT INTO o":                                "invalid setting",
			"CREATE STREAM s (v OBJECT); INSERT INTO o SELECT json:getObject(v, '$.a[*].b') AS v FROM s":         "end a path",
		} {
			if err := l.validateAndDeploy("@App:qlVersion('2') " + program); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s gives %v, want %s", program, err, want)
			}
		}
	})
}

func TestStreamsOfAWorkerAreSeparateFromOthersOfTheirName(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		const program = `CREATE STREAM LOCAL x (v LONG); CREATE SINK o WITH (stream = 'x', replication.type = 'global') (v LONG);
			CREATE STORE t WITH (collection = 'x') (v LONG); INSERT INTO o SELECT v + 1 AS v FROM x; FROM x INSERT INTO t;`
		for range 2 {
			l.check(l.validateAndDeploy(program))
			l.publish("c8locals.x", `{"v":1}`)
			l.restart()
		}
		l.wantMessages("c8globals.x", `{"v":2} {"v":2}`)
		if got := l.query("FOR d IN x RETURN d.v"); got != "1,1" {
			t.Errorf("the table has %s", got)
		}
	})
}

func TestWorkerAddsUpTheItemsOfWholeDocuments(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.check(l.validateAndDeploy(`define function plus[javascript] return int { return (arguments[0] || 0) + arguments[1]; };
			@source(type = 'c8db', collection = 'harvests') define stream harvests (_json string);
			@store(type = 'c8db', collection = 'barn') define table barn (_key string, kilograms int);
			from harvests#json:tokenizeAsObject(_json, '$.crates[*]')
			select json:getString(jsonElement, '$.field') as field, json:getInt(jsonElement, '$.kilograms') as kilograms insert into crates;
			from crates as c left outer join barn as b on c.field == b._key select c.field as _key, plus(b.kilograms, c.kilograms) as kilograms
			update or insert into barn set barn._key = _key, barn.kilograms = kilograms on barn._key == _key;`))
		l.query(`FOR i IN 1..2 INSERT {crates: [{field: 7, kilograms: i}, {field: 7, kilograms: 10}]} INTO harvests`)
		l.advance(2 * time.Second)
		if got := l.query("FOR d IN barn RETURN [d._key, d.kilograms]"); got != `["7",23]` {
			t.Errorf("the table has %s, and the faults are %q", got, l.messages("p-faults"))
		}
	})
}

func TestStartTimeOfAWorkersWindowMustBeAligned(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		l.check(l.validateAndDeploy(`@source(type = 'c8streams', stream.list = 's') define stream s (at long, since long);
			from s#window.externalTimeBatch(at, 10 sec, since) select count() as n insert into o;`))
		l.publish("s", `{"at":11000,"since":10000}`, `{"at":12000,"since":10000}`, `{"at":13000,"since":3}`, `{"at":31000,"since":30000}`)
		l.advance(2 * time.Second)
		if l.wantMessages("o", `{"n":2}`); len(l.messages("p-faults")) != 1 {
			t.Errorf("the faults are %q", l.messages("p-faults"))
		}
	})
}

func TestGlobalOutputIsSeparateFromALocalStream(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		_, err := api.StreamsOf(l.service).Create(l.t.Context(), l.rootCall(), api.StreamInfo{Name: "x", Local: true})
		l.check(err)
		for range 2 {
			l.check(l.validateAndDeploy("CREATE STREAM s (v LONG); CREATE STREAM GLOBAL x (v LONG); FROM s INSERT INTO x"))
			l.publish("s", `{"v":1}`)
			l.advance(2 * time.Second)
		}
		l.wantMessages("c8globals.x", `{"v":1} {"v":1}`)
	})
}

func TestWorkerKeepsItsRulesWhenItNamesItsLanguage(t *testing.T) {
	t.Parallel()
	atLocation(t, func(l *location) {
		for i, annotation := range []string{"", "@App:language('2') ", "@App:language('1') "} {
			l.check(l.validateAndDeploy(annotation + "@App:qlVersion('2') CREATE STREAM s (v LONG); FROM s INSERT INTO o"))
			if text := l.info().Text; strings.Contains(text, "@App:rules") != (i < 2) {
				t.Errorf("the stored text is %s", text)
			}
		}
	})
}

func TestArgumentsAreSpreadOnlyUnderTheReferenceRules(t *testing.T) {
	t.Parallel()
	for annotation, want := range map[string]string{"": `{"a":"[[3]]","b":"[1,3]"}`, "@App:rules('reference') ": `{"a":"[3]","b":"[1,3]"}`} {
		atLocation(t, func(l *location) {
			l.deploy(annotation + `CREATE FUNCTION listed[javascript] RETURN STRING { return JSON.stringify([...arguments]) };
				CREATE FUNCTION counted[javascript] RETURN STRING { return JSON.stringify([arguments.length, data?.[0]]) };
				CREATE STREAM s (v LONG); INSERT INTO o SELECT listed(v) AS a, counted(v) AS b FROM s`)
			l.publish("s", `{"v":3}`)
			l.advance(2 * time.Second)
			l.wantMessages("o", want)
		})
	}
}

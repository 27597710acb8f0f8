package editiontest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

const (
	twoShards      = `"placement": {"shardBy": "_key", "shards": 2}`
	twoCollections = `"collections": {"a": {}, "b": {}}`
	markAll        = `FOR d IN c UPDATE d WITH {n: 1} IN c`
	markingJob     = `"schedule": "every 1s", "code": "export default (e, db) => { db.query('` + markAll + `') }"`
	countMarked    = `POST /cursor {"query": "RETURN SUM(FOR d IN c RETURN d.n)"}`
)

func splitCases() map[edition.Default]rowCase {
	given := []string{`POST /collection {"name": "c", ` + twoShards + `}`, `POST /document/c [{"_key": "a"}, {"_key": "b"}, {"_key": "c"}, {"_key": "d"}]`}
	onePrice := []string{`POST /collection {"name": "c"}`, `POST /document/c {"n": 1}`}
	migratePrice := func(language, code string) string {
		return fmt.Sprintf(`POST /application/apply {"definition": {"collections": {"c": {}}, "migrations": [{"name": "m", "language": %q, "code": %q$}]}}`, language, code)
	}
	return map[edition.Default]rowCase{
		edition.ScheduleSplit: {given: given, observe: func(l location, option string) string {
			defer l.Pass(3 * time.Second)
			return l.outcome(`PUT /functions/f {` + markingJob + option + `}`)
		}, probe: countMarked, before: "runs in each region*then*[4]", after: `"once"*may fail*then*[0]`, earlier: `, "scheduleIn": "auto"`, later: `, "scheduleIn": "once"`},
		edition.MigrationSplit: {given: given, probe: countMarked,
			request: `POST /application/apply {"definition": {"collections": {"c": {` + twoShards + `}}, "migrations": [{"name": "m", "language": "c8ql", "code": "` + markAll + `"$}]}}`,
			before:  "runs in each region*then*[4]", after: "refused*set runIn to regions*then*[0]", earlier: `, "runIn": "regions"`, chosen: "then*[4]"},
		edition.CopiedRows: {given: []string{`POST /application/apply {"definition": {` + twoCollections + `}}`, `POST /document/a {"_key": "x"}`},
			observe: removeCopiedRow, before: "any copies", after: "refused*their copies would stay", earlier: `, "allowDestructive": true`},
		edition.LateActions: {observe: outlastDeploy, probe: `POST /cursor {"query": "FOR d IN c RETURN d.m"}`,
			before: "then*[1]", after: "refused*began before a deploy that has migrated c*then*[]"},
		edition.MigrationInPlace: {given: onePrice, probe: countMarked, request: migratePrice("c8ql", "FOR d IN c UPDATE d WITH {n: d.n * 100} IN c"),
			before: "migrated twice*then*[100]", after: "refused*writes: pause*then*[1]", earlier: `, "writes": "pause"`, chosen: `"done":true*then*[100]`},
		edition.MigrationRows: {given: onePrice, probe: `POST /cursor {"query": "FOR d IN c RETURN d.m"}`,
			request: migratePrice("js", "export default (_, db) => { for (const d of db.query('FOR d IN c RETURN d')) db.update('c', d._key, {m: d.n}) }"),
			before:  `"done":true*then*[1]`, after: "refused*set runIn to regions*then*[null]", earlier: `, "runIn": "regions"`},
		edition.PipelineShards: {given: append(given, `POST /streams/s {`+twoShards+`}`), observe: updateFromOneShard, probe: countMarked,
			before: "only its own part*another shard", after: "then*[4]", earlier: "@App:placement('key')", later: "@App:acrossRegions('true')"},
	}
}

// removeCopiedRow does so between a failed deploy and its correction.
func removeCopiedRow(l location, option string) string {
	apply := func(last string) string {
		return l.outcome(`POST /application/apply {"definition": {` + twoCollections + `, "migrations": [{"name": "1", "language": "c8ql", "code": "FOR d IN a INSERT {_key: d._key} INTO b OPTIONS {overwrite: true}"}, ` +
			`{"name": "2", "language": "c8ql", "code": "` + last + `"}]}` + option + `}`)
	}
	apply("FOR d IN b RETURN FAIL(d._key)")
	l.call(`DELETE /document/a/x`)
	return apply("RETURN 1")
}

// outlastDeploy removes a running action, and migrates its collection in a second deploy.
func outlastDeploy(l location, _ string) string {
	apply := func(more string) {
		l.call(`POST /application/apply {"definition": {"collections": {"c": {}}` + more + `}, "allowDestructive": true}`)
	}
	apply(`, "functions": {"f": {"action": true, "code": "export default async (_, db) => { await new Promise(r => setTimeout(r, 15000)); db.insert('c', {n: 1}) }"}}`)
	outcome := make(chan string)
	go func() { outcome <- l.outcome(`POST /functions/f/call {}`) }()
	l.Pass(time.Second)
	apply("")
	apply(`, "migrations": [{"name": "m", "language": "c8ql", "code": "FOR d IN c UPDATE d WITH {m: d.n} IN c"}]`)
	return <-outcome
}

func updateFromOneShard(l location, option string) string {
	text := option + " CREATE STREAM s (k STRING); CREATE TABLE c (_key STRING, n LONG); UPDATE c SET n = 1 ON c._key == k SELECT k FROM s;"
	reply := l.outcome(fmt.Sprintf(`PUT /pipelines/p {"text": %q}`, text))
	for _, key := range "abcd" {
		l.call(fmt.Sprintf(`POST /streams/s/messages [{"key": "m", "value": {"k": "%c"}}]`, key))
	}
	l.Pass(5 * time.Second)
	return reply + l.outcome(`GET /streams/p-faults/messages`)
}

func TestRaisingKeepsSplitSchedules(t *testing.T) {
	testnet.Run(t, inShop(func(l location) {
		l.call(`POST /collection {"name": "c", `+twoShards+`}`, `PUT /functions/f {`+markingJob+`}`)
		l.want(l.outcome(raise), `"name":"f"*scheduleIn: regions`)
		l.call(`POST /document/c [{"_key": "a"}, {"_key": "b"}, {"_key": "c"}, {"_key": "d"}]`, `PUT /functions/g {`+markingJob+`}`)
		l.Pass(3 * time.Second)
		l.want(l.outcome(countMarked), "[4]")
		pulled, _ := l.call(`GET /application/definition`).Get("result")
		if l.want(pulled.String(), `"scheduleIn":"auto"`); strings.Contains(pulled.String(), `"once"`) {
			l.Fatal(pulled)
		}
		l.want(l.outcome(`POST /application/diff {"definition": `+pulled.String()+`}`), `"changes":[]*"problems":[]`)
	}, "fra"))
}

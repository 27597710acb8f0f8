package apply

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/region"
)

// afterMigrations lets a deploy fail once the given migrations have run, and returns the corrected one.
func (w *fixture) afterMigrations(collections string, codes ...string) Request {
	w.t.Helper()
	list := ""
	for i, code := range codes {
		list += declareMigration(fmt.Sprint(i), code) + ","
	}
	declare := func(last string) Request {
		return w.declare(`{` + collections + `,"queries":{"q":{"query":"RETURN 2"}},"migrations":[` + list + declareMigration("last", last) + `]}`)
	}
	for now := w.service.Now(); w.service.Now() == now; { // the stamps of migrated rows must differ from those of older ones
		_ = env.Sleep(w.t.Context(), w.service.Compute.Clock, time.Millisecond)
	}
	if _, err := w.apply(declare("export default () => { throw new Error('broken') } // b")); !strings.Contains(fmt.Sprint(err), "broken") {
		w.t.Fatal(err)
	}
	return declare("RETURN 1")
}

// Between a failed deploy and its correction, the old version changes n of x and the note of y, and inserts w.
func TestRowsOfTheOldVersionAreMigrated(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	const collections, again, notByRow = `"collections":{"a":{},"b":{}}`, "a second run", "one by one"
	const script = "export default (_, db) => { const all = () => db.query('FOR d IN a SORT d._key RETURN d'); "
	for _, c := range []struct{ name, code, want, warning string }{
		{"new field", "FOR d IN a UPDATE d WITH {m: d.n} IN a", "4/4 9/9 2/2 3/3", ""},
		{"page in a subquery", "/* größe */ LET page = (FOR d IN a FILTER d._key > @after SORT d._key LIMIT @limit RETURN d) FOR p IN page UPDATE p WITH {m: p.n} IN a RETURN p._key", "4/4 9/9 2/2 3/3", ""},
		{"in place", "FOR d IN a UPDATE d WITH {n: d.n * 100} IN a", "400/ 900/ 200/ 300/", ""},
		{"in place, and counted", "FOR d IN a UPDATE d WITH {n: d.n * 100, m: d.m + 1} IN a", "400/1 900/1 200/1 300/1", ""},
		{"from a migrated field", "FOR d IN a UPDATE d WITH {m: d.m + d.n} IN a", "4/4 9/1 2/2 3/3", again},
		{"rename", "FOR d IN a UPDATE d WITH {m: d.n, n: null} IN a", "/4 9/1 /2 /3", again},
		{"guarded rename", "FOR d IN a FILTER d.n != null UPDATE d WITH {m: d.n, n: null} IN a", "/4 /9 /2 /3", ""},
		{"rename in two", "FOR d IN a UPDATE d WITH {m: d.n} IN a|FOR d IN a UPDATE d WITH {n: null} IN a", "/4 9/1 /2 /3", again},
		{"copy", "FOR d IN a INSERT {_key: d._key, n: d.n} INTO b OPTIONS {overwrite: true}", "4/ 9/ 2/ 3/ 4 9 2 3", ""},
		{"copy and change", "FOR d IN a INSERT {_key: d._key, n: d.n} INTO b|FOR d IN b UPDATE d WITH {n: -d.n} IN b", "4/ 9/ 2/ 3/ -4 -1 -2 -3", again},
		{"total", "FOR d IN a COLLECT AGGREGATE n = SUM(d.n) INSERT {n} INTO b", "4/ 9/ 2/ 3/ 6", notByRow},
		{"script", script + "for (const d of all()) db.update('a', d._key, {m: d.n}) }", "4/4 9/9 2/2 3/3", ""},
		{"lookup table", "INSERT {n: 2} INTO b|" + script + "const [rate] = db.query('FOR r IN b RETURN r'); for (const d of all()) db.update('a', d._key, {m: d.n * rate.n}) }", "4/8 9/18 2/4 3/6 2", ""},
		{"numbering", script + "all().forEach((d, m) => db.update('a', d._key, {m})) }", "4/ 9/0 2/1 3/2", notByRow},
		{"write beside the loop", script + "db.insert('b', {n: 1}); for (const d of all()) db.update('a', d._key, {m: 0}) }", "4/ 9/0 2/0 3/0 1", notByRow},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newFixtureWith(t, engine())
			old := w.declare(`{` + collections + `,"seed":{"a":[{"_key":"x","n":1},{"_key":"y","n":2},{"_key":"z","n":3}]}}`)
			w.must(errorOf(w.apply(old)))
			corrected := w.afterMigrations(collections, strings.Split(c.code, "|")...)
			w.rows("FOR d IN [{_key: 'x', n: 9}, {_key: 'y', note: 1}] UPDATE d IN a")
			w.wantUnchanged(old) // applying the old version keeps the records
			w.rows("INSERT {_key: 'w', n: 4} INTO a")
			changes, err := w.apply(corrected)
			w.must(err)
			w.wantRows("RETURN CONCAT_SEPARATOR(' ', APPEND((FOR d IN a SORT d._key RETURN CONCAT(d.n, '/', d.m)), (FOR d IN b SORT d._key RETURN d.n)))", `"`+c.want+`"`)
			if text := string(encode(changes)); !strings.Contains(text, c.warning) || c.warning == "" && strings.Contains(text, "skipped") {
				t.Errorf("want the warning %q: %s", c.warning, text)
			}
			w.wantNoTransition()
		})
	}
}

func TestOldVersionUpdatesMigratedRows(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{"isLocal":true,"schema":{"additionalProperties":false,"properties":{"n":{"type":"number"}%s}}}}`
	w.must(errorOf(w.apply(w.declare("{" + fmt.Sprintf(collections, "") + "}"))))
	w.rows("FOR k IN ['x', 'y'] INSERT {_key: k, n: 1} INTO a")
	corrected := w.afterMigrations(fmt.Sprintf(collections, `,"m":{}`), "FOR d IN a UPDATE d WITH {m: d.n < 0 ? FAIL(d._key) : d.n} IN a")
	w.rows("UPDATE 'x' WITH {n: 2} IN a")
	for _, refused := range []string{"UPDATE 'x' WITH {n: 'two'} IN a", "INSERT {n: 1, m: 1} INTO a"} {
		if _, err := w.service.Query(t.Context(), w.rootCall(), &api.QueryRequest{Text: refused}); err == nil {
			t.Errorf("%s is accepted", refused)
		}
	}
	w.rows("FOR n IN -1..250 INSERT {_key: CONCAT('k', n), n} INTO a")
	if _, err := w.apply(corrected); !strings.Contains(fmt.Sprint(err), "on a/k-1, which was inserted") {
		t.Fatal(err)
	}
	w.rows("REMOVE 'k-1' IN a")
	w.must(errorOf(w.apply(corrected)))
	w.wantRows("FOR d IN a COLLECT same = d.n == d.m WITH COUNT INTO n RETURN [same, n]", "[true,253]")
}

func TestStoredTransition(t *testing.T) {
	t.Parallel()
	const sample = `{"inactive":"","migrations":["001"],"since":5,"round":26,"holdUntil":7}`
	w := newFixture(t)
	for name, option := range map[string]string{"a": sample, fabric.LateWritesCollection: ""} {
		w.must(errorOf(w.fabric.CreateCollection(t.Context(), fabric.CollectionSpec{Name: name, System: option == "", Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraTransition: option}}, nil)))
	}
	w.rows("INSERT {_key: 'x'} INTO a")
	w.rows("UPDATE 'x' WITH {n: 1} IN a")
	v := w.fabric.View()
	defer func() { _ = v.Close() }()
	c, _ := v.Collection("a")
	got := c.Transition.Text()
	w.must(v.Each(fabric.LateWritesCollection, "", false, func(d fabric.Document) bool { got += " " + d.Key + string(d.Text); return true }))
	if got != sample+` 773232abe9343f0e:2d711642b726b04401627ca9fbac32f5:1a:1{"hash":3133999615,"key":"x","round":26} 773232abe9343f0e:2d711642b726b04401627ca9fbac32f5:new{"hash":1424418404,"key":"x"}` {
		t.Error(got)
	}
}

const copyField = "FOR d IN a UPDATE d WITH {m: d.n} IN a"

// applyWithWarning expects a warning with the given text, or none if that is empty.
func (w *fixture) applyWithWarning(r Request, want string) {
	w.t.Helper()
	changes, err := w.apply(r, oneStepPerRequest)
	w.must(err)
	if text := string(encode(changes)); !strings.Contains(text, want) || want == "" && strings.Contains(text, "warning") {
		w.t.Errorf("want the warning %q: %s", want, text)
	}
}

func TestRowsWrittenAfterARollback(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{}}`
	w.deploy(collections)
	corrected := w.afterMigrations(collections, copyField)
	w.applyWithWarning(Request{Rollback: 1}, "")
	w.rows("INSERT {n: 1} INTO a")
	w.deploy(collections + `,"queries":{"hotfix":{"query":"RETURN 1"}}`)
	w.rows("INSERT {n: 2} INTO a")
	w.applyWithWarning(corrected, "")
	w.wantRows("FOR d IN a SORT d.n RETURN d.m", "1,2")
	w.wantNoTransition()
	for _, forward := range []Request{corrected, {Rollback: 5}} {
		w.applyWithWarning(Request{Rollback: 1}, "")
		w.rows("INSERT {n: 3} INTO a")
		w.rows("FOR d IN a FILTER d.m UPDATE d WITH {n: d.n + 1} IN a")
		w.wantRows("FOR d IN a FILTER d.n == d.m RETURN d", "")
		w.wantText(w.diff(forward), "on the rows written since the rollback")
		w.applyWithWarning(forward, "")
		w.wantRows("FOR d IN a FILTER d.n != d.m RETURN d", "")
		w.wantNoTransition()
	}
}

func TestSecondRunOnAnAssignedFieldWarns(t *testing.T) {
	t.Parallel()
	const collections = `"collections":{"a":{}}`
	for patch, warning := range map[string]string{"{n: d.n * 100}": "migrated twice", "{m: TO_STRING(d.n)}": ""} {
		w := newFixtureWith(t, engine())
		w.deploy(collections + `,"seed":{"a":[{"_key":"x","n":1},{"_key":"y","n":1}]}`)
		corrected := w.afterMigrations(collections, "FOR d IN a UPDATE d WITH "+patch+" IN a")
		w.rows("UPDATE 'x' WITH {n: 101} IN a")
		w.applyWithWarning(corrected, warning)
	}
}

// A deploy succeeds with markers left if a location is cut off after its switch.
func TestRollbackMigratesTheLastRowsOfItsTarget(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"collections":{"a":{}}`)
	w.deploy(`"collections":{"a":{}},"migrations":[` + declareMigration("m", copyField) + `]`)
	setState := func(state string) {
		transition := schema.Transition{State: state, Migrations: []string{"m"}}
		w.must(w.fabric.SchemaUpdate(t.Context(), fabric.SetProperties("a", fabric.Properties{Extra: map[string]string{schema.ExtraTransition: transition.Text()}})))
	}
	setState("")
	w.rows("INSERT {n: 1} INTO a")
	setState(schema.Drained)
	w.applyWithWarning(Request{Rollback: 2}, "")
	w.wantRows("FOR d IN a RETURN d.m", "1")
	w.wantNoTransition()
}

func TestMigrationThatCopiesFilesWarns(t *testing.T) {
	t.Parallel()
	file := fmt.Sprintf("{id: 'file-%032d', size: 1, type: 'a/b', sha256: '%064d'}", 0, 0)
	for code, warning := range map[string]string{
		"INSERT {_files: {photo: " + file + "}} INTO a":                                 "lacks the bytes",
		"export default (_, db) => { db.insert('a', {_files: {photo: " + file + "}}) }": "lacks the bytes",
		"INSERT {} INTO a": "",
	} {
		w := newFixtureWith(t, engine())
		w.applyWithWarning(w.declare(`{"collections":{"a":{}},"migrations":[`+declareMigration("copy", code)+`]}`), warning)
	}
}

func TestRemovalOfACopiedRowWarns(t *testing.T) {
	t.Parallel()
	const collections, copyRows = `"collections":{"a":{},"b":{}}`, "FOR d IN a INSERT {_key: d._key} INTO b"
	for _, c := range []struct{ code, removed, warning string }{
		{copyRows, "early", "any copies"}, {copyRows, "late", ""}, {copyField, "early", ""},
	} {
		w := newFixtureWith(t, engine())
		w.deploy(collections + `,"seed":{"a":[{"_key":"early"},{"_key":"other"}]}`)
		corrected := w.afterMigrations(collections, c.code)
		w.rows("INSERT {_key: 'late'} INTO a")
		w.rows("REMOVE '" + c.removed + "' IN a")
		w.applyWithWarning(corrected, c.warning)
		w.wantNoTransition()
	}
}

func TestTruncationOfCopiedRowsWarns(t *testing.T) {
	t.Parallel()
	const collections = `"collections":{"a":{},"b":{}}`
	w := newFixtureWith(t, engine())
	w.deploy(collections + `,"seed":{"a":[{"_key":"x"}]}`)
	corrected := w.afterMigrations(collections, "FOR d IN a INSERT {_key: d._key} INTO b")
	w.must(w.fabric.Truncate(t.Context(), "a"))
	w.applyWithWarning(corrected, "any copies")
}

func TestLocationMigratesItsLateRows(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"collections":{"a":{}}`)
	w.deploy(`"collections":{"a":{}},"migrations":[` + declareMigration("m", "FOR d IN a UPDATE d WITH {n: d.n > 0 ? d.n * 100 : FAIL('no')} IN a") + `]`)
	w.rows("INSERT {_key: 'new', n: 1} INTO a")
	tx, err := w.fabric.Begin(fabric.TxOptions{})
	w.must(err)
	tx.WriteAs(schema.Replay, schema.Author{})
	w.must(errorOf(tx.Write(fabric.NewWrite(fabric.Insert, "a", "old", w.json(`{"n":2}`)))))
	w.must(errorOf(tx.Write(fabric.NewWrite(fabric.Insert, "a", "wrong", w.json(`{"n":0}`)))))
	w.must(errorOf(tx.Commit(t.Context(), fabric.TxCommit{})))
	defer w.runLateRows()()
	for waited := 0; !strings.Contains(fmt.Sprint(w.status().Unmigrated), "it fails") && waited < 300; waited++ {
		_ = env.Sleep(t.Context(), w.service.Compute.Clock, 10*time.Millisecond)
	}
	w.migrateOwn()
	w.wantRows("FOR d IN a SORT d._key RETURN d.n", "1,200,0")
	w.wantText(w.status().Unmigrated, `[{"migration":"m","collection":"a","reason":"it fails on them","rows":1,"keys":["wrong"]}]`)
}

// runLateRows starts the background task of a location, which the fixture lacks.
func (w *fixture) runLateRows() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		functions.Of(w.service).RunLateRows(ctx, functions.RunnerEnv(w.service, w.tenant, w.name, w.fabric, w.delivery))
	})
	return func() { cancel(); running.Wait() }
}

// migrateOwn does the work of that task at once.
func (w *fixture) migrateOwn() {
	w.t.Helper()
	w.must(functions.Migrations{Service: w.service, Call: w.rootCall()}.MigrateOwn(w.t.Context()))
}

func TestStoredLevels(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"collections":{"a":{}}`)
	w.deploy(`"collections":{"a":{}},"migrations":[` + declareMigration("m", copyField) + `]`)
	const sample = `{"level":2,"migrated":true,"base":1,"earlier":[{"until":9,"level":1,"schema":""}],"deferred":[{"region":"eu","level":1}]}`
	w.must(w.fabric.SchemaUpdate(t.Context(), fabric.SetProperties("a", fabric.Properties{Extra: map[string]string{schema.ExtraVersions: sample}})))
	before := w.fabric.Seen()
	tx, err := w.fabric.Begin(fabric.TxOptions{})
	w.must(err)
	tx.WriteAs(schema.OldVersion, schema.Author{SwitchedAt: 8})
	w.must(errorOf(tx.Write(fabric.NewWrite(fabric.Insert, "a", "x", w.json(`{"o":{"n":1}}`)))))
	w.must(errorOf(tx.Commit(t.Context(), fabric.TxCommit{})))
	v := w.fabric.View()
	defer func() { _ = v.Close() }()
	c, _ := v.Collection("a")
	got := c.Versions.Text()
	w.must(v.Each(fabric.LateWritesCollection, "", false, func(d fabric.Document) bool { got += " " + string(d.Text); return true }))
	self, _ := w.fabric.Membership()
	w.must(errorOf(w.fabric.Core().EachEntry(self, before.At(self), func(_ clock.Stamp, changes []codec.Change) error {
		if len(changes) > 1 { // the log may also have entries of background work
			got += fmt.Sprintf(" %x", codec.AppendChange(nil, changes[1]))
		}
		return nil
	})))
	for _, name := range []string{"migrations", "migration-0"} {
		text, err := applylock.Load(w.fabric, name)
		w.must(err)
		got += " " + string(text)
	}
	if text, err := applylock.Load(w.fabric, "switch"); err != nil || string(text) != fmt.Sprint(changeset.SwitchedAt(w.fabric)) {
		t.Errorf("the switch is stored as %q: %v", text, err)
	}
	if got != sample+` {"fields":"{\"hashes\":{\"o.n\":906323158},\"informed\":true}","hash":3328137115,"key":"x","level":1} 05000000020001 {"names":["m"],"levels":[{"deploy":2,"level":1}]} `+
		`{"Name":"m","Language":"c8ql","Code":"FOR d IN a UPDATE d WITH {m: d.n} IN a","SourceMap":""}` {
		t.Error(got)
	}
}

func TestLateCountersAndKeyValues(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{"events":true,"crdt":{"n":{"type":"counter","min":0}}},"pairs":{"type":"keyvalue"}}`
	w.deploy(collections + `,"seed":{"a":[{"_key":"x","n":1},{"_key":"y","n":1}]}`)
	corrected := w.afterMigrations(collections, copyField, "FOR d IN pairs UPDATE d WITH {value: [d.value]} IN pairs")
	w.rows("FOR d IN a FILTER d._key == 'x' UPDATE d WITH {n: d.n + 2} IN a")
	w.rows("FOR i IN 1..300 INSERT {_key: TO_STRING(i), value: 1} INTO pairs")
	changes, err := w.apply(corrected, oneStepPerRequest)
	if text := string(encode(changes)); err != nil || strings.Count(text, "warning") != 1 || !strings.Contains(text, "warning: it does not change events") {
		t.Errorf("want only the warning of old events: %s, %v", text, err)
	}
	w.wantRows("FOR d IN a SORT d._key RETURN [d.n, d.m]", "[3,3],[1,1]")
	w.wantRows("FOR d IN pairs RETURN DISTINCT d.value", "[1]")
}

func TestErasureRemovesMarkers(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{}}`
	w.deploy(collections)
	corrected := w.afterMigrations(collections, copyField)
	w.rows("FOR k IN ['eu:ana', 'eu:ana:1', 'eu:anabel'] INSERT {_key: k, n: 1} INTO a")
	w.must(migration.EraseMarkers(t.Context(), w.fabric, fabric.Erasure{Subjects: []string{region.RecordKey("eu:ana")}}.SubjectSet("eu")))
	w.applyWithWarning(corrected, "")
	w.wantRows("FOR d IN a FILTER d.m == 1 RETURN d._key", `"eu:anabel"`)
}

func TestLaterRequestWarnsOfStoredRows(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(`"collections":{"a":{}},"seed":{"a":[{"_key":"x","n":1},{"_key":"y"}]}`)
	next := w.declare(`{"collections":{"a":{"schema":{"required":["m"]}}}` + migrationOf("FOR d IN a FILTER d.n UPDATE d WITH {m: d.n} IN a") + "}")
	w.applyWithWarning(next, "rejects 1 of 2 stored rows; their updates will fail")
}

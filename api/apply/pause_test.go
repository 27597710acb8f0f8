package apply

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testrace"
)

const (
	secondEdition = `"edition":2,"collections":{"a":{},"b":{}}`
	timesHundred  = "FOR d IN a UPDATE d WITH {n: d.n * 100} IN a"
)

func pausing(name, code string) string {
	return strings.Replace(declareMigration(name, code), "{", `{"writes":"pause",`, 1)
}

func (w *fixture) withMigrations(list ...string) Request {
	return w.declare(`{` + secondEdition + `,"migrations":[` + strings.Join(list, ",") + `]}`)
}

func (w *fixture) wantPaused(queries ...string) {
	w.t.Helper()
	for _, text := range queries {
		_, err := w.service.Query(w.t.Context(), w.rootCall(), &api.QueryRequest{Text: text})
		if err == nil || api.AsError(err).RetryAfter == 0 || !strings.Contains(err.Error(), "writes are paused") {
			w.t.Errorf("%s: got %v, want a pause", text, err)
		}
	}
}

func TestMigrationInPlaceNeedsAPause(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	const unchanged = `{"_key":"x","l":[1],"n":1,"o":{"p":1}}`
	for codes, refusal := range map[string]string{
		timesHundred: `changes "n" of a in place`,
		"FOR d IN a FILTER !d.v UPDATE d WITH {n: d.n * 100, v: 2} IN a":                    `changes "n"`,
		"FOR d IN a UPDATE d WITH {l: PUSH(d.l, 2)} IN a":                                   `changes "l"`,
		"FOR d IN a UPDATE d WITH {o: {p: 2}} IN a":                                         `changes "o.p"`,
		"FOR d IN a REMOVE d IN a":                                                          "removes rows",
		"FOR d IN a UPDATE d WITH {m: d.n, n: null} IN a":                                   `removes "n"`,
		"FOR d IN a FILTER d.n > 5 REMOVE d IN a|FOR d IN a UPDATE d WITH {n: null} IN a":   `removes "n"`,
		"FOR d IN a UPDATE d WITH {m: d.m + 1} IN a":                                        "a second run would change",
		"FOR d IN a UPDATE d WITH {m: DATE_NOW()} IN a":                                     "a second run would change",
		"FOR d IN a INSERT {n: d.n} INTO b":                                                 "a second run would insert",
		"FOR d IN a INSERT {_key: d._key} INTO b":                                           "a second run would insert",
		"FOR d IN a FILTER d.m == null UPDATE d WITH {m: d.n * 100} IN a":                   `ignore a change of "n"`,
		"FOR d IN a UPDATE d WITH {m: NOT_NULL(d.m, d.o.p)} IN a":                           `ignore a change of "o.p"`,
		"FOR d IN a INSERT {_key: d._key, n: d.n} INTO b OPTIONS {overwriteMode: 'ignore'}": `ignore a change of "n"`,
		"FOR d IN a FILTER d.m == null AND d.n > 5 UPDATE d WITH {m: d.n} IN a":             `ignore a change of "n"`,
		"FOR d IN a FILTER !HAS(d, 'm') UPDATE d WITH {m: d['n']} IN a":                     `ignore a change of "n"`,
		"FOR d IN a FILTER HAS(d, 'n') REPLACE d WITH MERGE(d, {m: d.n}) IN a":              "",
		"FOR d IN a UPSERT {_key: d._key} INSERT d UPDATE {} IN b":                          "ignore a change of its row",
		"FOR d IN a COLLECT AGGREGATE n = SUM(d.n) INSERT {n} INTO b":                       "reads a other than row by row",
		"FOR d IN a UPDATE d WITH {m: COUNT(FOR e IN a FILTER e.n > d.n RETURN 1)} IN a":    "reads a other than row by row",
		"FOR d IN a UPDATE d WITH {m: COUNT(b)} IN a":                                       "reads b other than row by row",
		"FOR d IN a UPDATE d WITH {m: DOCUMENT('b', d._key).n} IN a":                        "looks up other documents",
		"LET once = (INSERT {} INTO b) FOR d IN a UPDATE d WITH {m: 1} IN a":                "cannot run on single rows of a",
		"FOR d IN a FILTER d.parent UPDATE d.parent WITH {m: 1} IN a":                       "reads a other than row by row",
		"FOR d IN a UPDATE {_key: 'x', m: d.n} IN a":                                        "reads a other than row by row",
		"FOR d IN a FILTER d.parent LET p = d.parent UPDATE p WITH {m: 1} IN a":             "reads a other than row by row",
		"FOR d IN a FOR p IN TO_ARRAY(d.parents) UPDATE p WITH {m: 1} IN a":                 "reads a other than row by row",
		"FOR d IN a UPDATE LOWER(d._key) WITH {m: 1} IN a":                                  "reads a other than row by row",
		"FOR d IN a LET row = d UPDATE MERGE(row, {m: d.n}) IN a":                           "",
		"FOR d IN a UPDATE {_key: d._key, m: d.n} IN a":                                     "",
		"INSERT {} INTO b": "",
		"FOR d IN a FILTER d.m == null AND d.n > 0 UPDATE d WITH {m: UUID(), t: DATE_NOW(), v: 2} IN a": "",
		"FOR d IN a FILTER d.n == 1 UPDATE d WITH {m: d.o.p} IN a":                                      "",
		"FOR d IN a UPDATE d WITH {m: d.n, o: {q: 1}} IN a":                                             "",
		"FOR d IN a UPDATE d WITH {n: null} IN a OPTIONS {keepNull: false}":                             "",
		"FOR d IN a INSERT {_key: d._key, n: d.n} INTO b OPTIONS {overwrite: true}":                     "",
	} {
		t.Run(codes, func(t *testing.T) {
			w := newFixture(t)
			w.deploy(secondEdition + `,"seed":{"a":[` + unchanged + `]}`)
			declare := func(as func(name, code string) string) Request {
				var list []string
				for i, code := range strings.Split(codes, "|") {
					list = append(list, as(fmt.Sprint(i), code))
				}
				return w.withMigrations(list...)
			}
			if refusal == "" {
				w.applyWithWarning(declare(declareMigration), "")
				return
			}
			w.wantRefusal(declare(declareMigration), refusal)
			w.wantRows("FOR d IN a RETURN UNSET(d, '_id', '_rev')", unchanged)
			w.wantRows("FOR d IN b RETURN d", "")
			w.applyWithWarning(declare(pausing), "")
			w.wantNoTransition()
		})
	}
}

func TestLateRowShowsAMigrationInPlace(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(secondEdition)
	w.wantRefusal(w.withMigrations(declareMigration("m", timesHundred), declareMigration("last", "RETURN FAIL('broken')")), "broken")
	w.rows("INSERT {n: 1} INTO a")
	w.wantRefusal(w.withMigrations(declareMigration("m", timesHundred)), "writes: pause")
	w.applyWithWarning(w.withMigrations(pausing("m", timesHundred)), "")
	w.wantRows("FOR d IN a RETURN d.n", "100")
}

func TestPauseLastsUntilTheSwitch(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(secondEdition + `,"seed":{"a":[{"_key":"x","n":1}]}`)
	w.wantRefusal(w.withMigrations(pausing("m", "FOR d IN a UPDATE d WITH {n: FAIL('at once')} IN a")), "at once")
	w.rows("UPDATE 'x' WITH {n: 2} IN a") // no batch has committed

	w.wantRefusal(w.withMigrations(pausing("m", timesHundred), declareMigration("last", "RETURN FAIL('broken')")), "broken")
	w.wantPaused("FOR d IN a UPDATE d WITH {n: d.n + 1} IN a", "FOR d IN a INSERT {n: d.n} INTO a", "REMOVE 'x' IN a")
	if err := w.fabric.Truncate(t.Context(), "a"); err == nil {
		t.Error("the truncation is accepted")
	}
	w.rows("INSERT {} INTO b")
	w.wantRefusal(w.withMigrations(), "restore it, or roll back")
	w.applyWithWarning(w.withMigrations(pausing("m", timesHundred)), "")
	w.rows("FOR d IN a UPDATE d WITH {n: d.n + 1} IN a")
	w.wantRows("FOR d IN a RETURN d.n", "201")
}

func TestRollbackPastAPauseIsDestructive(t *testing.T) {
	t.Parallel()
	for _, last := range []string{"RETURN 1", "RETURN FAIL('broken')"} {
		w := newFixture(t)
		w.deploy(secondEdition + `,"seed":{"a":[{"_key":"x","n":1}]}`)
		_, _ = w.apply(w.withMigrations(pausing("m", timesHundred), declareMigration("last", last)))
		w.wantRefusal(Request{Rollback: 1}, "destructive changes")
		w.must(errorOf(w.apply(Request{Rollback: 1, AllowDestructive: true}, oneStepPerRequest)))
		w.rows("FOR d IN a INSERT {_key: 'copy', n: d.n} INTO a")
		w.wantRefusal(w.withMigrations(pausing("m", timesHundred), declareMigration("last", "RETURN 1")), `written rows of a since ("copy")`)
		w.rows("UPDATE 'x' WITH {note: 1} IN a") // the refusal has paused nothing
		w.applyWithWarning(w.withMigrations(declareMigration("m", "RETURN null"), declareMigration("last", "RETURN 1"),
			pausing("again", "FOR d IN a FILTER d.n < 100 UPDATE d WITH {n: d.n * 100} IN a")), "it was withdrawn")
		w.wantRows("FOR d IN a RETURN d.n", "100,100")
	}
}

func TestPauseEndsAlthoughALaterMigrationIsLacking(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(secondEdition)
	w.must(errorOf(w.apply(w.withMigrations(pausing("m", timesHundred), declareMigration("later", copyField)))))
	w.must(errorOf(w.apply(Request{Rollback: 1, AllowDestructive: true})))
	w.must(errorOf(w.apply(w.withMigrations(pausing("m", timesHundred)))))
	w.rows("INSERT {n: 100} INTO a")
}

func TestFirstEditionWarnsOfCopiedRows(t *testing.T) {
	t.Parallel()
	const collections = `"collections":{"a":{}}`
	for _, code := range []string{timesHundred, "FOR d IN a UPDATE d WITH {m: d.m + 1} IN a"} {
		w := newFixtureWith(t, engine())
		w.deploy(collections + `,"seed":{"a":[{"_key":"x","n":1}]}`)
		corrected := w.afterMigrations(collections, code)
		w.rows("FOR d IN a INSERT UNSET(d, '_key', '_id', '_rev') INTO a")
		w.applyWithWarning(corrected, "computed or copied")
	}
}

func TestFirstEditionWarnsOfAnIgnoredInput(t *testing.T) {
	t.Parallel()
	const collections = `"collections":{"a":{}}`
	w := newFixtureWith(t, engine())
	w.deploy(collections + `,"seed":{"a":[{"_key":"x","n":1}]}`)
	corrected := w.afterMigrations(collections, "export default (_, db) => { for (const d of db.query('FOR d IN a RETURN d')) if (!d.m) db.update('a', d._key, {m: d.n}) }")
	w.rows("UPDATE 'x' WITH {n: 77} IN a")
	w.applyWithWarning(corrected, "check the rows of a")
}

func TestScriptThatLooksBeyondItsRowNeedsAPause(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	w.deploy(secondEdition + `,"seed":{"a":[{"_key":"x","n":1}]}`)
	for _, c := range []struct{ runIn, write, refusal string }{
		{"once", "db.update('a', d._key, {m: 1})", "it runs once"},
		{"regions", "db.update('a', d._key, {m: db.get('b', d._key)})", "uses both a and b"},
		{"regions", "db.insert('a', {})", "may insert"},
	} {
		w.wantRefusal(w.withMigrations(runningIn(c.runIn, eachRow(c.write))), c.refusal)
	}
}

func eachRow(statement string) string {
	return "export default (_, db) => { for (const d of db.query('FOR d IN a RETURN d')) " + statement + " }"
}

func runningIn(where, code string) string {
	return strings.Replace(declareMigration("m", code), "{", `{"runIn":"`+where+`",`, 1)
}

func TestPauseCoversWhatAMigrationReads(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(secondEdition + `,"seed":{"a":[{"_key":"x","rate":"b/r"}]}`)
	w.wantRefusal(w.withMigrations(pausing("m", "FOR d IN a UPDATE d WITH {m: DOCUMENT(d.rate)} IN a"), declareMigration("last", "RETURN FAIL('broken')")), "broken")
	w.wantPaused("INSERT {_key: 'r'} INTO b")
}

// The first rows show nothing: the migration writes only x, which is the last.
func TestKeptValueIsFoundWhenItsInputChanges(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	for i, c := range []struct {
		code, change string
		isKept       bool
	}{
		{eachRow("if (d.big && !d.m) db.update('a', d._key, {m: d.n})"), "n: 7", true},
		{eachRow("if (d.big) db.update('a', d._key, {m: d.m ?? d.n, k: d.n})"), "n: 7", true},
		{eachRow("if (d.big && !d.m) db.update('a', d._key, {m: Object.keys(d).length})"), "note: 7", true},
		{eachRow("if (d[['bi', 'g'].join('')]) db.update('a', d._key, {m: 1})"), "big: false", true},
		{eachRow("if (d.big) db.update('a', d._key, {m: d.n})"), "n: 7", false},
		{eachRow("if (!d.n) db.update('a', d._key, {n: 5})"), "note: 7", false},
		{"FOR d IN a FILTER d.big UPDATE d WITH {m: d.n} IN a", "big: false", true},
		{"FOR d IN a FILTER d.big UPDATE d WITH {m: d.n} IN a", "n: 7", false},
		{"FOR d IN a UPDATE d WITH {m: d.o} IN a", "o: {p: null}", true},
		{"FOR d IN a FILTER d.big INSERT {_key: d._key, n: d.n} INTO b OPTIONS {overwrite: true}", "big: false", true},
	} {
		for edition, objects := range []string{`"collections":{"a":{},"b":{}}`, secondEdition} {
			t.Run(fmt.Sprint(i, "/", edition+1), func(t *testing.T) {
				w := newFixtureWith(t, engine())
				w.deploy(objects)
				w.rows("FOR i IN 0..20 INSERT {_key: i < 20 ? CONCAT('k', i) : 'x', n: 1, o: {p: 1, q: 1}, big: i == 20} INTO a")
				with := func(last string) Request {
					return w.declare(`{` + objects + `,"migrations":[` + runningIn("regions", c.code) + "," + declareMigration("last", last) + `]}`)
				}
				w.wantRefusal(with("RETURN FAIL('broken')"), "broken")
				w.rows("UPDATE 'x' WITH {" + c.change + "} IN a OPTIONS {keepNull: false}")
				switch corrected := with("RETURN 1"); {
				case !c.isKept:
					w.applyWithWarning(corrected, "")
				case objects == secondEdition:
					w.wantRefusal(corrected, `since ("x"), and a second run may keep`)
				default:
					w.applyWithWarning(corrected, "it may keep")
					w.wantText(w.status().Unmigrated, `"keys":["x"]`)
				}
			})
		}
	}
}

func TestFirstEditionWarnsOfMissedRows(t *testing.T) {
	t.Parallel()
	const collections = `"collections":{"a":{}}`
	for _, c := range []struct{ code, write string }{
		{"FOR d IN a UPDATE d WITH {m: COUNT(FOR e IN a FILTER e.n > d.n RETURN 1)} IN a", "INSERT {n: 2} INTO a"},
		{"FOR d IN a WINDOW {preceding: 'unbounded'} AGGREGATE m = SUM(d.n) UPDATE d WITH {m} IN a", "REMOVE 'x' IN a"},
		{"export default (_, db) => db.query('FOR d IN a RETURN d').forEach((d, m) => db.update('a', d._key, {m}))", "INSERT {n: 2} INTO a"},
	} {
		w := newFixtureWith(t, engine())
		w.deploy(collections + `,"seed":{"a":[{"_key":"x","n":1}]}`)
		corrected := w.afterMigrations(collections, c.code)
		w.rows(c.write)
		w.applyWithWarning(corrected, "one by one")
	}
}

func TestAdvicePrecedesTheLogOfAScript(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{}}`
	w.deploy(collections)
	corrected := w.afterMigrations(collections, eachRow("{ console.log('seen'); throw new Error('no') }"))
	w.rows("INSERT {} INTO a")
	if _, err := w.apply(corrected); !strings.HasSuffix(fmt.Sprint(err), "log: seen") || !strings.Contains(fmt.Sprint(err), "correct or remove") {
		t.Error(err)
	}
}

func TestStoredPause(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.deploy(secondEdition + `,"seed":{"a":[{"_key":"x","n":1}]}`)
	w.must(errorOf(w.apply(w.withMigrations(pausing("m", timesHundred)))))
	c, _ := w.fabric.Collection("a")
	stored, err := migration.StoredMigration(w.fabric, 0)
	w.must(err)
	got := c.Versions.Text() + (&schema.Transition{Migrations: []string{"m"}, PausedBy: []string{"m"}}).Text() +
		string(encode(applylock.Checkpoint{InPlace: true, RemovesInput: true})) + string(encode(stored))
	if got != fmt.Sprintf(`{"level":1,"migrated":true,"migratedAt":%d,"minLevel":1,"earlier":[{"until":%[1]d}]}`, c.SwitchedAt)+`{"migrations":["m"],"pausedBy":["m"]}`+
		`{"name":"","digest":"","done":false,"batches":0,"rows":0,"inPlace":true,"removesInput":true}`+
		`{"Name":"m","Language":"c8ql","Code":"`+timesHundred+`","Writes":"pause","SourceMap":""}` {
		t.Error(got)
	}
}

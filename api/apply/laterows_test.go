package apply

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
)

// The fixture has no background task, so each row stays in its old form until the test migrates it.
func TestReadersWaitForALateRow(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const objects = `"collections":{"a":{}},"functions":{"f":{"code":"export default (_, db) => db.query('FOR d IN a RETURN d')"}}`
	w.deploy(objects)
	w.deploy(objects + `,"migrations":[` + declareMigration("m", copyField) + `]`)
	for i, read := range []func(key string) string{
		func(string) string { return w.rows("FOR d IN a RETURN d") },
		func(string) string { return w.rows("FOR d IN a UPDATE d WITH {seen: true} IN a RETURN OLD") },
		func(string) string { text, err := w.callFunction("f"); w.must(err); return text },
		func(key string) string {
			d, err := w.service.Read(t.Context(), w.rootCall(), "a", key)
			w.must(err)
			return string(d.Text)
		},
	} {
		key := fmt.Sprint("k", i)
		tx, err := w.fabric.Begin(fabric.TxOptions{})
		w.must(err)
		tx.WriteAs(schema.Replay, schema.Author{})
		w.must(errorOf(tx.Write(fabric.NewWrite(fabric.Insert, "a", key, w.json(fmt.Sprintf(`{"n":%d}`, i))))))
		w.must(errorOf(tx.Commit(t.Context(), fabric.TxCommit{})))
		var migrating sync.WaitGroup
		migrating.Go(func() {
			_ = env.Sleep(t.Context(), w.service.Compute.Clock, 50*time.Millisecond)
			w.migrateOwn()
		})
		got := read(key)
		if migrating.Wait(); !strings.Contains(got, fmt.Sprintf(`"m":%d`, i)) {
			t.Errorf("reader %d has got the old form: %s", i, got)
		}
	}
}

func TestRunningDeployRefusesRemovalsOfCopiedRows(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"edition":2,"collections":{"a":{},"b":{},"c":{}}`
	w.deploy(collections + `,"seed":{"a":[{"_key":"x"},{"_key":"y"}],"c":[{"_key":"z"}]}`)
	next := w.declare(`{` + collections + `,"migrations":[` + declareMigration("1", "FOR d IN a INSERT {_key: d._key} INTO b OPTIONS {overwrite: true}") + `,` +
		declareMigration("2", "FOR d IN c UPDATE d WITH {n: 1} IN c") + `]}`)
	first, err := request(w, func(a *Application, ctx context.Context) (Result, error) {
		oneStepPerRequest(a)
		return a.Apply(ctx, next)
	})
	w.must(err)
	_, err = w.service.Query(t.Context(), w.rootCall(), &api.QueryRequest{Text: "REMOVE 'x' IN a"})
	for _, err := range []error{err, w.fabric.Truncate(t.Context(), "a")} {
		if !strings.Contains(fmt.Sprint(err), "try again after the deploy") {
			t.Errorf("the removal is not refused: %v", err)
		}
	}
	w.rows("REMOVE 'z' IN c")
	w.rows("INSERT {_key: 'w'} INTO a")
	next.Token = first.Token
	w.applyWithWarning(next, "")
	w.wantRows("FOR d IN b SORT d._key RETURN d._key", `"w","x","y"`)
	w.rows("REMOVE 'x' IN a")
}

func TestRemovalAfterAFailedDeployStopsTheNext(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{},"b":{}}`
	w.deploy(collections + `,"seed":{"a":[{"_key":"x"}]}`)
	corrected := w.afterMigrations(collections, "export default (_, db) => { for (const d of db.query('FOR d IN a RETURN d')) db.insert('b', {}) }")
	corrected.Definition = corrected.Definition.With("edition", w.json("2")) // which would have refused the script
	w.must(w.fabric.Truncate(t.Context(), "a"))
	if _, err := w.apply(corrected); !strings.Contains(fmt.Sprint(err), `has removed rows since, such as "x"`) {
		t.Fatal(err)
	}
	corrected.AllowDestructive = true
	w.applyWithWarning(corrected, "any copies")
}

func TestRemovalIsFoundAlthoughItsKeyWasUsedAgain(t *testing.T) {
	t.Parallel()
	w := newFixtureWith(t, engine())
	const collections = `"collections":{"a":{},"b":{}}`
	w.deploy(collections + `,"seed":{"a":[{"_key":"x"}]}`)
	corrected := w.afterMigrations(collections, "FOR d IN a INSERT {} INTO b")
	for _, query := range []string{"REMOVE 'x' IN a", "INSERT {_key: 'x'} INTO a", "REMOVE 'x' IN a"} {
		w.rows(query)
	}
	v := w.fabric.View()
	markers, err := v.Scan(fabric.LateWritesCollection, "", 1, false)
	if w.must(cmp.Or(err, v.Close())); !strings.Contains(string(markers[0].Text), `"key":"x","level":0,"removed":true,"round":`) {
		t.Errorf("the marker is %s", markers[0].Text)
	}
	w.applyWithWarning(corrected, "any copies")
}

func TestMigrationIsWithdrawnAfterARollback(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const collections, faulty = `"collections":{"a":{},"b":{}}`, "FOR d IN a UPDATE d WITH {n: 0} IN a"
	with := func(first string) Request {
		return w.declare(`{` + collections + `,"migrations":[` + first + declareMigration("2", "INSERT {} INTO b") + `]}`)
	}
	w.deploy(collections)
	w.deploy(collections + `,"migrations":[` + declareMigration("1", faulty) + `]`)
	w.applyWithWarning(Request{Rollback: 1}, "")
	w.rows("INSERT {_key: 'x', n: 7} INTO a")
	w.wantText(w.diff(with("")), "the migration 1 is missing")
	withdrawn := with(declareMigration("1", "RETURN null") + ",")
	w.applyWithWarning(withdrawn, "it was withdrawn")
	w.wantUnchanged(withdrawn)
	w.wantRows("FOR d IN a RETURN d.n", "7")
	w.wantText(w.status().Unmigrated, `[{"migration":"1","collection":"a","reason":"it was withdrawn","rows":1,"keys":["x"]}]`)
	ledger, err := applylock.Load(w.fabric, "migrations")
	if !strings.HasSuffix(string(ledger), `,"withdrawn":["1"]}`) {
		t.Errorf("the ledger is %s: %v", ledger, err)
	}
	w.applyWithWarning(with(declareMigration("1", faulty)+","), "restored")
}

func TestStoredCopiedVersions(t *testing.T) {
	t.Parallel()
	v := schema.Versions{KeepRowsUntil: 7, MigratedAt: 9}
	if got := v.Text(); got != `{"migratedAt":9,"keepRowsUntil":7}` {
		t.Error(got)
	}
}

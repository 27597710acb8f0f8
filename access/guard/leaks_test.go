package guard_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/guard"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/series"
	"github.com/selvedge-db/selvedge/value"
)

// newShop returns a fabric with orders of ada and bob, customers with fields that a role can hide, and salaries. The tests use
// it to check that a guarded store leaks nothing that the caller's roles hide.
func newShop(t *testing.T) *fixture {
	t.Helper()
	w := newFixture(t)
	w.collection("orders", "owner", "status")
	w.collection("customers", "name", "pin")
	w.collection("salaries", "owner")
	w.createCollection(fabric.CollectionSpec{Name: "bought", Type: fabric.EdgeCollection})
	w.put("orders", "a1", `{"owner":"ada","status":"open","n":1}`)
	w.put("orders", "a2", `{"owner":"ada","status":"sent","n":2}`)
	w.put("orders", "b1", `{"owner":"bob","status":"open","n":3}`)
	w.put("orders", "x1", `{"status":"open","n":4}`)
	w.put("customers", "c1", `{"name":"Eve","pin":1234,"stock":5,"address":{"city":"Bern","street":"x"}}`)
	w.put("salaries", "s1", `{"owner":"ada","much":1}`)
	w.put("bought", "e1", `{"_from":"customers/c1","_to":"orders/a1"}`)
	w.put("bought", "e2", `{"_from":"customers/c1","_to":"orders/b1"}`)
	return w
}

const (
	ownOrders = `{"collections":{"orders":["read","write"],"bought":["read"]},"rows":{"orders":"d.owner == @user"}}`
	noPins    = `{"collections":{"customers":["read","write"]},"fields":{"customers":{"hide":["pin","address.street"]}}}`
	emptyRole = `{}`
)

// querySession runs queries with one caller's rights. Nil rights allow everything.
type querySession struct {
	*fixture
	engine *query.Engine
	rights *policy.Rights
}

func (w *fixture) as(user string, roles ...string) *querySession {
	w.Helper()
	return &querySession{w, query.New(query.Config{Clock: env.RealClock(), Random: env.Seeded(1)}), rightsOf(w, `{"user":"`+user+`"}`, roles...)}
}

// runQuery returns the result of a query as JSON, or the text of its error.
func (p *querySession) runQuery(text string, bind ...value.Member) string {
	p.Helper()
	x, err := p.engine.Start(context.Background(), query.Request{Text: text, Bind: value.Object(bind...), Fabric: "f", Store: guard.Store(p.store, p.rights)})
	if err != nil {
		return "error: " + err.Error()
	}
	defer func() { _ = x.Close() }()
	out, _, _, err := x.Next(context.Background(), nil, 1000)
	if err != nil {
		return "error: " + err.Error()
	}
	return string(out)
}

// expectResults takes pairs of a query and its expected result. An expectation that starts with "error" matches any error that
// contains the rest of the text.
func (p *querySession) expectResults(pairs ...string) {
	p.Helper()
	for i := 0; i < len(pairs); i += 2 {
		got, want := p.runQuery(pairs[i]), pairs[i+1]
		if got != want && (!strings.HasPrefix(want, "error") || !strings.HasPrefix(got, "error") || !strings.Contains(got, want[len("error"):])) {
			p.Errorf("%s\n gives %s\n want  %s", pairs[i], got, want)
		}
	}
}

// Rows that a role hides appear in no scan, index lookup, count or traversal.
func TestHiddenRowsDoNotLeak(t *testing.T) {
	t.Parallel()
	newShop(t).as("ada", ownOrders).expectResults(
		`FOR d IN orders SORT d.n RETURN d._key`, `"a1","a2"`,
		`FOR d IN orders FILTER d.status == "open" RETURN d._key`, `"a1"`, // the index covers the keys
		`FOR d IN orders FILTER d.status == "open" RETURN d.status`, `"open"`, // and the values
		`FOR d IN orders FILTER d.owner == "bob" RETURN d.owner`, ``,
		`FOR d IN orders FILTER d.owner == null RETURN d`, ``,
		`RETURN [LENGTH(orders), COUNT(orders), LENGTH(FOR d IN orders RETURN 1)]`, `[2,2,2]`,
		`FOR d IN orders COLLECT WITH COUNT INTO n RETURN n`, `2`,
		`FOR d IN orders COLLECT s = d.status WITH COUNT INTO n RETURN [s, n]`, `["open",1],["sent",1]`,
		`RETURN [DOCUMENT("orders/b1"), DOCUMENT("orders/none"), DOCUMENT("orders/a1").n]`, `[null,null,1]`,
		`FOR d IN orders FILTER d._key IN ["a1", "b1"] RETURN d._key`, `"a1"`,
		`FOR v, e IN 1..1 OUTBOUND "customers/c1" bought FILTER v != null RETURN v.n`, `1`,
	)
}

func TestCollectionsWithoutRightsDoNotExist(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	ada := w.as("ada", ownOrders)
	for _, text := range []string{"FOR d IN %s RETURN d", "RETURN LENGTH(%s)", "INSERT {} INTO %s", `RETURN DOCUMENT("%s/s1")`, "FOR d IN %s OPTIONS {indexHint: \"by_owner\", forceIndexHint: true} RETURN d"} {
		forbidden, missing := ada.runQuery(fmt.Sprintf(text, "salaries")), ada.runQuery(fmt.Sprintf(text, "salariez"))
		if forbidden != strings.ReplaceAll(missing, "salariez", "salaries") {
			t.Errorf("%s: a forbidden collection returns\n%s\nand a missing one returns\n%s", text, forbidden, missing)
		}
	}
	ada.expectResults(`FOR c IN _collections SORT c.name RETURN c.name`, `"bought","orders"`, `RETURN COLLECTIONS()[*].name`, `["_collections","bought","orders"]`,
		`FOR d IN salary RETURN d`, `error`)
	if got := ada.runQuery("FOR d IN salarie RETURN d"); strings.Contains(got, "salaries") {
		t.Errorf("a hint names a forbidden collection: %s", got)
	}
	w.as("ada", emptyRole).expectResults(`FOR c IN _collections RETURN c.name`, ``, `RETURN LENGTH(orders)`, `error`)
}

// Hidden fields leak through no result, filter, index or revision.
func TestHiddenFieldsDoNotLeak(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	eve := w.as("eve", noPins)
	eve.expectResults(
		`FOR d IN customers RETURN UNSET(d, "_rev", "_id", "_key")`, `{"address":{"city":"Bern"},"name":"Eve","stock":5}`,
		`FOR d IN customers FILTER d.pin == 1234 RETURN 1`, ``,
		`FOR d IN customers FILTER d.pin > 0 || d.address.street != null RETURN 1`, ``,
		`FOR d IN customers SORT d.pin RETURN d.pin`, `null`,
		`FOR d IN customers FILTER d.name == "Eve" RETURN d.pin`, `null`,
		`FOR d IN customers OPTIONS {indexHint: "by_pin", forceIndexHint: true} FILTER d.pin == 1234 RETURN d`, `error`,
	)
	s, err := guard.Store(w.store, eve.rights).Snapshot(t.Context())
	w.check(err)
	defer func() { w.check(s.Close()) }()
	c, _ := s.Collection("customers")
	if c.First("persistent", "pin") != nil || c.First("persistent", "name") == nil || len(c.Indexes) != 1 {
		t.Errorf("indexes %v", c.Indexes)
	}
	again, _ := s.Collection("customers")
	if again != c {
		t.Error("Collection returns a different pointer each time")
	}
	inner, err := w.store.Snapshot(t.Context())
	w.check(err)
	defer func() { w.check(inner.Close()) }()
	whole, _ := inner.Collection("customers")
	entries, err := s.Entries(whole, whole.First("persistent", "pin"), rows.Bounds{})
	w.check(err)
	if entries.Next() {
		t.Error("entries of an index over a hidden field are shown to a caller that took the index from an unguarded snapshot")
	}
	mine, _, err := s.Get(c, "c1")
	w.check(err)
	real, _, err := inner.Get(whole, "c1")
	w.check(err)
	if mine.Hash == real.Hash || mine.Stamp != real.Stamp {
		t.Error("the revision leaks a hash of hidden fields")
	}
}

// All callers share one engine, which caches plans by query text. Each must still see only its own rows.
func TestPlanCacheIsolatesCallers(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	ada, bob, all := w.as("ada", ownOrders), w.as("bob", ownOrders), w.as("eve", `{"fabric":["read"]}`)
	bob.engine, all.engine = ada.engine, ada.engine
	missing := &querySession{w, ada.engine, rightsOf(t, `{}`, ownOrders)}
	root := &querySession{w, ada.engine, nil}
	for range 3 {
		for _, of := range []struct {
			who  *querySession
			want string
		}{{root, `"a1","a2","b1","x1"`}, {ada, `"a1","a2"`}, {bob, `"b1"`}, {all, `"a1","a2","b1","x1"`}, {missing, ``}} {
			of.who.expectResults(`FOR d IN orders SORT d._key RETURN d._key`, of.want)
		}
	}
	if _, hits, _ := ada.engine.Plans(); hits < 10 {
		t.Errorf("only %d hits in the plan cache", hits)
	}
	if got := ada.runQuery(`FOR d IN orders RETURN d._key`, value.Member{Name: "caller.user", Value: value.String("bob")}); !strings.HasPrefix(got, "error") {
		t.Errorf("a bind parameter could set an attribute of the caller: %s", got)
	}
}

func TestExplainLeaksNoAttributesOrRowCounts(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	ada := w.as("ada", ownOrders)
	explain := func() string {
		e, err := ada.engine.Explain(t.Context(), query.Request{Text: `FOR d IN orders SORT d.n RETURN d.n`, Fabric: "f", Store: guard.Store(w.store, ada.rights), Options: query.Options{NoCache: true}}, true)
		w.check(err)
		return e.Text + fmt.Sprint(e.Plans)
	}
	before := explain()
	if !strings.Contains(before, "owner == @caller.user") || strings.Contains(before, `"ada"`) {
		t.Errorf("the condition does not use the index, or shows its value:\n%s", before)
	}
	w.fill("orders", 3000, func(i int) string { return fmt.Sprintf(`{"owner":"u%d","n":%d}`, i%9, i) })
	if after := explain(); after != before {
		t.Errorf("the plan leaks how many documents others have:\n%s\n%s", before, after)
	}
}

func TestWritesObeyRowConditions(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	ada := w.as("ada", ownOrders)
	ada.expectResults(
		`UPDATE "b1" WITH {n: 9} IN orders`, `error`+`document "b1" does not exist`,
		`REMOVE "b1" IN orders`, `error`+`document "b1" does not exist`,
		`REMOVE "none" IN orders`, `error`+`document "none" does not exist`,
		`INSERT {_key: "b1", owner: "ada"} INTO orders`, `error`+`exists already`,
		`INSERT {_key: "b1", owner: "ada"} INTO orders OPTIONS {overwriteMode: "replace"} RETURN OLD`, `error`+`exists already`,
		`INSERT {_key: "b1", owner: "ada"} INTO orders OPTIONS {overwriteMode: "update"} RETURN OLD`, `error`+`exists already`,
		`INSERT {owner: "bob"} INTO orders`, `error`+`may not be written`,
		`INSERT {n: 1} INTO orders`, `error`+`may not be written`,
		`UPDATE "a1" WITH {owner: "bob"} IN orders`, `error`+`would become`,
		`UPDATE "a1" WITH {owner: null} IN orders OPTIONS {keepNull: false}`, `error`+`would become`,
		`FOR d IN orders UPDATE d WITH {n: d.n + 10} IN orders RETURN [OLD.n, NEW.n]`, `[1,11],[2,12]`,
		`UPSERT {n: 3} INSERT {_key: "a3", owner: "ada", n: 3} UPDATE {n: 0} IN orders RETURN NEW.owner`, `"ada"`,
		`REMOVE "a2" IN orders RETURN OLD.n`, `12`,
		`UPDATE "e1" WITH {n: 1} IN bought`, `error`+`right to write`,
		`FOR k IN ["a1", "b1"] UPDATE k WITH {owner: "eve"} IN orders OPTIONS {ignoreErrors: true}`, ``,
	)
	(&querySession{w, ada.engine, nil}).expectResults(`FOR d IN orders SORT d._key RETURN [d._key, d.owner, d.n]`, `["a1","ada",11],["a3","ada",3],["b1","bob",3],["x1",null,4]`)
}

func TestWritesPreserveHiddenFields(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	eve := w.as("eve", noPins)
	root := &querySession{w, eve.engine, nil}
	eve.expectResults(
		`UPDATE "c1" WITH {pin: 1} IN customers`, `error`+`"pin" may not be written`,
		`UPDATE "c1" WITH {address: 1} IN customers`, `error`+`something in it is hidden`,
		`INSERT {pin: 1} INTO customers`, `error`+`"pin" may not be written`,
		`UPDATE "c1" WITH {pin: null, address: null, stock: 6} IN customers OPTIONS {keepNull: false} RETURN [OLD.pin, NEW.pin, NEW.address]`, `[null,null,{}]`,
		`REPLACE "c1" WITH {stock: 7, address: {city: "Ulm"}} IN customers RETURN UNSET(NEW, "_rev", "_id", "_key")`, `{"address":{"city":"Ulm"},"stock":7}`,
		`UPDATE "c1" WITH {address: {zip: 1}} IN customers OPTIONS {mergeObjects: false} RETURN NEW.address`, `{"zip":1}`,
	)
	root.expectResults(`FOR d IN customers RETURN UNSET(d, "_rev", "_id", "_key")`, `{"address":{"street":"x","zip":1},"pin":1234,"stock":7}`)
	eve.expectResults(`LET d = DOCUMENT("customers/c1") UPDATE {_key: "c1", _rev: d._rev} WITH {stock: 8} IN customers OPTIONS {ignoreRevs: false} RETURN NEW.stock`, `8`)
	shown, now := eve.runQuery(`UPDATE "c1" WITH {stock: 9} IN customers RETURN NEW._rev`), eve.runQuery(`RETURN DOCUMENT("customers/c1")._rev`)
	if real := root.runQuery(`RETURN DOCUMENT("customers/c1")._rev`); shown != now || now == real || now[:rows.StampLen] != real[:rows.StampLen] {
		t.Errorf("revisions: %s of the write, %s of the document, %s as root sees it", shown, now, real)
	}
	eve.expectResults(`UPDATE {_key: "c1", _rev: "`+rows.FormatRev(clock.Stamp{}, 0)+`"} WITH {stock: 1} IN customers OPTIONS {ignoreRevs: false}`, `error`+`revision`)
}

// A unique violation reveals neither the key of the hidden conflicting row nor the name of the index.
func TestUniqueViolationIsRedacted(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.createCollection(fabric.CollectionSpec{Name: "people", Type: fabric.DocumentCollection, Local: true})
	_, _, err := w.f.CreateIndex(t.Context(), "people", fabric.IndexSpec{Name: "by_mail", Type: "persistent", Fields: []string{"mail"}, Unique: true})
	w.check(err)
	w.put("people", "secretkey", `{"mail":"a@b.c","owner":"bob"}`)
	ada := w.as("ada", `{"collections":{"people":["read","write"]},"rows":{"people":"d.owner == @user"}}`)
	got := ada.runQuery(`INSERT {mail: "a@b.c", owner: "ada"} INTO people`)
	if !strings.Contains(got, "unique") || strings.Contains(got, "secretkey") || strings.Contains(got, "by_mail") {
		t.Error(got)
	}
}

// A role that may write but not read a collection can only insert.
func TestWriteOnlyRoleCanOnlyInsert(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.collection("log")
	w.put("log", "k1", `{"secret":1}`)
	w.as("ada", `{"collections":{"log":["write"]}}`).expectResults(
		`INSERT {_key: "k2", a: 1} INTO log RETURN UNSET(NEW, "_rev")`, `{"_id":"log/k2","_key":"k2"}`,
		`FOR d IN log RETURN d`, `error`+`right to read`,
		`RETURN LENGTH(log)`, `error`+`right to read`,
		`RETURN DOCUMENT("log/k1")`, `error`+`right to read`,
		`INSERT {_key: "k1"} INTO log OPTIONS {overwriteMode: "replace"} RETURN OLD`, `error`+`exists already`,
		`UPDATE "k1" WITH {a: 1} IN log RETURN OLD`, `error`+`can only be inserted`,
		`REMOVE "none" IN log`, `error`+`can only be inserted`,
	)
}

// guard.Transaction enforces the rights on a transaction that was begun on the unguarded store.
func TestGuardWrapsOpenTransaction(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	inner, err := w.store.Begin(t.Context())
	w.check(err)
	tx := guard.Transaction(inner, rightsOf(t, `{"user":"ada"}`, ownOrders))
	defer func() { w.check(tx.Close()) }()
	c, _ := tx.Collection("orders")
	_, err = tx.Write(rows.Write{Op: rows.Remove, Collection: c, Key: "b1"})
	if fabric.CodeOf(err) != fabric.NotFound {
		t.Errorf("removing another user's row: %v", err)
	}
	_, err = tx.Write(rows.Write{Op: rows.Insert, Collection: c, Document: mustParse(t, `{"owner":"bob"}`)})
	var denied *policy.DeniedError
	if !errors.As(err, &denied) || !strings.Contains(err.Error(), "orders") {
		t.Errorf("writing for others: %v", err)
	}
	w.check(tx.Commit(t.Context(), rows.CommitOptions{}))
}

// A caller sees a graph without the collections that it may not read.
func TestGraphsOmitForbiddenCollections(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	w.createCollection(fabric.CollectionSpec{Name: "_graphs", Type: fabric.DocumentCollection, System: true})
	w.createCollection(fabric.CollectionSpec{Name: "paid", Type: fabric.EdgeCollection})
	w.put("_graphs", "shop", `{"edgeDefinitions":[{"collection":"bought","from":["customers"],"to":["orders"]},{"collection":"paid","from":["customers"],"to":["salaries"]}],"orphanCollections":["salaries"]}`)
	w.put("_graphs", "pay", `{"edgeDefinitions":[{"collection":"paid","from":["customers"],"to":["salaries"]}]}`)
	w.put("paid", "p1", `{"_from":"customers/c1","_to":"salaries/s1"}`)
	const some = `{"fabric":["read"],"collections":{"salaries":[],"paid":[]}}`
	w.as("ada", some).expectResults(
		`FOR v IN 1..1 OUTBOUND "customers/c1" GRAPH "shop" SORT v.n RETURN v._key`, `"a1","b1"`,
		`FOR v IN 1..1 OUTBOUND "customers/c1" GRAPH "pay" RETURN v`, `error`,
		`FOR g IN _graphs RETURN g._key`, ``,
	)
	w.as("ada", `{"fabric":["read"]}`).expectResults(`FOR g IN _graphs SORT g._key RETURN g._key`, `"pay","shop"`)
}

// A role can restrict a time series by its keys. If it filters or hides values, reading the points is refused.
func TestTimeSeriesAreRestrictedOnlyByKeys(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.createCollection(fabric.CollectionSpec{Name: "load", Type: fabric.DocumentCollection, Series: &series.Declaration{Keys: []string{"host"}, Time: "at", Values: []string{"cpu"}}})
	for i, host := range []string{"a", "b", "a"} {
		_, err := w.f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "load", "", mustParse(t, fmt.Sprintf(`{"host":%q,"at":%d,"cpu":%d}`, host, 1_700_000_000_000+i, i)))}})
		w.check(err)
	}
	w.as("a", `{"rows":{"load":"d.host == @user"}}`).expectResults(
		`FOR p IN load SORT p.at RETURN p.cpu`, `0,2`, `RETURN LENGTH(load)`, `2`, `FOR p IN load FILTER p.host == "b" RETURN p`, ``)
	w.as("a", `{"rows":{"load":"d.cpu > 0"}}`).expectResults(`FOR p IN load RETURN p`, `error`+`cannot be shown in part`)
	w.as("a", `{"fields":{"load":{"hide":["cpu"]}}}`).expectResults(`FOR p IN load RETURN p`, `error`+`cannot be shown in part`, `RETURN LENGTH(load)`, `3`)
}

// A row condition may refer to hidden fields. That part of it is still enforced, but appears in no query plan and uses no index.
func TestConditionsOverHiddenFields(t *testing.T) {
	t.Parallel()
	ada := newShop(t).as("ada", `{"rows":{"orders":"d.owner == @user AND d.status == 'open'"},"fields":{"orders":{"hide":["owner"]}}}`)
	ada.expectResults(`FOR d IN orders RETURN [d._key, d.owner]`, `["a1",null]`, `FOR d IN orders FILTER d.status == "open" RETURN d.status`, `"open"`)
	e, err := ada.engine.Explain(t.Context(), query.Request{Text: `FOR d IN orders RETURN d.n`, Fabric: "f", Store: guard.Store(ada.store, ada.rights)}, false)
	ada.check(err)
	if strings.Contains(e.Text, "owner") || !strings.Contains(e.Text, "by_status") {
		t.Error(e.Text)
	}
}

// The statistics and profile of a query do not depend on how many rows are hidden from the caller.
func TestQueryStatsDoNotLeakHiddenRows(t *testing.T) {
	t.Parallel()
	w := newShop(t)
	ada := w.as("ada", `{"collections":{"orders":["read"],"plain":["read"]},"rows":{"orders":"d.owner == @user","plain":"d.owner == @user"}}`)
	w.collection("plain")
	w.put("plain", "a", `{"owner":"ada","n":1}`)
	queryStats := func(profile int) (out string) {
		for _, text := range []string{"FOR d IN orders RETURN d", "FOR d IN orders FILTER d.n > 0 RETURN d.n", "FOR d IN plain FILTER d.n > 0 SORT d.n RETURN d.n", "FOR d IN plain COLLECT AGGREGATE s = SUM(d.n) RETURN s",
			"FOR i IN 1..400 RETURN (FOR d IN plain FILTER d._key >= 'a' AND d._key < CONCAT('a', i) AND d.n == i RETURN 1)",
			"RETURN LENGTH(plain)", "FOR d IN orders FILTER d.status == 'open' LIMIT 1 RETURN d"} {
			x, err := ada.engine.Start(t.Context(), query.Request{Text: text, Fabric: "f", Store: guard.Store(w.store, ada.rights), Options: query.Options{NoCache: true, FullCount: true, Profile: profile}})
			w.check(err)
			_, _, _, err = x.Next(t.Context(), nil, 1000)
			w.check(err)
			s := x.Stats()
			s.ExecutionTime, s.PeakMemoryUsage = 0, 0
			if s.FullCount != nil {
				out += fmt.Sprint(*s.FullCount, " ")
				s.FullCount = nil
			}
			out += fmt.Sprintf("%s: %+v", text, s)
			if p := x.Profile(); p != nil {
				for _, n := range p.Nodes {
					out += fmt.Sprintf(" %s %d %d %d", n.Kind, n.Calls, n.Rows, n.Filtered)
				}
			}
			w.check(x.Close())
			out += "\n"
		}
		return out
	}
	before, profiled := queryStats(0), queryStats(2)
	for _, name := range []string{"orders", "plain"} {
		w.fill(name, 9000, func(i int) string { return fmt.Sprintf(`{"owner":"u%d","status":"open","n":%d}`, i%9, i) })
	}
	if after := queryStats(0); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
	if after := queryStats(2); after != profiled {
		t.Errorf("profiles before:\n%s\nafter:\n%s", profiled, after)
	}
}

package http_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/testnet"
	rowstore "github.com/selvedge-db/selvedge/rows"
)

// rowsOf runs a query and returns its result as JSON.
func (w *world) rowsOf(query string, header ...string) string {
	w.t.Helper()
	return field(w.t, w.good(201, "POST", base+"/cursor", `{"query":`+fmt.Sprintf("%q", query)+`}`, header...), "result").String()
}

func (w *world) materialize(name, query string) {
	w.t.Helper()
	created := w.good(200, "POST", base+"/collection", fmt.Sprintf(`{"name":%q,"materialized":%q}`, name, query))
	if !field(w.t, created, "upkeep.complete").Bool() || field(w.t, created, "materialized").Str() != query || field(w.t, created, "isLocal").Bool() {
		w.t.Fatalf("created: %s", created)
	}
}

// A materialized query reflects each write in the next read, by key, by query or by index.
func TestMaterializedQueriesReflectWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.materialize("sums", `FOR o IN orders COLLECT owner = o.owner AGGREGATE sum = SUM(o.sum) RETURN {owner, sum}`)
		if got := w.rowsOf("FOR s IN sums SORT s.owner RETURN s.sum"); got != "[30,30]" {
			t.Errorf("at first: %s", got)
		}
		for n := range 20 {
			w.good(202, "POST", base+"/document/orders", `{"owner":"ann","sum":1}`)
			want := fmt.Sprint(31 + n)
			if got := field(t, w.good(200, "GET", base+"/document/sums/ann", ""), "sum").String(); got != want {
				t.Fatalf("by key after write %d: %s, want %s", n, got, want)
			}
			if got := w.rowsOf(`FOR s IN sums FILTER s.owner == "ann" RETURN s.sum`); got != "["+want+"]" {
				t.Fatalf("by query after write %d: %s, want %s", n, got, want)
			}
		}
		w.good(201, "POST", base+"/index?collection=sums", `{"type":"persistent","fields":["sum"],"name":"by_sum"}`)
		if got := w.rowsOf(`FOR s IN sums FILTER s.sum > 40 RETURN s.owner`); got != `["ann"]` {
			t.Errorf("by index: %s", got)
		}
		w.good(200, "DELETE", base+"/index/sums/by_sum", "")
		w.good(200, "PUT", base+"/collection/orders/truncate", "")
		if got := w.rowsOf("FOR s IN sums RETURN s"); got != "[]" {
			t.Errorf("after a truncation: %s", got)
		}
		w.good(202, "POST", base+"/document/orders", `{"_key":"x","owner":"cy","sum":5}`)
		changed := w.good(200, "PUT", base+"/collection/sums/properties", `{"materialized":"FOR o IN orders RETURN {twice: o.sum * 2}"}`)
		if got := w.rowsOf("FOR s IN sums RETURN [s._key, s.twice]"); got != `[["x",10]]` {
			t.Errorf("with another query: %s, %s", got, changed)
		}
		w.good(200, "DELETE", base+"/collection/sums", "")
		w.bad(404, 1203, "GET", base+"/collection/sums", "")
		w.good(200, "DELETE", base+"/collection/orders", "")
	})
}

// The materialized rows catch up after a query has opened its snapshot, but before the query is known to read them. The query
// must still see the preceding write.
func TestMaterializedQueriesCatchUpDuringAQuery(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		var upkeep atomic.Pointer[chan struct{}]
		w := newShopWorld(t, with(func(c *matview.Config) {
			turn := c.Turn
			c.Turn = func(ctx context.Context) (rowstore.Turn, func(time.Duration)) {
				if gate := upkeep.Load(); gate != nil {
					<-*gate
				}
				return turn(ctx)
			}
		}))
		w.materialize("sums", `FOR o IN orders COLLECT owner = o.owner AGGREGATE sum = SUM(o.sum) RETURN {owner, sum}`)
		synctest.Wait()
		gate := make(chan struct{})
		upkeep.Store(&gate) // blocks the maintenance of materialized queries until gate is closed
		w.good(202, "POST", base+"/document/orders", `{"owner":"ann","sum":1}`)
		time.AfterFunc(time.Second, func() { close(gate) })
		if got := w.rowsOf(`LET pause = SLEEP(2) RETURN DOCUMENT(CONCAT(pause, "sums"), "ann").sum`); got != "[31]" {
			t.Errorf("it shows %s", got)
		}
	})
}

func TestMaterializedQueriesRejectWritesAndBadDefinitions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.materialize("lamps", `FOR p IN products RETURN p`)
		for _, one := range []struct{ method, path, body string }{
			{"POST", "/document/lamps", `{"a":1}`}, {"PATCH", "/document/lamps/lamp", `{"a":1}`}, {"PUT", "/document/lamps/lamp", `{"a":1}`},
			{"DELETE", "/document/lamps/lamp", ""}, {"PUT", "/collection/lamps/truncate", ""}, {"POST", "/cursor", `{"query":"INSERT {a: 1} INTO lamps"}`},
			{"POST", "/cursor", `{"query":"FOR l IN lamps REMOVE l IN lamps"}`},
			{"POST", "/batch/atomic", `{"operations":[{"op":"insert","collection":"lamps","document":{"a":1}}]}`},
		} {
			if a := w.bad(400, 30064, one.method, base+one.path, one.body); !strings.Contains(a.String(), "lamps") {
				t.Errorf("%s %s: %s", one.method, one.path, a)
			}
		}
		if got := w.good(201, "POST", base+"/import?collection=lamps", `[{"_key":"b"}]`); field(t, got, "errors").String() != "1" {
			t.Errorf("import: %s", got)
		}
		for query, want := range map[string]string{
			"FOR p IN none RETURN p": "none", "FOR p IN products FILTER p.price > @least RETURN p": "@least", "FOR p IN products REMOVE p IN products": "only reads",
			"RETURN RAND()": "each time", "FOR p IN products RETURN CURRENT_USER()": "depends on the caller", "FOR l IN lamps RETURN l": "lamps is a materialized",
			"FOR c IN _collections RETURN c": "_collections", "FOR p IN products RETRUN p": "RETURN",
		} {
			a := w.call("POST", base+"/collection", fmt.Sprintf(`{"name":"more","materialized":%q}`, query))
			if a.status/100 != 4 || !strings.Contains(strings.ReplaceAll(a.body, `\"`, ""), want) {
				t.Errorf("%s: %d %s", query, a.status, a.body)
			}
		}
		w.bad(400, 10, "POST", base+"/collection", `{"name":"more","materialized":"FOR p IN products RETURN p","isLocal":true}`)
		w.bad(409, 1207, "POST", base+"/collection", `{"name":"lamps","materialized":"FOR p IN products RETURN p"}`)
		w.bad(409, 1207, "POST", base+"/collection", `{"name":"orders","materialized":"FOR p IN products RETURN p"}`)
		w.bad(400, 400, "POST", base+"/index?collection=lamps", `{"type":"persistent","fields":["a"],"unique":true}`)
		w.bad(400, 10, "POST", base+"/index?collection=lamps", `{"type":"ttl","fields":["a"],"expireAfter":1}`)
		w.bad(400, 10, "PUT", base+"/collection/lamps/properties", `{"schema":{"rule":{}}}`)
		w.bad(400, 10, "PUT", base+"/collection/orders/properties", `{"materialized":"FOR p IN products RETURN p"}`)
		if a := w.bad(409, 30026, "DELETE", base+"/collection/products", ""); !strings.Contains(a.String(), "lamps") {
			t.Errorf("drop of the source: %s", a)
		}
		for n := range 63 {
			w.good(200, "POST", base+"/collection", fmt.Sprintf(`{"name":"m%d","materialized":"FOR p IN products RETURN %d"}`, n, n))
		}
		w.bad(400, 32, "POST", base+"/collection", `{"name":"more","materialized":"FOR p IN products RETURN p"}`)
	})
}

// Creating a materialized query needs full read access to its sources. Reading it needs access only to its own rows.
func TestMaterializedQueriesEnforcePermissions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.materialize("cities", `FOR c IN customers RETURN {owner: c._key, city: c.city, password: c.password}`)
		for name, role := range map[string]string{
			"rows":   `{"collections":{"*":["admin","read","write"]},"rows":{"customers":"d._key == @user"}}`,
			"fields": `{"collections":{"*":["admin","read","write"]},"fields":{"customers":{"hide":["password"]}}}`,
			"none":   `{"collections":{"stolen":["admin","read"]}}`,
		} {
			eve := w.caller(name, role)
			if a := w.call("POST", base+"/collection", `{"name":"stolen","materialized":"FOR c IN customers RETURN c"}`, eve...); a.status != 403 && a.status != 404 {
				t.Errorf("a restricted caller (%s) copied the whole collection: %d %s", name, a.status, a.body)
			}
		}
		w.good(200, "POST", base+"/collection", `{"name":"knows","type":3}`)
		w.good(202, "POST", base+"/document/knows", `{"_from":"customers/ann","_to":"customers/bob"}`)
		dan := w.caller("dan", `{"collections":{"*":["admin","read","write"],"customers":[]}}`)
		for _, query := range []string{"FOR v IN 1..1 OUTBOUND 'customers/ann' knows RETURN v", "FOR v IN OUTBOUND SHORTEST_PATH 'customers/ann' TO 'customers/bob' knows RETURN v",
			"RETURN DOCUMENT('customers/bob')"} {
			w.bad(403, 11, "POST", base+"/collection", fmt.Sprintf(`{"name":"stolen","materialized":%q}`, query), dan...)
		}
		if got := w.good(200, "GET", base+"/collection/cities", "", dan...); strings.Contains(got.String(), "customers") {
			t.Errorf("a caller who cannot read the source sees its name: %s", got)
		}
		if got := w.good(200, "GET", base+"/collection/cities", ""); !strings.Contains(got.String(), "customers") {
			t.Errorf("a caller who can read the source does not see the query: %s", got)
		}
		ann := w.caller("ann", `{"collections":{"cities":["read"]},"rows":{"cities":"d.owner == @user"},"fields":{"cities":{"hide":["password"]}}}`)
		if got := w.rowsOf("FOR c IN cities RETURN UNSET(c, '_id', '_rev')", ann...); got != `[{"_key":"ann","city":"Oslo","owner":"ann"}]` {
			t.Errorf("ann sees %s", got)
		}
		w.bad(404, 1202, "GET", base+"/document/cities/bob", "", ann...)
		w.bad(403, 11, "DELETE", base+"/collection/cities", "", ann...)
	})
}

// A materialized query cannot read hidden system collections, even through computed ids.
func TestMaterializedQueriesCannotReadSystemCollections(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.caller("ann", `{}`)
		state := w.fabric("_system").View()
		ids := []string{"orders/a1"}
		for _, in := range state.Collections() {
			if reserved.Hidden(in.Name) {
				if err := state.Each(in.Name, "", false, func(d fabric.Document) bool { ids = append(ids, d.ID()); return true }); err != nil {
					t.Fatal(err)
				}
			}
		}
		_ = state.Close()
		if !slices.ContainsFunc(ids, func(id string) bool { return strings.HasPrefix(id, "_users/") }) {
			t.Fatalf("the system has no users: %q", ids)
		}
		w.materialize("copied", fmt.Sprintf(`FOR x IN SPLIT("%s", " ") FILTER DOCUMENT(x) != null RETURN x`, strings.Join(ids, " ")))
		if got := w.rowsOf("FOR c IN copied RETURN c.value"); got != `["orders/a1"]` {
			t.Errorf("documents of the system are in the rows: %s", got)
		}
	})
}

func TestRedefinitionRefusesOtherProperties(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newShopWorld(t)
		w.materialize("sums", `FOR o IN orders RETURN {sum: o.sum}`)
		const path = base + "/collection/sums/properties"
		if warnings, ok := w.good(200, "PUT", path, w.good(200, "GET", path, "").String()).Get("warnings"); ok {
			t.Errorf("unchanged properties: %s", warnings)
		}
		got := w.good(400, "PUT", path, `{"materialized":"FOR o IN orders RETURN {n: 1}","events":true}`)
		wantMembers(t, got, map[string]string{"errorMessage": "events"})
	})
}

func TestCallsNeverReadPartOfAChangedMaterializedQuery(t *testing.T) {
	t.Parallel()
	t.Run("during its build", func(t *testing.T) { readAChangedMaterializedQuery(t, false) })
	t.Run("before the old rows are dropped", func(t *testing.T) { readAChangedMaterializedQuery(t, true) })
}

func readAChangedMaterializedQuery(t *testing.T, keepsOldRows bool) {
	testnet.Run(t, func(t *testing.T) {
		var upkeep atomic.Pointer[chan struct{}]
		w := newWorld(t, with(func(c *matview.Config) {
			turn := c.Turn
			c.Turn = func(ctx context.Context) (rowstore.Turn, func(time.Duration)) {
				if gate := upkeep.Load(); gate != nil {
					<-*gate
				}
				return turn(ctx)
			}
		}))
		deploy := func(factor int) {
			definition := fmt.Sprintf(`{"collections":{"orders":{}},"seed":{"orders":[{"_key":"a","sum":1}]},
				"materialized":{"sums":{"query":"FOR o IN orders RETURN {sum: o.sum * %d}"}},"queries":{"all":{"query":"FOR s IN sums RETURN s.sum"}},
				"functions":{"scan":{"code":"export default (e, db) => db.query('FOR s IN sums RETURN s.sum')"},
					"byKey":{"action":true,"code":"export default async (e, db) => [db.get('sums', 'a').sum]"}}}`, factor)
			for token, done := "", false; !done; {
				reply := w.good(200, "POST", base+"/application/apply", fmt.Sprintf(`{"definition":%s,"token":%q}`, definition, token))
				token, done = field(t, reply, "result.token").Str(), field(t, reply, "result.done").Bool()
			}
		}
		deploy(1)
		gate := make(chan struct{})
		finishBuild := sync.OnceFunc(func() { close(gate) })
		defer finishBuild()
		upkeep.Store(&gate)
		if keepsOldRows { // the old query waits for its turn, and cannot end
			w.good(202, "PATCH", base+"/document/orders/a", `{"sum":3}`)
			w.good(202, "PATCH", base+"/document/orders/a", `{"sum":1}`)
			time.Sleep(time.Second)
		}
		deploy(2)
		if coll, _ := w.fabric("_system").Collection("sums"); (coll.Extra["unbuilt"] == "1") == keepsOldRows {
			t.Errorf("stored options: %v", coll.Extra)
		}
		for _, read := range [][3]string{{"POST", "/functions/scan/call", "{}"}, {"POST", "/functions/byKey/call", "{}"}, {"POST", "/restql/execute/all", "{}"},
			{"POST", "/cursor", `{"query":"FOR s IN sums RETURN s"}`}, {"GET", "/document/sums/a", ""}, {"GET", "/collection/sums/count", ""},
			{"GET", "/collection/sums/figures", ""}, {"GET", "/export/sums", ""}, {"GET", "/why/sums/a", ""}} {
			if a := w.call(read[0], base+read[1], read[2], "Selvedge-Deadline", "5s"); a.status != 503 || !strings.Contains(a.body, "still being built") {
				t.Errorf("%s during the build: %d %s", read[1], a.status, a.body)
			}
		}
		w.good(200, "GET", base+"/collection/sums", "")
		w.good(200, "GET", base+"/collection/sums/count", "", "Selvedge-Consistency", "eventual")
		time.AfterFunc(3*time.Second, finishBuild)
		if got := w.good(200, "POST", base+"/functions/scan/call", "{}"); !strings.Contains(got.String(), "[2]") {
			t.Errorf("a call that waits for the build gets %s", got)
		}
	})
}

func TestAFailedFirstBuildRefusesReads(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "POST", base+"/collection", `{"name":"lists"}`)
		w.good(202, "POST", base+"/document/lists", `{"_key":"a","items":1}`)
		w.good(200, "POST", base+"/collection", `{"name":"first","materialized":"FOR l IN lists LIMIT 5 FOR i IN l.items RETURN {i}"}`)
		if got := w.good(200, "GET", base+"/collection/first", ""); field(t, got, "upkeep.complete").Bool() || field(t, got, "upkeep.error").Str() == "" {
			t.Fatalf("the build has not failed: %s", got)
		}
		for _, read := range [][3]string{{"POST", "/cursor", `{"query":"FOR f IN first RETURN f"}`}, {"GET", "/document/first/a", ""}, {"GET", "/collection/first/count", ""}} {
			if a := w.call(read[0], base+read[1], read[2]); a.status != 503 || !strings.Contains(a.body, "upkeep.error") {
				t.Errorf("%s: %d %s", read[1], a.status, a.body)
			}
		}
		w.good(202, "PATCH", base+"/document/lists/a", `{"items":[7]}`)
		time.Sleep(time.Minute)
		if got := w.rowsOf("FOR f IN first RETURN f.i"); got != "[7]" {
			t.Errorf("after the correction: %s", got)
		}
	})
}

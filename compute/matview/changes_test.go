package matview_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/value"
)

// withOrders runs a test in virtual time, at a location with the collection orders.
func withOrders(t *testing.T, test func(p *location)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := newLocation(t)
		defer p.close()
		p.createCollection("orders")
		test(p)
	})
}

func (p *location) state(name string) matview.State {
	p.Helper()
	awaitIdle()
	s, ok := p.views.Load().State(name)
	if !ok {
		p.Fatalf("nothing keeps %s up to date", name)
	}
	return s
}

func (p *location) wantKeys(name string, keys ...string) {
	p.Helper()
	awaitIdle()
	if rows, have := p.rows(name); !slices.Equal(have, keys) {
		p.Fatalf("%s has %v, want %v: %s", name, have, keys, strings.Join(rows, " "))
	}
}

func TestViewFollowsDroppedAndRecreatedSource(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.put("orders", "a", `{"city":"Oslo"}`)
		p.define("copy", `FOR o IN orders RETURN {city: o.city}`)
		p.define("number", `FOR o IN orders COLLECT city = o.city WITH COUNT INTO n RETURN {city, n}`)
		p.wantKeys("copy", "a")
		p.wantKeys("number", "Oslo")
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		p.wantKeys("copy")
		p.wantKeys("number")
		p.createCollection("orders")
		p.put("orders", "b", `{"city":"Rome"}`)
		p.wantKeys("copy", "b")
		p.wantKeys("number", "Rome")
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		series, err := fabric.ParseSeries(parse(p, `{"time":"at","values":["city"]}`))
		p.check(err)
		_, err = p.fabric.CreateCollection(p.Context(), fabric.CollectionSpec{Name: "orders", Type: fabric.DocumentCollection, Series: series}, nil)
		p.check(err)
		p.commit(fabric.NewWrite(fabric.Insert, "orders", "", parse(p, `{"at":1000,"city":7}`)))
		if s := p.state("copy"); s.Incremental || !s.Complete {
			p.Errorf("over a time series: %+v", s)
		}
		if rows, _ := p.rows("copy"); !slices.Equal(rows, []string{`{"city":7}`}) {
			p.Errorf("over a time series: %v", rows)
		}
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		p.createCollection("orders")
		p.put("orders", "c", `{"city":"Lima"}`)
		awaitIdle()
		p.wantKeys("copy", "c")
	})
}

func TestDefinitionChangesApplyAtAllLocations(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.put("orders", "a", `{"n":1}`)
		p.define("copy", `FOR o IN orders RETURN o`)
		p.wantKeys("copy", "a")
		p.define("copy", `FOR o IN orders COLLECT n = o.n RETURN {n}`)
		p.wantKeys("copy", "1")
		remote := p.addLocation()
		defer remote.close()
		remote.wantKeys("copy", "1")
		p.check(matview.DefineIndex(p.Context(), p.fabric, "copy", fabric.IndexSpec{Name: "by_n", Type: "persistent", Fields: []string{"n"}}))
		remote.pull(p)
		awaitIdle()
		for _, at := range []*location{p, remote} {
			if in, _ := at.fabric.Collection("copy"); len(in.Indexes) != 1 || in.Indexes[0].Name != "by_n" {
				t.Errorf("%s has the indexes %+v", at.name, in.Indexes)
			}
		}
		p.check(matview.Drop(p.Context(), p.fabric, "copy"))
		remote.pull(p)
		awaitIdle()
		for _, at := range []*location{p, remote} {
			for _, c := range []string{"copy", matview.Catalogue + "_copy"} {
				if _, still := at.fabric.Collection(c); still {
					t.Errorf("%s still has %s", at.name, c)
				}
			}
		}
	})
}

// A document whose rows cannot be computed or stored is left out and named in the state. Its rows appear once it is corrected.
func TestFailingDocumentIsSkippedUntilCorrected(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.define("items", `FOR o IN orders FOR i IN 1..o.n RETURN {i}`)
		p.define("names", `FOR o IN orders FOR name IN o.names RETURN {name}`)
		p.commit(fabric.NewWrite(fabric.Upsert, "orders", "many", parse(p, `{"n":30000,"names":["x"]}`)),
			fabric.NewWrite(fabric.Upsert, "orders", "two", parse(p, `{"n":2,"names":null}`)))
		p.wantKeys("items", "two:0", "two:1")
		p.wantKeys("names", "many:0")
		for name, document := range map[string]string{"items": "orders/many", "names": "orders/two"} {
			if s := p.state(name); !strings.Contains(s.LeftOut, document) || s.Fault != "" || !s.Complete {
				p.Errorf("%s: %+v", name, s)
			}
		}
		p.put("orders", "many", `{"n":1,"names":[]}`)
		p.put("orders", "two", `{"n":1,"names":["y"]}`)
		p.wantKeys("items", "many:0", "two:0")
		p.wantKeys("names", "two:0")
		if s := p.state("items"); s.LeftOut != "" {
			p.Errorf("corrected: %+v", s)
		}
	})
}

// A document whose contribution to a group is too large to store is left out, also after a restart. The group keeps its other documents.
func TestOversizedDocumentIsLeftOutOfItsGroup(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.define("groups", `FOR o IN orders COLLECT c = o.c AGGREGATE n = COUNT(), lo = MIN(o.text), hi = MAX(o.text) RETURN {n}`)
		p.put("orders", "a", `{"c":"x","text":"a"}`)
		awaitIdle()
		long := value.Object(value.Member{Name: "c", Value: value.String("x")}, value.Member{Name: "text", Value: value.String(strings.Repeat("l", 3<<20))})
		p.commit(fabric.NewWrite(fabric.Upsert, "orders", "long", long))
		awaitIdle()
		p.put("orders", "b", `{"c":"x","text":"b"}`)
		awaitIdle()
		for _, when := range []string{"at first", "after a restart"} {
			if rows, _ := p.rows("groups"); !slices.Equal(rows, []string{`{"n":2}`}) {
				p.Errorf("%s: %v", when, rows)
			}
			if s := p.state("groups"); !strings.Contains(s.LeftOut, "orders/long") || s.Fault != "" {
				p.Errorf("%s: %+v", when, s)
			}
			p.crash(0)
			awaitIdle()
		}
	})
}

// One update can move a document from thousands of groups to thousands of others.
func TestDocumentsMoveBetweenManyGroups(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it repeats the same calls on many inputs, which takes too long")
	withOrders(t, func(p *location) {
		p.define("groups", `FOR o IN orders FOR i IN o.from..o.from + 5999 COLLECT g = i WITH COUNT INTO n RETURN {n}`)
		for _, from := range []int{0, 10_000} {
			p.put("orders", "a", fmt.Sprintf(`{"from":%d}`, from))
			s := p.state("groups")
			if _, keys := p.rows("groups"); len(keys) != 6000 || !slices.Contains(keys, fmt.Sprint(from)) || s.LeftOut != "" {
				p.Errorf("from %d there are %d groups: %+v", from, len(keys), s)
			}
		}
	})
}

// The initial build over many documents completes despite concurrent writes and crashes.
func TestBuildSurvivesWritesAndCrashes(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		const number = 5000
		for from := 0; from < number; from += 1000 {
			var writes []fabric.Write
			for i := range 1000 {
				writes = append(writes, fabric.NewWrite(fabric.Insert, "orders", fmt.Sprintf("o%05d", from+i), parse(p, fmt.Sprintf(`{"n":%d}`, i%3))))
			}
			p.commit(writes...)
		}
		all := map[string]string{"groups": `FOR o IN orders COLLECT n = o.n AGGREGATE c = COUNT(), m = MAX(o._key) RETURN {n, c, m}`, "some": `FOR o IN orders FILTER o.n == 1 RETURN o`}
		for name, text := range all {
			p.define(name, text)
		}
		for i := range 20 {
			p.put("orders", fmt.Sprintf("o%05d", i*240), `{"n":5}`)
			if i%7 == 3 {
				p.crash(0)
			}
		}
		awaitIdle()
		p.wantUpToDate(all, "a build with crashes")
	})
}

// A materialized query that was stopped for longer than the log retention is rebuilt, and keeps no rows of removed documents.
func TestViewIsRebuiltAfterLogTruncation(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		all := map[string]string{"copy": `FOR o IN orders RETURN {n: o.n}`, "spread": `FOR o IN orders FOR i IN 1..o.n RETURN {i}`,
			"sums": `FOR o IN orders COLLECT even = o.n % 2 == 0 AGGREGATE s = SUM(o.n) RETURN {even, s}`}
		for i := range 6 {
			p.put("orders", fmt.Sprint("o", i), fmt.Sprintf(`{"n":%d}`, i))
		}
		for name, text := range all {
			p.define(name, text)
		}
		awaitIdle()
		p.views.Load().Close() // stops updating the materialized queries
		p.commit(fabric.NewWrite(fabric.Remove, "orders", "o3", value.Null()), fabric.NewWrite(fabric.Remove, "orders", "o4", value.Null()))
		p.fabric.SetStable(p.fabric.Seen())
		time.Sleep(30 * 24 * time.Hour)
		p.put("orders", "o5", `{"n":8}`)
		time.Sleep(24 * time.Hour)
		p.crash(0)
		awaitIdle()
		p.wantUpToDate(all, "a long absence")
	})
}

// After the source is dropped, a read waits until all rows are removed, even if that takes several batches.
func TestReadsWaitAfterADrop(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		for batch := range 5 {
			var writes []fabric.Write
			for i := range 500 {
				writes = append(writes, fabric.NewWrite(fabric.Insert, "orders", fmt.Sprint(batch, "-", i), value.Object()))
			}
			p.commit(writes...)
		}
		p.define("copy", `FOR o IN orders RETURN o`)
		awaitIdle()
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		p.check(p.views.Load().Await(p.Context(), []string{"copy"}))
		if rows, _ := p.rows("copy"); len(rows) > 0 {
			p.Errorf("%d rows are left", len(rows))
		}
	})
}

// TestRedefinedIndexIsRebuiltOnce redefines an index in one step, as happens when a location receives its drop and its re-creation together.
func TestRedefinedIndexIsRebuiltOnce(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.define("copy", `FOR o IN orders RETURN o`)
		define := func(name, field string) fabric.Index {
			p.check(matview.DefineIndex(p.Context(), p.fabric, "copy", fabric.IndexSpec{Name: name, Type: "fulltext", Fields: []string{field}})) // this type has defaults
			awaitIdle()
			coll, _ := p.fabric.Collection("copy")
			x, _ := coll.IndexNamed("words")
			return x
		}
		define("words", "a")
		rebuilt := define("words", "b")
		if !slices.Equal(rebuilt.Fields, []string{"b"}) {
			t.Errorf("the index is stale: %+v", rebuilt)
		}
		if define("other", "c").Number != rebuilt.Number {
			t.Error("an unchanged index was rebuilt")
		}
	})
}

func TestUnlistedFailuresStayReported(t *testing.T) {
	t.Parallel()
	withOrders(t, func(p *location) {
		p.define("names", `FOR o IN orders FOR name IN o.names RETURN {name}`)
		const listed = 100
		for i := range listed + 1 {
			p.put("orders", fmt.Sprint(i), `{"names":null}`)
			awaitIdle()
		}
		for i := range listed {
			p.put("orders", fmt.Sprint(i), `{"names":[]}`)
		}
		awaitIdle()
		if s := p.state("names"); !strings.Contains(s.LeftOut, "orders/100") {
			p.Errorf("one document still fails: %+v", s)
		}
	})
}

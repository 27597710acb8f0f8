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
	"github.com/selvedge-db/selvedge/value"
)

// in runs a test on a place with the collection orders, in virtual time.
func in(t *testing.T, test func(p *place)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := first(t)
		defer p.close()
		p.collection("orders")
		test(p)
	})
}

func (p *place) state(name string) matview.State {
	p.Helper()
	settled()
	s, ok := p.views.Load().State(name)
	if !ok {
		p.Fatalf("nothing keeps %s up to date", name)
	}
	return s
}

func (p *place) want(name string, keys ...string) {
	p.Helper()
	settled()
	if rows, have := p.rows(name); !slices.Equal(have, keys) {
		p.Fatalf("%s has %v, want %v: %s", name, have, keys, strings.Join(rows, " "))
	}
}

func TestSourcesComeAndGo(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
		p.put("orders", "a", `{"city":"Oslo"}`)
		p.define("copy", `FOR o IN orders RETURN {city: o.city}`)
		p.define("number", `FOR o IN orders COLLECT city = o.city WITH COUNT INTO n RETURN {city, n}`)
		p.want("copy", "a")
		p.want("number", "Oslo")
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		p.want("copy")
		p.want("number")
		p.collection("orders")
		p.put("orders", "b", `{"city":"Rome"}`)
		p.want("copy", "b")
		p.want("number", "Rome")
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		series, err := fabric.ParseSeries(parse(p, `{"time":"at","values":["city"]}`))
		p.check(err)
		_, err = p.fabric.CreateCollection(p.Context(), fabric.CollectionSpec{Name: "orders", Type: fabric.DocumentCollection, Series: series}, nil)
		p.check(err)
		p.commit(fabric.NewWrite(fabric.Insert, "orders", "", parse(p, `{"at":1000,"city":7}`)))
		if s := p.state("copy"); s.Incremental || !s.Complete {
			p.Errorf("over points: %+v", s)
		}
		if rows, _ := p.rows("copy"); !slices.Equal(rows, []string{`{"city":7}`}) {
			p.Errorf("over points: %v", rows)
		}
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		p.collection("orders")
		p.put("orders", "c", `{"city":"Lima"}`)
		settled()
		p.want("copy", "c")
	})
}

func TestDefinitionsChange(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
		p.put("orders", "a", `{"n":1}`)
		p.define("copy", `FOR o IN orders RETURN o`)
		p.want("copy", "a")
		p.define("copy", `FOR o IN orders COLLECT n = o.n RETURN {n}`)
		p.want("copy", "1")
		there := p.second()
		defer there.close()
		there.want("copy", "1")
		p.check(matview.DefineIndex(p.Context(), p.fabric, "copy", fabric.IndexSpec{Name: "by_n", Type: "persistent", Fields: []string{"n"}}))
		there.pull(p)
		settled()
		for _, at := range []*place{p, there} {
			if in, _ := at.fabric.Collection("copy"); len(in.Indexes) != 1 || in.Indexes[0].Name != "by_n" {
				t.Errorf("%s has the indexes %+v", at.name, in.Indexes)
			}
		}
		p.check(matview.Drop(p.Context(), p.fabric, "copy"))
		there.pull(p)
		settled()
		for _, at := range []*place{p, there} {
			for _, c := range []string{"copy", matview.Catalogue + "_copy"} {
				if _, still := at.fabric.Collection(c); still {
					t.Errorf("%s still has %s", at.name, c)
				}
			}
		}
	})
}

// What cannot be a row is left out and named, and comes back when it can.
func TestImpossibleRowsAreLeftOut(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
		p.define("items", `FOR o IN orders FOR i IN 1..o.n RETURN {i}`)
		p.define("names", `FOR o IN orders FOR name IN o.names RETURN {name}`)
		p.commit(fabric.NewWrite(fabric.Upsert, "orders", "many", parse(p, `{"n":30000,"names":["x"]}`)),
			fabric.NewWrite(fabric.Upsert, "orders", "two", parse(p, `{"n":2,"names":null}`)))
		p.want("items", "two:0", "two:1")
		p.want("names", "many:0")
		for name, document := range map[string]string{"items": "orders/many", "names": "orders/two"} {
			if s := p.state(name); !strings.Contains(s.LeftOut, document) || s.Fault != "" || !s.Complete {
				p.Errorf("%s: %+v", name, s)
			}
		}
		p.put("orders", "many", `{"n":1,"names":[]}`)
		p.put("orders", "two", `{"n":1,"names":["y"]}`)
		p.want("items", "many:0", "two:0")
		p.want("names", "two:0")
		if s := p.state("items"); s.LeftOut != "" {
			p.Errorf("corrected: %+v", s)
		}
	})
}

// A document whose contribution cannot be remembered is left out, also after a restart, and its group keeps the others.
func TestGroupsKeepWhatTheyHave(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
		p.define("groups", `FOR o IN orders COLLECT c = o.c AGGREGATE n = COUNT(), lo = MIN(o.text), hi = MAX(o.text) RETURN {n}`)
		p.put("orders", "a", `{"c":"x","text":"a"}`)
		settled()
		long := value.Object(value.Member{Name: "c", Value: value.String("x")}, value.Member{Name: "text", Value: value.String(strings.Repeat("l", 3<<20))})
		p.commit(fabric.NewWrite(fabric.Upsert, "orders", "long", long))
		settled()
		p.put("orders", "b", `{"c":"x","text":"b"}`)
		settled()
		for _, when := range []string{"at first", "after a restart"} {
			if rows, _ := p.rows("groups"); !slices.Equal(rows, []string{`{"n":2}`}) {
				p.Errorf("%s: %v", when, rows)
			}
			if s := p.state("groups"); !strings.Contains(s.LeftOut, "orders/long") || s.Fault != "" {
				p.Errorf("%s: %+v", when, s)
			}
			p.crash(0)
			settled()
		}
	})
}

// A document can leave thousands of groups for thousands of others.
func TestDocumentsMoveBetweenManyGroups(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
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

// A build over many documents goes on while some of them change, and through crashes.
func TestBuildsGoOn(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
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
		settled()
		p.same(all, "a build with crashes")
	})
}

// A location that was away for longer than its history builds the rows anew, and keeps none of documents that are gone.
func TestRowsOutliveHistory(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
		all := map[string]string{"copy": `FOR o IN orders RETURN {n: o.n}`, "spread": `FOR o IN orders FOR i IN 1..o.n RETURN {i}`,
			"sums": `FOR o IN orders COLLECT even = o.n % 2 == 0 AGGREGATE s = SUM(o.n) RETURN {even, s}`}
		for i := range 6 {
			p.put("orders", fmt.Sprint("o", i), fmt.Sprintf(`{"n":%d}`, i))
		}
		for name, text := range all {
			p.define(name, text)
		}
		settled()
		p.views.Load().Close() // from here on nothing follows
		p.commit(fabric.NewWrite(fabric.Remove, "orders", "o3", value.Null()), fabric.NewWrite(fabric.Remove, "orders", "o4", value.Null()))
		p.fabric.SetStable(p.fabric.Seen())
		time.Sleep(30 * 24 * time.Hour)
		p.put("orders", "o5", `{"n":8}`)
		time.Sleep(24 * time.Hour)
		p.crash(0)
		settled()
		p.same(all, "a long absence")
	})
}

// TestReadsWaitAfterADrop has more rows than one step removes.
func TestReadsWaitAfterADrop(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
		for batch := range 5 {
			var writes []fabric.Write
			for i := range 500 {
				writes = append(writes, fabric.NewWrite(fabric.Insert, "orders", fmt.Sprint(batch, "-", i), value.Object()))
			}
			p.commit(writes...)
		}
		p.define("copy", `FOR o IN orders RETURN o`)
		settled()
		p.check(p.fabric.SchemaUpdate(p.Context(), fabric.DropCollection("orders")))
		p.check(p.views.Load().Await(p.Context(), []string{"copy"}))
		if rows, _ := p.rows("copy"); len(rows) > 0 {
			p.Errorf("%d rows are left", len(rows))
		}
	})
}

// TestRedefinedIndexIsRebuiltOnce changes an index in one step, as a location sees it that receives its drop and its creation together.
func TestRedefinedIndexIsRebuiltOnce(t *testing.T) {
	t.Parallel()
	in(t, func(p *place) {
		p.define("copy", `FOR o IN orders RETURN o`)
		define := func(name, field string) fabric.Index {
			p.check(matview.DefineIndex(p.Context(), p.fabric, "copy", fabric.IndexSpec{Name: name, Type: "fulltext", Fields: []string{field}})) // this type has defaults
			settled()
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

package query_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/errcode"
	scopequery "github.com/selvedge-db/selvedge/internal/scope/query"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

const (
	byKind  = `FOR o IN orders COLLECT k = o.kind AGGREGATE s = SUM(o.n), a = AVG(o.n), n = COUNT() RETURN [k, s, a, n]`
	allKeys = `FOR o IN orders SORT o._key RETURN o._key`
)

// A query that writes placed and global rows is refused before it runs. The last argument of newFakeRegions is
// the data residency policy; see TestMembersEnforceThePolicy.
func TestCrossRegionWritesAreRefused(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Refuse).joinAll() // the location that coordinates the query stores every region
	p.wantRefused(`FOR c IN customers REMOVE c IN customers INSERT {bio: c.bio} INTO products`, query.Options{}, errcode.WrongScope, "global collection products")
}

// Local collections and the list of collections are read at the location that received the query, not in remote regions.
func TestLocalCollectionsAreReadAtCoordinator(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.must(p.compareWithNaive(`FOR o IN orders RETURN DOCUMENT(CONCAT(o.n ? "cache/" : "none/", o.product))._key`, false, false))
	if p.run(`FOR o IN orders RETURN COLLECTIONS()`, query.Options{}); strings.Contains(p.received["eu"], "COLLECTIONS") {
		t.Errorf("sent %s", p.received["eu"])
	}
	p.joinAll().must(p.compareWithNaive(`FOR o IN orders FILTER o.customer == @key FOR c IN cache RETURN c._key`, false, false))
}

// Concurrent creations of a collection can declare different partitioning fields. A filter on one of those fields must then not rule out any region.
func TestConcurrentPlacementsPruneByKeyOnly(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	notes := rows.Collection{Name: "notes", Placement: &region.Placement{By: "owner", Concurrent: []*region.Placement{{By: "site"}}}}
	p.union.Create(notes)
	for _, d := range p.data {
		d.Create(notes)
	}
	p.put("us", "notes", `{"_key":"us:1","owner":"eu","site":"us"}`)
	p.must(p.compareWithNaive(`FOR n IN notes FILTER n.owner == "eu" RETURN n._key`, false, false))
}

func TestIgnoredInsertMatchesRegionPrefixedKey(t *testing.T) {
	t.Parallel()
	run := newFakeRegions(t, region.Forward).run(`INSERT {_key: "ana", region: "eu"} INTO customers OPTIONS {overwriteMode: "ignore"}`, query.Options{})
	if stats := run.Stats(); stats.WritesIgnored != 1 {
		t.Errorf("got %+v", stats)
	}
}

// A writing query runs whole in the one region that it changes, which the route names as Home.
func TestWritesFindTheirRegion(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Refuse)
	p.regions[1].Member = true
	for _, text := range []string{
		`INSERT {region: "eu", friend: "us:bob"} INTO customers`,
		`INSERT {page: 1} INTO visits`,
		`FOR d IN @docs INSERT MERGE(d, {at: DATE_NOW()}) INTO orders`,
		`UPDATE @key WITH {n: 1} IN customers`,
		`LET c = DOCUMENT(customers, @key) UPDATE c WITH {n: c.n + 1} IN customers`,
		`UPSERT {customer: @key} INSERT {customer: @key} UPDATE {} IN orders`,
		`FOR o IN orders FILTER o.customer == @key REMOVE o IN orders`,
		`FOR c IN customers FILTER c.region == "eu" FOR p IN products INSERT {customer: c._key, product: p._key} INTO orders`,
	} {
		c, r := p.request(text, query.Options{Partial: true})
		if route, err := c.Route(t.Context(), &r, false); err != nil || route.Home != "eu" {
			t.Errorf("%s: %+v, %v", text, route, err)
		}
	}
}

func TestBytesGrowWithGroupsNotRows(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.pageRows = scopequery.PageRows
	bytesOf := func(text string) int {
		p.run(text, query.Options{})
		_, sent, _ := strings.Cut(p.replied["eu"], "\n")
		return len(sent)
	}
	grow := func(from, to int) {
		for i := from; i < to; i++ {
			p.put("eu", "orders", fmt.Sprintf(`{"_key":"eu:ana:x%d","customer":"eu:ana","kind":%d,"n":%d.1}`, i, i%3, i))
		}
	}
	grow(0, 20)
	before := map[string]int{}
	for _, text := range []string{byKind, `FOR o IN orders SORT o.n DESC LIMIT 3 RETURN o`, `RETURN LENGTH(orders)`, `FOR o IN orders RETURN DISTINCT o.kind`} {
		before[text] = bytesOf(text)
	}
	const manyGroups = `FOR o IN orders COLLECT n = o.n RETURN n`
	few := bytesOf(manyGroups)
	grow(20, 400)
	for text, was := range before {
		if now := bytesOf(text); now > was*3/2 {
			t.Errorf("%s: %d bytes became %d with 20 times the rows", text, was, now)
		}
	}
	if many := bytesOf(manyGroups); many < 10*few {
		t.Errorf("%d bytes became only %d with 20 times the groups", few, many)
	}
}

// A region's data residency policy lets rows (Forward), only aggregates, or nothing (Refuse) leave its member locations. The
// members must enforce it themselves, because the query's coordinator may have an outdated, more permissive policy.
func TestMembersEnforceThePolicy(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	p.enforced = region.Aggregates
	for _, text := range []string{byKind, `RETURN LENGTH(customers)`,
		`FOR r IN readings LET t = TIME_BUCKET(r.at, "1s") COLLECT b = t AGGREGATE a = AVG(r.v) RETURN [b, a]`} {
		p.must(p.compareWithNaive(text, true, false))
	}
	for text, words := range map[string]string{
		allKeys: "its policy for other locations is aggregates",
		`FOR o IN orders COLLECT k = o.kind INTO g RETURN g`:                               "its policy for other locations is aggregates",
		`FOR o IN orders COLLECT AGGREGATE m = MAX(o._key) RETURN m`:                       "MAX()",
		`FOR c IN customers COLLECT k = c.kind RETURN k`:                                   "public fields alone",
		`FOR o IN orders LET x = {kind: o._key} COLLECT k = x.kind RETURN k`:               "public fields alone",
		`FOR o IN orders COLLECT k = [o.kind, o] RETURN k`:                                 "public fields alone",
		`FOR o IN orders COLLECT k = DOCUMENT(customers, o.kind) RETURN k`:                 "public fields alone",
		`FOR o IN orders FOR guess IN 1..9 FILTER o.n == guess COLLECT k = guess RETURN k`: "public fields alone",
	} {
		p.wantRefused(text, query.Options{}, errcode.OutsideRegion, words)
	}
	for _, function := range []string{"ASSERT", "WARN"} {
		run, err := p.start(t.Context(), `FOR c IN customers FILTER `+function+`(false, c.bio) COLLECT WITH COUNT INTO n RETURN n`, query.Options{}, false)
		if err == nil && len(run.Warnings()) == 0 || strings.Contains(fmt.Sprint(p.replied), "likes") {
			t.Errorf("%s: %v, replies %v", function, err, p.replied)
		}
	}
	p.enforced = region.Refuse
	p.wantRefused(byKind, query.Options{}, errcode.OutsideRegion, "its policy for other locations is refuse")
}

// A coordinator outside a region does not send it a query that the region's policy would refuse.
func TestCoordinatorChecksPolicyBeforeSending(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Aggregates)
	if p.wantRefused(allKeys, query.Options{}, errcode.OutsideRegion, "region ap lets only COUNT"); len(p.received) > 0 {
		t.Errorf("sent %v", p.received)
	}
	p.selectedRegion = "us"
	pairs := p.run(`FOR a IN customers FOR b IN customers COLLECT WITH COUNT INTO n RETURN n`, query.Options{})
	if got := fmt.Sprint(p.result(pairs)); got != "[4]" || len(p.received) != 1 {
		t.Errorf("got %s, sent %v", got, p.received)
	}
	p.wantRefused(`FOR o IN orders REMOVE o IN orders`, query.Options{}, errcode.OutsideRegion, "region us")
}

func TestPartialResults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newFakeRegions(t, region.Forward)
		p.downRegion = "us"
		p.wantRefused(allKeys, query.Options{}, errcode.RegionUnreachable, "region us")
		p.wantRefused(allKeys, query.Options{Partial: true, FailOnWarning: true}, errcode.RegionUnreachable, "region us")

		p.hangingRegion, p.regions[0].Outside = "s1of2", region.Aggregates // ap refuses one part, so it is left out of both
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		run, err := p.start(ctx, `RETURN [LENGTH(customers), customers[*].region]`, query.Options{Partial: true, MaxWarnings: -1}, false)
		p.must(err)
		if got := fmt.Sprint(p.result(run)); got != `[[2,["eu","eu"]]]` || len(run.Warnings()) != 3 {
			t.Errorf("got %s with %v", got, run.Warnings())
		}

		p.downRegion, p.hangingRegion, p.pageRows = "", "", 1
		run = p.run(allKeys, query.Options{Partial: true, Stream: true})
		p.downRegion = "us"
		if _, _, err := run.Values(t.Context(), 100); err == nil {
			t.Error("a region was left out after some of its rows")
		}
	})
}

func TestOneRoundTripAndNoCursorLeft(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newFakeRegions(t, region.Forward)
		p.latency, p.pageRows = time.Second, 2
		began := time.Now()
		run := p.run(`LET n = LENGTH(customers) FOR o IN orders RETURN n`, query.Options{Stream: true})
		first, _, err := run.Values(t.Context(), 1)
		if took := time.Since(began); err != nil || len(first) != 1 || took != p.latency || len(p.cursors) == 0 {
			t.Errorf("%v, %v after %v with %d cursors", first, err, took, len(p.cursors))
		}
		if listed := fmt.Sprint(p.engine.Running("")); strings.Contains(listed, "LET n") {
			t.Errorf("the coordinator lists the text: %s", listed)
		}
		p.must(run.Close())
		if synctest.Wait(); len(p.cursors) > 0 {
			t.Errorf("%d cursors are left", len(p.cursors))
		}
	})
}

// The final part of a query merges the regions' replies. If it is restarted, it must fetch them again and return the same result.
func TestFinalPartCanStartAgain(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	c, r := p.request(`FOR o IN orders SORT o._key LIMIT 1, 2 RETURN o._key`, query.Options{FullCount: true})
	route, err := c.Route(t.Context(), &r, false)
	p.must(err)
	_, err = c.Open(t.Context(), route.Plan, &r)
	p.must(err)
	for range 2 {
		run, err := p.engine.Start(t.Context(), r)
		p.must(err)
		if got := fmt.Sprint(*run.Stats().FullCount, p.result(run)); got != `9 ["ap:li:1" "ap:li:2"]` {
			t.Errorf("got %s", got)
		}
	}
}

// BenchmarkAggregateOverRegions measures what a query over five regions costs besides the network and the rows.
func BenchmarkAggregateOverRegions(b *testing.B) {
	p := newFakeRegions(b, region.Aggregates)
	p.pageRows = scopequery.PageRows
	for b.Loop() {
		run, err := p.start(b.Context(), byKind, query.Options{}, false)
		p.must(err)
		p.result(run)
	}
}

func TestSelectedRegionRunsAnySearch(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	route := func(text string, preferSplit bool) (*scopequery.Route, error) {
		c, r := p.request(text, query.Options{})
		c.SelectedRegion = "eu"
		return c.Route(t.Context(), &r, preferSplit)
	}
	for _, text := range []string{`FOR i IN 1..2 RETURN NEAR(customers, 0, 0, i)`, `FOR c IN WITHIN(customers, 0, 0, 9, "_d") RETURN c`} {
		for _, preferSplit := range []bool{false, true} {
			if got, err := route(text, preferSplit); err != nil || got.Home != "eu" {
				t.Errorf("%s: %+v, %v", text, got, err)
			}
		}
	}
	if _, err := route(`FOR c IN cache RETURN NEAR(customers, 0, 0, c.n)`, false); err == nil || strings.Contains(err.Error(), region.Header) {
		t.Errorf("with a local collection outside the region: %v", err)
	}
}

// The local collection keeps the LET at the coordinator. If the later loop ran before it, each joined row would draw its own value.
func TestLoopDoesNotOvertakeARandomValue(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward).joinAll()
	orders := len(p.result(p.run(allKeys, query.Options{})))
	for _, random := range []string{`UUID()`, `CALL("uuid")`} {
		text := `FOR o IN orders LET t = [` + random + `, DOCUMENT(cache, o._key)] FOR g IN products RETURN DISTINCT t[0]`
		run, err := p.start(t.Context(), text, query.Options{}, true)
		p.must(err)
		if got := len(p.result(run)); got != orders || orders == 0 {
			t.Errorf("%s: %d values for %d orders", random, got, orders)
		}
	}
	const join = ` FOR c IN customers FILTER c._key == o.customer RETURN [t, c._key]`
	if p.run(`FOR o IN orders LET t = [UUID(), DOCUMENT(cache, o._key)]`+join, query.Options{}); p.unsplit != 1 {
		t.Error("the join has overtaken the random value")
	}
	p.run(`FOR o IN orders LET id = UUID() LET t = [id, DOCUMENT(cache, o._key)]`+join, query.Options{})
	p.must(p.compareWithNaive(`FOR o IN orders LET t = NOOPT(DOCUMENT(cache, o._key))`+join, false, false))
}

func TestSlowRegionIsATimeout(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newFakeRegions(t, region.Forward)
		p.slowRegion = "us"
		for _, text := range []string{allKeys, `FOR a IN customers FOR b IN customers RETURN [a, b]`} { // split, and over the union
			for timeout, want := range map[time.Duration]errcode.Code{breakAfter / 2: errcode.DeadlineExceeded, 2 * breakAfter: errcode.RegionUnreachable} {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				_, err := p.start(ctx, text, query.Options{}, false)
				cancel()
				if e := errcode.From(err); e.Code != want || e.Region != "us" || e.InDoubt {
					t.Errorf("%s within %s: got %v, want %s", text, timeout, err, want)
				}
			}
		}
	})
}

// The order of equal rows must not depend on where a region ends its pages.
func TestPagesOverRegionsFitTogether(t *testing.T) {
	t.Parallel()
	p := newFakeRegions(t, region.Forward)
	for _, body := range []string{
		"FOR o IN orders SORT o.kind LIMIT %d, %d RETURN o._key",
		"FOR o IN orders COLLECT key = o._key WITH COUNT INTO n SORT n LIMIT %d, %d RETURN key",
		"FOR o IN orders COLLECT key = o._key INTO g SORT LENGTH(g) LIMIT %d, %d RETURN key",
	} {
		want := p.result(p.run(fmt.Sprintf(body, 0, 100), query.Options{}))
		var got []value.Value
		for skip := range want {
			p.pageRows = 1 + skip%3
			got = append(got, p.result(p.run(fmt.Sprintf(body, skip, 1), query.Options{}))...)
		}
		if !slices.EqualFunc(got, want, value.Equal) {
			t.Errorf("%s: the pages have %v, want %v", body, got, want)
		}
	}
}

package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// regionsApply creates, moves and drops a region (geo-partition) by applying definitions at an outsider, a location that does not store the region.
func regionsApply(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "declared")
	outsider := client.Application{Client: f.client("nyc")}
	definition := func(location string) client.ApplyRequest {
		return client.ApplyRequest{Definition: fmt.Appendf(nil, `{"regions":{"eu":{"locations":[%q]}},"collections":{"people":{"placement":{"by":"region"}}}}`, location)}
	}
	apply := func(r client.ApplyRequest) error {
		_, err := outsider.Apply(p.Ctx(), r)
		return err
	}
	if diff, err := outsider.Diff(p.Ctx(), definition("fra")); err != nil || len(diff.Problems)+len(f.listed("nyc")) > 0 {
		t.Fatalf("the dry run failed or created a region: %+v, %v", diff, err)
	}
	f.must(apply(definition("fra")))
	f.awaitReplication()
	f.expectStatus(201, "fra", "POST", "/document/people?waitForSync=true", `{"_key":"ana","region":"eu"}`)

	f.must(apply(definition("lon")))
	f.awaitReplication()
	f.expectStatus(200, "lon", "GET", "/document/people/eu:ana", "")
	f.expectStatus(421, "fra", "GET", "/document/people/eu:ana", "")

	f.must(apply(client.ApplyRequest{Definition: []byte("{}"), AllowDestructive: true}))
	f.expectStatus(404, "nyc", "GET", "/regions/eu", "")
}

// checkRowsAgainstNewSchema plans a schema that the seed data of regionsMigrations breaks. Only a member learns of the rows of eu.
func checkRowsAgainstNewSchema(t *testing.T, f regionFabric) {
	const definition = `{"regions":{"eu":{"locations":["fra"]},"us":{"locations":["nyc"],"outside":"forward"}},"collections":{"totals":{},
		"people":{"placement":{"by":"region"},"schema":{"required":["x"]}},"pages":{"placement":{"shardBy":"_key","shards":2},"schema":{"required":["x"]}}}}`
	for location, wants := range map[string][]string{"fra": {"5 of 5", "3 of 3", "eu:ana"}, "nyc": {"5 of 5", "1 of 1", "us:bob", "some rows were not checked"}} {
		testplanet.Await(t, "the warnings at "+location, func() bool { // a scan gives up on a stalled machine
			diff, err := client.Application{Client: f.client(location)}.Diff(testplanet.Ctx(t), client.ApplyRequest{Definition: []byte(definition)})
			text := fmt.Sprint(diff, err)
			if t.Log(text); location == "nyc" && strings.Contains(text, "eu:ana") {
				t.Error("a key has left its region")
			}
			return !slices.ContainsFunc(wants, func(want string) bool { return !strings.Contains(text, want) })
		})
	}
}

// regionsMigrations applies seeds and migrations at nyc, which eu refuses.
func regionsMigrations(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "migrated")}
	var done []string
	apply := func(location, language, code string) error {
		list := done
		if code != "" {
			list = append(list, fmt.Sprintf(`{"name":"m%d","language":%q,"code":%q}`, len(done), language, code))
		}
		_, err := client.Application{Client: s.client(location)}.Apply(p.Ctx(), client.ApplyRequest{Definition: []byte(`{
			"regions":{"eu":{"locations":["fra"]},"us":{"locations":["nyc"],"outside":"forward"}},
			"collections":{"people":{"placement":{"by":"region"}},"pages":{"placement":{"shardBy":"_key","shards":2}},"totals":{}},
			"seed":{"people":[{"_key":"ana","region":"eu","n":1},{"_key":"eva","region":"eu","n":1},{"_key":"bob","region":"us","n":1}],
				"pages":[{"_key":"a","n":1},{"_key":"b","n":1},{"_key":"c","n":1},{"_key":"d","n":1},{"_key":"e","n":1}]},
			"migrations":[` + strings.Join(list, ",") + `]}`)})
		if s.awaitReplication(); err == nil {
			done = list
		}
		return err
	}
	const paged = `FOR d IN C FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d WITH {n: d.n + 1} IN C RETURN d._key`
	s.must(apply("nyc", "", ""))
	checkRowsAgainstNewSchema(t, s.regionFabric)
	s.expect("fra DELETE /document/pages/e", 202, "")
	s.must(apply("nyc", "c8ql", strings.ReplaceAll(paged, " C ", " people ")))
	s.must(apply("nyc", "c8ql", strings.ReplaceAll(paged, " C ", " pages ")))
	s.must(apply("nyc", "js", `export default (_, db) => { try { db.update('people', 'eu:ana', {n: db.get('people', 'eu:ana').n + 1}) } catch {} }`))
	s.must(apply("nyc", "c8ql", `INSERT {_key: 'pages', n: SUM(FOR d IN pages RETURN d.n)} INTO totals`))
	s.expect("fra GET /document/totals/pages", 200, `"n":8`)
	s.must(apply("nyc", "c8ql", `UPDATE 'a' WITH {total: SUM(FOR d IN pages RETURN d.n)} IN pages`))
	s.expect("fra GET /document/pages/a", 200, `"total":8`)
	s.must(apply("nyc", "c8ql", `LET found = (FOR d IN pages RETURN d) FOR e IN found UPDATE e WITH {n: e.n + 1} IN pages`))
	s.ask("fra", `FOR d IN pages RETURN d.n`, `[3,3,3,3]`)

	const script = `export default (after, db) => {
		const [d] = db.query('FOR d IN people FILTER d._key > @after SORT d._key LIMIT 1 RETURN d', {after: after ?? ''})
		if (d?._key == 'eu:eva' && !d.ready) throw new Error('not ready: ' + d._key)
		if (d) return db.update('people', d._key, {n: d.n * 10})._key }`
	if err := apply("nyc", "js", script); err == nil || strings.Contains(err.Error(), "eva") {
		t.Errorf("the failure at an outsider: %v", err)
	}
	s.wantError(apply("fra", "js", script), "not ready: eu:eva")
	s.expect(`fra POST /regions/eu/moves {"subject":"eu:ana","to":"us"}`, 409, "migration")
	s.expect(`fra PATCH /document/people/eu:eva {"ready":true}`, 202, "")
	s.must(apply("nyc", "js", script))
	s.ask("fra", `FOR d IN people SORT d._key RETURN d.n`, `[30,20,20]`)
	s.wantError(apply("nyc", "c8ql", `FOR d IN people INSERT d INTO totals`), "nothing was changed")

	// A join by keys stays in each region. Other joins and sums need all regions, which only us lets others read.
	s.must(apply("nyc", "c8ql", `FOR d IN people FOR same IN people FILTER same._key == d._key UPDATE d WITH {copy: same.n} IN people`))
	s.must(apply("nyc", "c8ql", `FOR d IN people COLLECT key = d._key AGGREGATE n = SUM(d.n) UPDATE key WITH {grouped: n} IN people`))
	s.must(apply("nyc", "js", `export default (_, db) => { for (const d of db.query('FOR d IN people RETURN d', {})) {
		const [n] = db.query('FOR d IN people FILTER d._key == @key RETURN d.n', {key: d._key})
		const [peers] = db.query('RETURN COUNT(FOR d IN people FILTER d.region == @region RETURN 1)', {region: d.region})
		db.update('people', d._key, {found: n + peers}) } }`))
	s.ask("fra", `FOR d IN people SORT d._key RETURN d.copy + d.grouped + d.found`, `[92,62,61]`)
	s.must(apply("nyc", "c8ql", `UPDATE 'eu:ana' WITH {total: SUM(FOR d IN people RETURN d.n)} IN people`))
	s.expect("fra GET /document/people/eu:ana", 200, `"total":70`)
	s.wantError(apply("fra", "c8ql", `FOR d IN people UPDATE d WITH {total: SUM(FOR e IN people RETURN e.n)} IN people`), "region")
	s.ask("fra", `FOR d IN people SORT d._key RETURN d.total`, `[70,null,null]`)
}

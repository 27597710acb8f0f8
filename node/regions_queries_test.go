package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// queryShop is a fabric with a product catalogue at all locations, and orders that are partitioned into regions. Region eu, at
// the locations fra and lon, stores two orders. Region us, at nyc, stores one.
type queryShop struct{ regionFabric }

// newQueryShop creates and fills the fabric. outside is the regions' policy for requests at locations that do not store them.
func newQueryShop(t *testing.T, p *testplanet.Planet, name, outside string) queryShop {
	f := queryShop{createRegionFabric(p, name, euAndUS(outside, "orders.product")...)}
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"products"}`)
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"orders","placement":{"by":"customer"}}`)
	f.expectRows("fra", `INSERT {_key: 'tea', price: 3, last: 'orders/eu:ana:1'} INTO products`, `[]`)
	f.awaitReplication()
	f.expectRows("fra", `FOR n IN 1..2 FOR p IN products INSERT {customer: 'eu:ana', product: p._key, n} INTO orders`, `[]`)
	f.expectRows("nyc", `INSERT {_key: '1', customer: 'us:bob', product: 'tea', n: 4} INTO orders RETURN NEW._key`, `["us:bob:1"]`)
	f.awaitReplication()
	return f
}

func (f queryShop) expectRows(location, text, want string, header ...string) {
	f.t.Helper()
	if got := f.expectStatus(201, location, "POST", "/cursor", `{"query":"`+text+`"}`, header...).field("result").String(); got != want {
		f.t.Errorf("%s at %s: %s, want %s", text, location, got, want)
	}
}

// expectError runs a query at fra, and checks the status and that the reply contains words.
func (f queryShop) expectError(status int, text, words string, header ...string) {
	f.t.Helper()
	if reply := f.expectStatus(status, "fra", "POST", "/cursor", `{"query":"`+text+`"}`, header...); !strings.Contains(reply.body, words) {
		f.t.Errorf("%s: %s, want %q", text, reply.body, words)
	}
}

const revenueQuery = `FOR o IN orders FOR p IN products FILTER p._key == o.product COLLECT k = o.product AGGREGATE s = SUM(o.n * p.price) RETURN s`

// regionsQueries checks queries across regions. region.Header runs a query in one region, where a write to the catalogue fails
// with "wrong-scope". The consistency level "stable" delays the reply until what it shows is on disk at every location that
// stores it.
func regionsQueries(t *testing.T, p *testplanet.Planet) {
	f := newQueryShop(t, p, "queries", "forward")
	f.expectRows("lon", revenueQuery, `[21]`, "Selvedge-Consistency", "stable")
	f.expectRows("fra", revenueQuery, `[12]`, region.Header, "us")
	f.expectRows("fra", `RETURN DOCUMENT('orders/us:bob:1').n`, `[4]`)
	f.expectRows("nyc", `FOR o IN orders SORT o.n DESC LIMIT 2 RETURN o.n`, `[4,2]`)

	f.expectError(400, `FOR o IN orders RETURN DOCUMENT(o.product, 'k')`, "unknown there", region.Header, "us")
	f.expectRows("fra", `FOR o IN orders RETURN CALL('COLLECTION_COUNT', 'orders')`, `[3,3,3]`)
	f.expectError(400, `INSERT {} INTO products OPTIONS {ignoreErrors: true}`, "wrong-scope", region.Header, "eu")
	f.expectError(400, `FOR o IN orders RETURN 1`, "strong", "Selvedge-Consistency", "strong")
	f.expectError(404, `INSERT {customer: 'mars:x'} INTO orders`, "mars")

	f.expectStatus(200, "fra", "POST", "/restql", `{"query":{"name":"mine","value":"FOR o IN orders FILTER o.customer IN @c SORT o.n RETURN o.n"}}`)
	for customers, want := range map[string]string{`["us:bob"]`: `[4]`, `["us:bob","eu:ana"]`: `[1,2,4]`} {
		if reply := f.expectStatus(201, "fra", "POST", "/restql/execute/mine", `{"bindVars":{"c":`+customers+`}}`); reply.field("result").String() != want {
			t.Errorf("the saved query for %s: %s", customers, reply.body)
		}
	}
	if reply := f.expectStatus(200, "fra", "POST", "/export", `{"query":"FOR o IN orders RETURN o"}`); strings.Count(reply.body, "tea") != 3 {
		t.Errorf("export: %s", reply.body)
	}
	plan, err := f.client("fra").Explain(p.Ctx(), client.Query{Text: revenueQuery})
	if f.must(err); fmt.Sprint(plan.Regions) != "[eu us]" || !strings.Contains(plan.Text, "partial aggregates from eu, us") {
		t.Errorf("regions %v in\n%s", plan.Regions, plan.Text)
	}

	// Each region needs several pages for these rows.
	var numbers []int
	f.must(f.client("fra").QueryAll(p.Ctx(), client.Query{Stream: true, BatchSize: 20, Bind: map[string]any{"pad": strings.Repeat("x", 40_000)},
		Text: `FOR o IN orders FOR i IN 1..40 LET text = CONCAT(@pad, i) SORT i LIMIT 1000 RETURN IS_STRING(text) ? i : 0`}, &numbers))
	if len(numbers) != 120 || !slices.IsSorted(numbers) {
		t.Errorf("paged rows: %v", numbers)
	}

	token := f.expectStatus(201, "nyc", "POST", "/cursor", `{"query":"INSERT {customer: 'eu:eva'} INTO orders"}`).header.Get("Selvedge-Session")
	for _, location := range []string{"fra", "lon"} {
		f.expectRows(location, `RETURN LENGTH(orders)`, `[4]`, "Selvedge-Session", token)
	}
}

// regionsQueryPolicies checks queries on regions that let only aggregates leave their locations.
func regionsQueryPolicies(t *testing.T, p *testplanet.Planet) {
	f := newQueryShop(t, p, "aggregates", "aggregates")
	f.expectRows("fra", revenueQuery, `[21]`)
	f.expectRows("fra", revenueQuery, `[12]`, region.Header, "us")
	f.expectError(421, `FOR o IN orders RETURN o`, p.Node("nyc").URL(), region.Header, "us")
	f.expectError(421, `FOR o IN orders COLLECT c = o.customer RETURN c`, "region us")
	f.expectError(421, `REMOVE 'us:bob:1' IN orders`, p.Node("nyc").URL())
	f.expectError(400, `INSERT {} INTO products`, "wrong-scope", region.Header, "us")
	f.expectError(400, `FOR o IN orders FILTER ASSERT(o.n < 4, o.customer) COLLECT WITH COUNT INTO n RETURN n`, "the details stay in the region")

	f.expectStatus(200, "fra", "PUT", "/role/even", `{"collections":{"orders":["read"]},"rows":{"orders":"d.n IN [2, 4]"},"fields":{"orders":{"hide":["customer"]}}}`)
	ticket := []string{"Authorization", "Bearer " + f.expectStatus(201, "fra", "POST", "/ticket", `{"roles":["even"]}`).field("ticket").Str()}
	f.expectRows("fra", `FOR o IN orders FILTER o.customer == null COLLECT AGGREGATE s = SUM(o.n) RETURN s`, `[6]`, ticket...)
	f.expectError(404, revenueQuery, "products", ticket...)
}

// queryTenantAtFollower runs a query in a location of two machines, of which owner is the leader. The query goes to the
// follower, which has not yet opened the new tenant's default fabric, _system. That fabric has a region.
func queryTenantAtFollower(t *testing.T, p *testplanet.Planet, owner string) {
	_, err := p.Client(owner, "").CreateTenant(p.Ctx(), client.Tenant{Name: "acme", Email: "kim@acme.example"}, "hay stack")
	p.Must(err)
	token, err := p.Client(owner, "").Login(p.Ctx(), "acme", "root", "hay stack")
	p.Must(err)
	acme := func(at string) *client.Client {
		c, err := client.New(client.Config{URL: p.URL(at), Token: token})
		p.Must(err)
		t.Cleanup(c.CloseIdle)
		return c
	}
	regions := acme(owner).Regions()
	p.Await("the new fabric knows the versions of its members, and allows a region to be created", func() bool {
		_, _ = regions.Create(p.Ctx(), client.Region{Name: "eu", Locations: []string{"fra"}})
		_, err := regions.Get(p.Ctx(), "eu")
		return err == nil
	})
	p.Must(acme(p.Peers(owner)[0]).QueryAll(p.Ctx(), client.Query{Text: "RETURN 1"}, new([]int)))
}

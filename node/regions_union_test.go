package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// regionsJoins runs queries that no region can answer alone, at members of different regions.
func regionsJoins(t *testing.T, p *testplanet.Planet) {
	f := newQueryShop(t, p, "joins", "forward")
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"next","type":3,"placement":{"by":"_from"}}`)
	f.expectStatus(201, "fra", "POST", "/index?collection=orders", `{"type":"persistent","fields":["n"]}`)
	f.awaitReplication()
	f.expectRows("fra", `INSERT {_key: '1', customer: 'eu:ana', n: 8, other: 'orders/us:bob:1'} INTO orders`, `[]`)
	f.expectRows("fra", `INSERT {_from: 'orders/eu:ana:1', _to: 'orders/us:bob:1'} INTO next`, `[]`)
	f.expectRows("nyc", `INSERT {_from: 'orders/us:bob:1', _to: 'products/tea'} INTO next`, `[]`)
	f.awaitReplication()
	const doubles = `FOR a IN orders FOR b IN orders FILTER b.n == 2 * a.n SORT a.n RETURN b.n`
	for _, at := range []string{"fra", "nyc"} {
		f.expectRows(at, doubles, `[2,4,8]`)
		f.expectRows(at, `FOR p IN products RETURN [DOCUMENT(p.last).n, SUM(FOR o IN orders FILTER o.product == p._key RETURN o.n)]`, `[[8,7]]`)
		f.expectRows(at, `FOR o IN orders FILTER o._key == 'eu:ana:1' RETURN DOCUMENT(o.other).n`, `[4]`)
		f.expectRows(at, `FOR v IN 1..3 INBOUND 'products/tea' next RETURN v.n`, `[4,8]`)
		f.expectRows(at, `FOR v IN OUTBOUND SHORTEST_PATH 'orders/eu:ana:1' TO 'products/tea' next RETURN v._key`, `["eu:ana:1","us:bob:1","tea"]`)
		f.expectRows(at, `RETURN 0`+strings.Repeat(" + LENGTH(orders)", 33), `[132]`)
		var numbers []int
		f.must(f.client(at).QueryAll(p.Ctx(), client.Query{Stream: true, BatchSize: 500,
			Text: `FOR i IN 1..2001 RETURN DOCUMENT(i > 2000 ? 'orders/us:bob:1' : 'orders/eu:ana:1').n`}, &numbers))
		if len(numbers) != 2001 || numbers[0] != 8 || numbers[2000] != 4 {
			t.Errorf("a stream at %s that reaches a region in its last batch has %d rows", at, len(numbers))
		}
	}
	f.expectRows("fra", doubles, `[2]`, region.Header, "eu")
	f.expectStatus(200, "fra", "PUT", "/role/small", `{"collections":{"orders":["read"]},"rows":{"orders":"d.n != 4"}}`)
	f.expectRows("fra", doubles, `[2]`, f.ticket(`{"roles":["small"]}`)...)
}

// regionsShardJoins reads shards that the receiving machine runs.
func regionsShardJoins(t *testing.T, p *testplanet.Planet) {
	f := queryShop{createRegionFabric(p, "shard-joins")}
	f.expectStatus(200, "fra", "POST", "/collection", `{"name":"items","placement":{"shardBy":"_key","shards":2}}`)
	var items []string
	for i := range 200 {
		items = append(items, fmt.Sprintf(`{"_key":"k%d","n":%d}`, i, i))
	}
	f.expectStatus(201, "fra", "POST", "/document/items?waitForSync=true", "["+strings.Join(items, ",")+"]")
	f.expectStatus(201, "fra", "POST", "/index?collection=items", `{"type":"persistent","fields":["n"]}`)
	const successors = `FOR a IN items FOR b IN items FILTER b.n == a.n + 1 COLLECT AGGREGATE s = SUM(b.n) RETURN s`
	f.expectRows("fra", successors, `[19900]`)
	f.expectRows("fra", `FOR a IN items FILTER a.n > 3 SORT a.n DESC LIMIT 3 RETURN DOCUMENT(items, CONCAT('k', a.n - 9)).n`, `[190,189,188]`)
	f.expectStatus(200, "fra", "PUT", "/role/low", `{"collections":{"items":["read"]},"rows":{"items":"d.n < 4"}}`)
	f.expectRows("fra", successors, `[6]`, f.ticket(`{"roles":["low"]}`)...)
}

func (f queryShop) ticket(request string) []string {
	f.t.Helper()
	ticket := f.expectStatus(201, "fra", "POST", "/ticket", request).field("ticket").Str()
	f.awaitReplication()
	return []string{"Authorization", "Bearer " + ticket}
}

// regionsRulesChooseRegions checks that an end user's query leaves out the regions that their row rules exclude.
func regionsRulesChooseRegions(t *testing.T, p *testplanet.Planet) {
	f := newQueryShop(t, p, "rules", "refuse")
	f.expectStatus(200, "fra", "PUT", "/role/own", `{"collections":{"orders":["read"]},"rows":{"orders":"d.customer == @customer"}}`)
	ana, bob := f.ticket(`{"roles":["own"],"attributes":{"customer":"eu:ana"}}`), f.ticket(`{"roles":["own"],"attributes":{"customer":"us:bob"}}`)
	const pairs = `FOR a IN orders FOR b IN orders FILTER a.n <= b.n COLLECT WITH COUNT INTO n RETURN n`
	f.expectRows("fra", pairs, `[3]`, ana...)
	f.expectRows("nyc", `RETURN LENGTH(orders)`, `[1]`, bob...)
	for _, text := range []string{pairs, `FOR o IN orders RETURN o`} {
		f.expectError(421, text, p.Node("nyc").URL(), bob...)
		f.expectError(421, text, p.Node("nyc").URL())
	}
	partial := f.expectStatus(201, "fra", "POST", "/cursor", `{"query":"`+pairs+`","partial":true}`)
	if partial.field("result").String() != "[3]" || !strings.Contains(partial.body, "lacks region us") {
		t.Errorf("a partial join: %s", partial.body)
	}
}

// expectOnce checks that each way of reading all orders shows the three of a new queryShop.
func (f queryShop) expectOnce(at string) {
	f.t.Helper()
	f.expectRows(at, `FOR o IN orders COLLECT AGGREGATE s = SUM(o.n) RETURN s`, `[7]`)
	f.expectRows(at, `FOR a IN orders FOR b IN orders FILTER a.n == b.n SORT a.n RETURN a.n`, `[1,2,4]`)
	if reply := f.expectStatus(200, at, "GET", "/collection/orders/count", ""); reply.field("count").String() != "3" {
		f.t.Errorf("count at %s: %s", at, reply.body)
	}
	for _, path := range []string{"/export/orders", "/export/orders?limit=10"} {
		if reply := f.expectStatus(200, at, "GET", path, ""); strings.Count(reply.body, `"tea"`) != 3 {
			f.t.Errorf("%s at %s: %s", path, at, reply.body)
		}
	}
}

func TestReadsSeeAMovingSubjectOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := newQueryShop(t, p, "moving", "forward")
		subjects, ctx, done := client.Subjects{Client: f.client("fra")}, p.Ctx(), make(chan error, 1)
		go func() {
			name, err := subjects.Move(ctx, "eu:ana", "us")
			if err == nil {
				_, err = subjects.Move(ctx, name, "eu")
			}
			done <- err
		}()
		for len(done) == 0 && !t.Failed() {
			f.expectOnce("fra")
		}
		f.must(<-done)

		// Without lon the import cannot become stable, so both regions keep the subject.
		f.awaitReplication()
		for _, other := range []string{"fra", "nyc"} {
			p.Cut("lon", other)
		}
		f.expectStatus(202, "nyc", "POST", "/regions/us/moves", `{"subject":"us:bob","to":"eu"}`)
		p.Await("eu imports the subject", func() bool {
			return f.send("fra", "GET", "/collection/orders/count", "", region.Header, "eu").field("count").String() == "3"
		})
		f.expectOnce("fra")

		// The session of a query covers that import, which lon lacks.
		for _, text := range []string{`RETURN LENGTH(orders)`, `FOR a IN orders FOR b IN orders RETURN 1`} {
			token := f.expectStatus(201, "fra", "POST", "/cursor", fmt.Sprintf(`{"query":%q}`, text)).header.Get("Selvedge-Session")
			f.expectStatus(504, "lon", "GET", "/collection/orders/count", "", region.Header, "eu", "Selvedge-Session", token, "Selvedge-Deadline", "200ms")
		}
		f.expectStatus(200, "lon", "GET", "/collection/orders/count", "", region.Header, "eu")
	})
}

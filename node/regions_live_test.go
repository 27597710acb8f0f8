package node_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

const (
	ordersByCity = `FOR o IN orders COLLECT city = o.city WITH COUNT INTO n RETURN {city, n}`
	revenue      = `FOR o IN orders FOR p IN products FILTER p._key == o.item COLLECT AGGREGATE sum = SUM(p.price) RETURN {_key: "all", sum}`
)

// followLive opens a live query. The returned function waits for a result.
func followLive(t *testing.T, c *client.Client, text string) (await func(want string)) {
	q := c.Live(client.Query{Text: text}, 0)
	t.Cleanup(func() { _ = q.Close() })
	return func(want string) {
		t.Helper()
		for ctx, got := testplanet.Ctx(t), []byte(nil); string(got) != want; {
			rows, err := q.Next(ctx)
			if err != nil {
				t.Fatalf("%s: %s, then %v; want %s", text, got, err, want)
			}
			got, _ = json.Marshal(rows)
		}
	}
}

func (s *spreadSession) materialize(name, text, more string, status int, pattern string) {
	s.t.Helper()
	s.expect("fra POST /collection "+bodyWithText("materialized", text, `,"name":"`+name+`"`+more), status, pattern)
	if status == 200 {
		awaitRead(s.regionFabric, "nyc", "/collection/"+name+"/properties", `"complete":true`)
	}
}

// regionsLiveShards follows two shards from nyc, which stores only one of them.
func regionsLiveShards(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "liveshards", client.Region{Name: "s1of2", Locations: []string{"fra"}, Outside: "forward"})}
	s.expect(`fra POST /collection {"name":"orders","placement":{"shardBy":"_key","shards":2}}`, 200, "")
	s.expect(`fra POST /collection {"name":"products"}`, 200, "")
	s.expect(`fra POST /document/products {"_key":"tea","price":3}`, 202, "")
	var orders []string
	for i := range 1200 { // enough for a live query to become incremental
		orders = append(orders, fmt.Sprintf(`{"_key":"k%d","city":"Oslo","item":"tea","n":%d,"next":"k%d"}`, i, i, i+1))
	}
	s.expect(`fra POST /document/orders?silent=true [`+strings.Join(orders, ",")+`]`, 202, "")
	s.awaitReplication()
	released := matview.Definition{Query: ordersByCity, Placement: &region.Placement{Here: []string{"s1of2", "s2of2"}}}
	s.must(matview.Define(p.Ctx(), p.Fabric("fra", s.name), "cities", released))
	s.materialize("revenue", revenue, "", 200, `"incremental":true`)
	s.materialize("last", `FOR o IN orders FILTER o.n > 1100 SORT o.n DESC LIMIT 1 RETURN {n: o.n}`, "", 200, "")
	s.materialize("median", `FOR o IN orders FILTER o.n < 9 COLLECT AGGREGATE m = MEDIAN(o.n) RETURN {m}`, "", 200, `"incremental":false`)
	s.materialize("first", `FOR o IN orders FILTER o.n < 5 RETURN {n: o.n}`, "", 200, "")
	awaitRead(s.regionFabric, "nyc", "/document/cities/Oslo", `"n":1200`)
	s.expect(`nyc GET /document/first/k3`, 200, `"n":3`)

	total := followLive(t, s.client("nyc"), revenue)
	total(`[{"_key":"all","sum":3600}]`)
	for i := range 4 {
		s.expect(fmt.Sprintf(`fra DELETE /document/orders/k%d`, i), 202, "")
		s.expect(`nyc GET /document/cities/Oslo`, 200, fmt.Sprintf(`"n":%d`, 1199-i))
		total(fmt.Sprintf(`[{"_key":"all","sum":%d}]`, 3*(1199-i)))
	}
	s.expect(`fra PATCH /document/products/tea {"price":1}`, 202, "")
	s.expect(`nyc POST /cursor {"query":"RETURN DOCUMENT('revenue/all').sum","options":{"stream":true}}`, 201, `[1196]`)
	total(`[{"_key":"all","sum":1196}]`)
	s.expect(`fra DELETE /document/orders/k1199`, 202, "")
	s.expect(`nyc POST /cursor {"query":"FOR l IN last RETURN l.n"}`, 201, `[1198]`)
	awaitRead(s.regionFabric, "nyc", "FOR m IN median RETURN m.m", `[6]`)

	s.expect(`fra POST /collection {"name":"notes","placement":{"shardBy":"text","shards":2}}`, 200, "")
	const noted = `FOR o IN orders FILTER o.n < 9 FOR n IN notes FILTER n._key == o.next COLLECT WITH COUNT INTO c RETURN {_key: "all", c}`
	s.materialize("noted", noted, "", 200, `"incremental":true`)
	joined, one := followLive(t, s.client("nyc"), noted), followLive(t, s.client("nyc"), `FOR n IN notes FILTER n._key == "k6" RETURN n.text`)
	joined(`[{"_key":"all","c":0}]`)
	one(`[]`)
	s.expect(`fra POST /document/notes [{"_key":"k6","text":"a"},{"_key":"k7","text":"a"},{"_key":"k8","text":"b"}]`, 202, "")
	s.expect(`nyc GET /document/noted/all`, 200, `"c":3`)
	joined(`[{"_key":"all","c":3}]`)
	one(`["a"]`)

	const texts = `FOR n IN notes COLLECT text = n.text WITH COUNT INTO c RETURN {text, c}`
	s.materialize("texts", texts, "", 200, `"placement"`)
	s.materialize("plain", texts, `,"acrossRegions":true`, 200, "")
	shard, _ := (&region.Placement{ShardBy: "text", Shards: 2}).RegionOfValue(value.String("a"))
	s.expect(`nyc GET /document/texts/`+shard+`:@a`, 200, `"c":2`)
	s.expect(`nyc GET /document/plain/a`, 200, `"c":2`)

	s.expect(`fra PATCH /document/products/tea {"price":2,"see":"revenue/all"}`, 202, "")
	s.expect(`nyc POST /cursor {"query":"FOR p IN products RETURN DOCUMENT(p.see).sum","options":{"stream":true}}`, 201, `[2390]`)

	s.expect(`fra PATCH /regions/s1of2 {"outside":"refuse"}`, 200, "")
	awaitRead(s.regionFabric, "nyc", "/collection/cities/count", `"count":0`)
}

func regionsLivePolicies(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "livepolicies", euAndUS("aggregates", "orders.city")[0])}
	s.expect(`fra POST /collection {"name":"orders","placement":{"by":"region"}}`, 200, "")
	s.expect(`fra POST /collection {"name":"products"}`, 200, "")
	s.expect(`fra POST /document/products {"_key":"tea","price":3}`, 202, "")
	s.expect(`fra POST /document/orders {"region":"eu","city":"Oslo","item":"tea"}`, 202, "")
	const across = `,"acrossRegions":true`
	s.materialize("cities", ordersByCity, across, 200, `"acrossRegions":true`)
	s.materialize("revenue", revenue, "", 200, `"perRegion":true`)
	s.materialize("items", `FOR o IN orders RETURN DISTINCT o.item`, across, 400, "policy forbids")
	s.materialize("items", strings.ReplaceAll(ordersByCity, "city", "item"), across, 400, "policy forbids")
	s.materialize("items", `FOR o IN orders RETURN {item: o.item}`, across, 200, `"placement"`)
	s.awaitReplication()
	const prices = `FOR o IN orders FOR p IN products FILTER p._key == o.item %s RETURN p.price`
	inEU := fmt.Sprintf(prices, `AND o.region == "eu"`)
	s.expect("nyc POST /live "+bodyWithText("query", inEU, ""), 421, p.Node("fra").URL())
	counts := followLive(t, s.client("nyc"), ordersByCity)
	counts(`[{"city":"Oslo","n":1}]`)

	s.expect(`fra POST /regions {"name":"us","locations":["nyc"],"outside":"forward"}`, 201, "")
	s.awaitReplication()
	s.expect(`fra POST /document/orders {"region":"us","city":"Oslo","item":"tea"}`, 202, "")
	s.expect(`fra GET /document/cities/Oslo`, 200, `"n":2`)
	counts(`[{"city":"Oslo","n":2}]`)
	joins := []func(string){followLive(t, s.client("nyc"), inEU), followLive(t, s.client("fra").InRegion("eu"), fmt.Sprintf(prices, "")),
		followLive(t, s.client("fra").InRegion("us"), fmt.Sprintf(prices, ""))}
	awaitJoins := func(want string) {
		for _, await := range joins {
			await(want)
		}
	}
	awaitJoins(`[3]`)
	s.expect(`fra PATCH /document/products/tea {"price":4}`, 202, "")
	s.expect(`lon GET /document/revenue/eu:@all`, 200, `"sum":4`)
	awaitJoins(`[4]`)
	s.expect(`fra POST /document/orders [{"region":"us","city":"Oslo","item":"tea"},{"region":"eu","city":"Oslo","item":"tea"}]`, 202, "")
	s.expect(`nyc GET /document/cities/Oslo`, 200, `"n":4`)
	awaitJoins(`[4,4]`)
	counts(`[{"city":"Oslo","n":4}]`)

	s.materialize("distinct", `FOR o IN orders FILTER o.region == "us" RETURN DISTINCT o.item`, across, 200, "")
	s.expect(`nyc GET /document/distinct/tea`, 200, `"value":"tea"`)
	s.expect(`fra PATCH /regions/eu {"outside":"refuse"}`, 200, "")
	awaitRead(s.regionFabric, "nyc", "/collection/cities/count", `"count":0`)
	awaitRead(s.regionFabric, "nyc", "/collection/cities/properties", "region eu")
}

func TestStandingQueriesFollowShardsBetweenMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, _ := withOtherLocation(t, "fra/a1", "fra/a2")
		owner := p.Owner("fra")
		shop := p.Client(owner, "shop")
		for _, spec := range []client.CollectionSpec{{Name: "visits", Placement: &client.Placement{ShardBy: "n", Shards: 2}},
			{Name: "reports", Placement: &client.Placement{ShardBy: "_key", Shards: 2}},
			{Name: "total", Materialized: "FOR v IN visits COLLECT WITH COUNT INTO n RETURN {n}"}} {
			_, err := shop.CreateCollection(p.Ctx(), spec)
			p.Must(err)
		}
		count, inserted := followLive(t, shop, "FOR v IN visits COLLECT WITH COUNT INTO n RETURN n"), 0
		count("[0]")
		for _, move := range []struct {
			fabric string
			to     string
		}{{"shop.s1of2", p.Peers(owner)[0]}, {"shop", p.Peers(owner)[0]}, {"shop.s1of2", owner}} {
			moveFabric(p, move.fabric, move.to)
			for range 4 {
				inserted++
				var total []int
				p.Must(shop.QueryAll(p.Ctx(), client.Query{Text: fmt.Sprintf("INSERT {n: %d} INTO visits", inserted)}, &total))
				read := "FOR t IN total RETURN t.n"
				if inserted%4 != 0 { // this one runs in the first shard
					read = fmt.Sprintf("FOR t IN total INSERT {_key: %q} INTO reports RETURN t.n", keyInShard(1, fmt.Sprint("r", inserted, "-")))
				}
				p.Must(shop.QueryAll(p.Ctx(), client.Query{Text: read}, &total))
				if fmt.Sprint(total) != fmt.Sprint([]int{inserted}) {
					t.Fatalf("after moving %s: %v, want %d", move.fabric, total, inserted)
				}
				count(fmt.Sprint(total))
			}
		}
	})
}

func TestLiveJoinsOverScopesStopRerunning(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startPlaced(t, "fra")
		f := regionFabric{t, p, "_system"}
		sendAtFra(f, "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
		sendAtFra(f, "POST", "/collection", `{"name":"products"}`)
		sendAtFra(f, "POST", "/document/products", `{"_key":"tea"}`)
		for name, placement := range map[string]string{"sharded": `{"shardBy":"n","shards":2}`, "placed": `{"by":"region"}`} {
			sendAtFra(f, "POST", "/collection", `{"name":"`+name+`","placement":`+placement+`}`)
			count, price := 0, 0
			insert := func(n int) {
				var orders []string
				for range n {
					count++
					orders = append(orders, fmt.Sprintf(`{"region":"eu","item":"tea","n":%d}`, count))
				}
				sendAtFra(f, "POST", "/document/"+name+"?silent=true", "["+strings.Join(orders, ",")+"]")
			}
			insert(1100)
			total := followLive(t, f.client("fra"), strings.Replace(revenue, "orders", name+` FILTER o.region == "eu"`, 1))
			p.Await("the result over "+name+" changes without a run", func() bool {
				runs := p.Node("fra").Service().Figures().Started
				price++
				insert(4)
				sendAtFra(f, "PATCH", "/document/products/tea", fmt.Sprintf(`{"price":%d}`, price))
				total(fmt.Sprintf(`[{"_key":"all","sum":%d}]`, count*price))
				return p.Node("fra").Service().Figures().Started == runs
			})
		}
	})
}

func TestErasurePurgesGlobalViewsAtOutsiders(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const mail = "canary-in-a-view"
		p := startPlaced(t, "fra", "nyc")
		f := regionFabric{t, p, "_system"}
		sendAtFra(f, "POST", "/regions", `{"name":"eu","locations":["fra"],"outside":"forward"}`)
		sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
		sendAtFra(f, "POST", "/collection", `{"name":"mails","materialized":"FOR p IN people RETURN DISTINCT p.mail","acrossRegions":true}`)
		sendAtFra(f, "POST", "/document/people", `{"_key":"ana","region":"eu","mail":"`+mail+`"}`)
		for _, location := range []string{"fra", "nyc"} {
			awaitRead(f, location, "/collection/mails/count", `"count":1`)
		}
		if len(f.filesWith(p.Folder, mail)) == 0 {
			t.Fatal("the search does not find the value before its erasure")
		}
		_, err := client.Subjects{Client: f.client("fra")}.AwaitErasure(p.Ctx(), "eu:ana", true)
		f.must(err)
		if found := f.filesWith(p.Folder, mail); len(found) > 0 {
			t.Errorf("after the receipt, the data folders have %v", found)
		}
		sample := `{"region":"eu","marks":["eu/fra/1"],"now":true,"files":false}`
		p.Await("a call of version 1 finishes its mark", func() bool {
			reply, _ := p.Node("fra").Service().Regions.CallAt(p.Ctx(), "nyc", regional.Ref{Tenant: "demo", Fabric: f.name}, "purge-global-views.1", []byte(sample))
			return string(reply) == `["eu/fra/1"]`
		})
	})
}

package layouts

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

func TestPipelinesOverShards(t *testing.T) {
	t.Parallel()
	plain, sites := startSites(t, node.NewFixture(), selectLayouts(t, "by-field,spread,machines"), nil)
	for _, s := range append(sites, plain) {
		t.Run(s.name, func(t *testing.T) {
			p := pipelineUser{s.newUser(false), t}
			p.must(placedStream("scans"), placedStream("relayed"), `POST /collection {"name":"parts","placement":PLACED(team)}`,
				`POST /index?collection=parts {"type":"persistent","fields":["indexed"]}`)
			// Keys that no document can have must not block the events after them.
			messages := []string{`{"key":"x","value":{"part":"s9of9:/ ","n":0}}`, `{"key":"y","value":{"part":"` + strings.Repeat("k", 2000) + `","n":0}}`}
			for n := 1; n <= 6; n++ {
				p.must(fmt.Sprintf(`POST /document/parts {"_key":"p%d","team":"t%[1]d","indexed":%d,"scanned":%[2]d,"price":%[1]d}`, n, 1+n%2))
				messages = append(messages, fmt.Sprintf(`{"key":"m%d","value":{"part":"p%[1]d","n":%[1]d}}`, n))
			}
			for shard := range s.shards { // a join reads the nearest copy of a shard
				if s.members == nil {
					if err := s.awaitReplication(region.FabricName(s.name, region.ShardName(shard+1, s.shards)), s.locations); err != nil {
						t.Fatal(err)
					}
				}
			}
			p.deployAll()
			// The new keys belong in other shards than the old ones.
			p.must(fmt.Sprintf(`PUT /pipelines/relay {"text":%q}`, `CREATE STREAM scans (part STRING, n LONG);
				CREATE STREAM relayed WITH (key = 'part') (part STRING, n LONG); INSERT INTO relayed SELECT part, n FROM scans WHERE n > 0;`),
				fmt.Sprintf(`PUT /pipelines/relayed {"text":%q}`, `@App:placement('one') CREATE STREAM relayed (n LONG); CREATE TABLE relayedTotal (_key STRING, total LONG);
				INSERT INTO relayedTotal SELECT 'all' AS _key, sum(n) AS total FROM relayed;`))
			p.must("POST /streams/scans/messages [" + strings.Join(messages, ",") + "]")
			for _, input := range []string{"scans", "gathered"} {
				p.await(`FOR r IN `+input+`Keyed SORT r._key RETURN CONCAT(r._key, '=', r.price, r.region)`, `["p1=1","p2=2","p3=3","p4=4","p5=5","p6=6"]`)
				for _, table := range []string{"Indexed", "Scanned"} {
					p.await(`FOR r IN `+input+table+` SORT r.n, r.price RETURN r.price`, `[2,4,6,1,3,5]`)
				}
				p.await(`FOR r IN `+input+`Total RETURN [r._key, r.total, r.region]`, `[["all",21,null]]`)
			}
			p.await(`FOR r IN relayedTotal RETURN r.total`, `[21]`)
			p.awaitStatus("scans", `"backlog":0,`)
			p.replacePrograms()
			p.tryJoin()
			p.updateShardedTable()
		})
	}
	t.Run("late", func(t *testing.T) { pipelineUser{sites[0].newUser(false), t}.keepLateEvents() })
	t.Run("cut", func(t *testing.T) { pipelineUser{sites[1].newUser(false), t}.joinWaitsForAShard() })
}

type pipelineUser struct {
	*user
	t *testing.T
}

// deployAll runs one program on the sharded stream, and on a global copy of it.
func (p pipelineUser) deployAll() {
	const program = `@App:language('2') @App:placement('one')
		CREATE STREAM INPUT (part STRING, n LONG);
		CREATE TABLE parts (_key STRING, indexed LONG, scanned LONG, price LONG);
		CREATE TABLE INPUTKeyed (_key STRING, price LONG);
		CREATE TABLE INPUTIndexed (n LONG, price LONG);
		CREATE TABLE INPUTScanned (n LONG, price LONG);
		CREATE TABLE INPUTTotal (_key STRING, total LONG);
		INSERT INTO INPUTKeyed SELECT s.part AS _key, p.price AS price FROM INPUT AS s JOIN parts AS p ON p._key == s.part;
		INSERT INTO INPUTIndexed SELECT s.n AS n, p.price AS price FROM INPUT AS s JOIN parts AS p ON p.indexed == s.n;
		INSERT INTO INPUTScanned SELECT s.n AS n, p.price AS price FROM INPUT AS s JOIN parts AS p ON p.scanned == s.n;
		INSERT INTO INPUTTotal SELECT 'all' AS _key, sum(n) AS total FROM INPUT;`
	p.must(`PUT /pipelines/gather {"text":"CREATE STREAM scans (part STRING, n LONG); INSERT INTO gathered SELECT part, n FROM scans;"}`)
	for _, input := range []string{"scans", "gathered"} {
		if a := p.deploy(input, strings.ReplaceAll(program, "INPUT", input)); !a.ok() || strings.Contains(encode(a.body), "shard") {
			p.t.Fatalf("%s: %d %s", input, a.status, encode(a.body))
		}
	}
}

func (p pipelineUser) deploy(name, text string) answer {
	return p.send(fmt.Sprintf(`PUT /pipelines/%s {"text":%q}`, name, text))
}

// replacePrograms adds a total to a pipeline that runs in each shard, and an update of a sharded table with a promise to one that gathers.
func (p pipelineUser) replacePrograms() {
	const input = `CREATE STREAM scans (part STRING, n LONG); `
	p.must(`POST /collection {"name":"checked","placement":PLACED(team),"invariants":{"increasing":["price"]}}`)
	const update = `@App:placement('one') ` + input + `CREATE TABLE checked (_key STRING, price LONG);
		UPDATE checked SET price = total ON checked._key == part SELECT part, sum(n) AS total FROM scans GROUP BY part;`
	for name, text := range map[string]string{"gather": input + `INSERT INTO sums SELECT sum(n) AS n FROM scans;`, "scans": update} {
		if a := p.deploy(name, text); a.ok() == (p.shards > 0) || !a.ok() && !strings.Contains(encode(a.body), "drop it first") {
			p.t.Errorf("%s: %d %s", name, a.status, encode(a.body))
		}
	}
	if a := p.deploy("update", update); a.ok() == (p.shards > 0) || !a.ok() && !strings.Contains(encode(a.body), "a transaction over two") {
		p.t.Errorf("update: %d %s", a.status, encode(a.body))
	}
}

// updateShardedTable changes rows in other shards than those of their events, by key and by a field, within a step and across steps.
func (p pipelineUser) updateShardedTable() {
	p.must(placedStream("moves"), `POST /collection {"name":"stock","placement":PLACED(team)}`, fmt.Sprintf(`PUT /pipelines/stock {"text":%q}`, `@App:placement('one')
		CREATE STREAM moves (part STRING, kind STRING); CREATE TABLE stock (_key STRING, team STRING, total LONG, n LONG);
		UPDATE OR INSERT INTO stock SET total = total, n = stock.n + 1 ON stock._key == part
			SELECT part, part AS team, count() AS total, 1 AS n FROM moves WHERE kind == 'add' GROUP BY part;
		UPDATE stock SET n = stock.n * 2 ON stock.team == part SELECT part FROM moves WHERE kind == 'double';
		INSERT INTO stock SELECT 'p5' AS _key, part AS team, 9 AS total, 34 AS n FROM moves WHERE kind == 'rehome';
		DELETE stock ON stock._key == part SELECT part FROM moves WHERE kind == 'drop';`))
	publish := func(key, parts string, kinds ...string) {
		var messages []string
		for _, part := range parts {
			for _, kind := range kinds {
				messages = append(messages, fmt.Sprintf(`{"key":%q,"value":{"part":"p%c","kind":%q}}`, key, part, kind))
			}
		}
		p.must("POST /streams/moves/messages [" + strings.Join(messages, ",") + "]")
	}
	for n := range 4 {
		publish(fmt.Sprint("m", n), "123456", "add", "add")
	}
	const rows = `FOR r IN stock COLLECT total = r.total, n = r.n WITH COUNT INTO parts RETURN [total, n, parts]`
	p.await(rows, `[[8,8,6]]`)
	publish("m", "123456", "double", "add", "double")
	publish("m", "12347", "drop", "double")
	p.await(rows, `[[9,34,2]]`)
	// A row whose key another shard has is a fault, and must not block the outbox.
	publish("m", "123456", "rehome")
	publish("m", "6", "drop")
	p.await(rows, `[[9,34,1]]`)
	publish("m", "5", "drop")
	p.await(rows, `[]`)
}

func (p pipelineUser) keepLateEvents() {
	p.must(placedStream("ticks"), fmt.Sprintf(`PUT /pipelines/ticks {"text":%q}`, `@App:language('2') @App:placement('one') @App:lateness('0 sec') @App:late('lateTicks')
		CREATE STREAM ticks (n LONG); CREATE TABLE tickSums (n LONG); INSERT INTO tickSums SELECT sum(n) AS n FROM ticks WINDOW TUMBLING_TIME(1 min);`),
		`POST /streams/ticks/messages [{"key":"a","eventTime":1600000000000,"value":{"n":1}},{"key":"a","eventTime":1600000900000,"value":{"n":2}}]`)
	p.await(`FOR r IN tickSums FILTER r.n == 1 RETURN r.n`, `[1]`)
	p.must(`POST /streams/ticks/messages [{"key":"b","eventTime":1600000000000,"value":{"n":3}}]`)
	p.awaitText("GET /streams/lateTicks/messages?after=earliest", `{"n":3}`)
}

func (p pipelineUser) awaitStatus(name, want string) {
	p.t.Helper()
	p.awaitText("GET /pipelines/"+name, want)
}

func (p pipelineUser) awaitText(request, want string) {
	p.t.Helper()
	err := poll(setupPatience, func() error {
		if status := encode(p.send(request).body); !strings.Contains(status, want) {
			return fmt.Errorf("the answer lacks %s: %s", want, status)
		}
		return nil
	})
	if err != nil {
		p.t.Error(err)
	}
}

// pipelineTotalsArea groups by a field that does not place the events. Their times are long past, so the windows close by the order
// of the events alone, which one request spreads over the shards. Each seed has an hour, and its last event closes the windows.
func pipelineTotalsArea() area {
	const text = `@App:language('2') @App:placement('one') @App:acrossRegions('true') @App:lateness('0 sec')
		CREATE STREAM charges (seed LONG, status STRING, serial LONG);
		CREATE TABLE chargeTotals (_key STRING, seed LONG, status STRING, total LONG);
		CREATE TABLE chargeWindows (seed LONG, status STRING, since LONG, total LONG);
		INSERT INTO chargeTotals SELECT str:concat(status, convert(seed, 'string')) AS _key, seed, status, sum(serial) AS total FROM charges GROUP BY seed, status;
		INSERT INTO chargeWindows SELECT seed, status, windowStart() AS since, sum(serial) AS total FROM charges WINDOW TUMBLING_TIME(1 min) GROUP BY seed, status;`
	return area{
		name: "pipeline-totals", period: 12, forbiddenBy: []region.Policy{region.Refuse, region.Aggregates},
		definitions: []string{placedStream("charges"), fmt.Sprintf(`PUT /pipelines/charges {"text":%q}`, text)},
		end: func(p *program) {
			const minute = 60_000
			at, sums := int64(1_600_000_020_000)+int64(p.seed)*60*minute, map[[2]any]int{}
			keys := append(p.keys('m', "cd"), p.keys('m', "cd")...)
			keys = p.sample(keys, len(keys))
			messages := each(keys, func(k key) string {
				message := p.click("charges", k)
				c, isLast := p.published["charges"][len(p.published["charges"])-1], len(p.published["charges"]) == len(keys)
				if at += 1 + p.Int64N(minute/2); isLast {
					at += 2 * minute
				} else {
					sums[[2]any{c.status, at - at%minute}] += c.serial
				}
				return fmt.Sprintf(`{"eventTime":%d,%s`, at, message[1:])
			})
			var windows [][]any
			for group, sum := range sums {
				windows = append(windows, []any{group[0], group[1], sum})
			}
			p.add("publish", step{request: "POST /streams/charges/messages [" + strings.Join(messages, ",") + "]", pick: "error", auxiliary: true}).at = 0
			p.add("totals", step{request: cursor(`FOR r IN chargeTotals FILTER r.seed == %d RETURN [r.status, r.total]`, p.seed),
				unordered: true, oracle: constant(p.totals("charges", func(c click) string { return c.status }))})
			p.add("windows", step{request: cursor(`FOR r IN chargeWindows FILTER r.seed == %d && r.since < %d RETURN [r.status, r.since, r.total]`, p.seed, at-at%minute),
				unordered: true, oracle: constant(windows)})
		},
	}
}

const priceProgram = `CREATE STREAM asked (part STRING); CREATE TABLE parts (_key STRING, price LONG); CREATE TABLE prices (price LONG);
	INSERT INTO prices SELECT p.price AS price FROM asked AS s JOIN parts AS p ON p._key == s.part;`

func (p pipelineUser) tryJoin() {
	a := p.send(fmt.Sprintf(`POST /pipelines/try {"text":%q,"documents":{"parts":[{"_key":"p1","price":70}]},
		"messages":[{"value":{"part":"p1"}},{"value":{"part":"p2"}}]}`, priceProgram))
	if got := encode(a.body); !strings.Contains(got, `{"price":70}`) || !strings.Contains(got, `{"price":2}`) || strings.Contains(got, `{"price":1}`) {
		p.t.Errorf("trial: %s", got)
	}
}

func (p pipelineUser) joinWaitsForAShard() {
	const links = "/_fabric/_system/_api/mesh/links"
	p.must(fmt.Sprintf(`PUT /pipelines/prices {"text":%q}`, priceProgram), `POST /streams/asked/messages [{"value":{"part":"p1"}}]`)
	p.await(`FOR r IN prices RETURN r.price`, `[1]`)
	for _, link := range []string{"fra/tok", "tok/fra", "syd/tok", "tok/syd"} {
		p.must("PUT " + links + "/" + link + ` {"state":"cut"}`)
	}
	for n := 1; n <= 6; n++ {
		p.must(fmt.Sprintf(`POST /streams/asked/messages [{"value":{"part":"p%d"}}]`, n))
	}
	p.awaitStatus("prices", "s2of2")
	p.must("DELETE " + links)
	p.await(`FOR r IN prices SORT r.price RETURN r.price`, `[1,1,2,3,4,5,6]`)
}

func (p pipelineUser) must(requests ...string) {
	p.t.Helper()
	if err := p.require(requests...); err != nil {
		p.t.Fatal(err)
	}
}

func (p pipelineUser) await(query, want string) {
	p.t.Helper()
	err := poll(p.patience, func() error {
		if a := p.send(fmt.Sprintf(`POST /cursor {"query":%q}`, query)); encode(member(a.body, "result")) != want {
			return fmt.Errorf("%s: want %s, got %s", query, want, encode(a.body))
		}
		return nil
	})
	if err != nil {
		p.t.Fatalf("%v\n%s", err, encode(p.send("GET /pipelines").body))
	}
}

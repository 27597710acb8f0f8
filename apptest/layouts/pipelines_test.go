package layouts

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

func TestPipelinesOverShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		plain, sites := startSites(t, selectLayouts(t, "by-field,spread,machines,sets"), nil)
		for _, s := range append(sites, plain) {
			t.Log("layout", s.name)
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
					if err := s.planet.CatchUp(region.FabricName(s.name, region.ShardName(shard+1, s.shards)), s.locations...); err != nil {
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
		}
		t.Log("case", "late")
		pipelineUser{sites[0].newUser(false), t}.keepLateEvents()
		t.Log("case", "own-shard")
		pipelineUser{sites[0].newUser(false), t}.updateOwnShard()
		t.Log("case", "concurrent")
		pipelineUser{sites[1].newUser(false), t}.keepConcurrentWrites()
		t.Log("case", "cut")
		pipelineUser{sites[1].newUser(false), t}.joinWaitsForAShard()
	})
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
	return p.sendAsClient(fmt.Sprintf(`PUT /pipelines/%s {"text":%q}`, name, text))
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
	if a := p.deploy("update", update); !a.ok() || strings.Contains(encode(a.body), "are computed per shard") != (p.shards > 0) {
		p.t.Errorf("update in each shard: %d %s", a.status, encode(a.body))
	}
	if a := p.deploy("across", `@App:acrossRegions('true') `+update); a.ok() == (p.shards > 0) || !a.ok() && !strings.Contains(encode(a.body), "a transaction over two") {
		p.t.Errorf("update: %d %s", a.status, encode(a.body))
	}
}

// updateShardedTable changes rows in other shards than those of their events, by key and by a field, within a step and across steps.
func (p pipelineUser) updateShardedTable() {
	p.must(placedStream("moves"), `POST /collection {"name":"stock","placement":PLACED(team)}`, fmt.Sprintf(`PUT /pipelines/stock {"text":%q}`, `@App:placement('one') @App:acrossRegions('true')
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

// countVisits deploys a program that updates a table with a promise in each shard, and sends it an event in the shard of each row.
func (p pipelineUser) countVisits() {
	p.must(placedStream("visits"), `POST /collection {"name":"rooms","placement":PLACED(team),"invariants":{"increasing":["n"]}}`,
		`POST /index?collection=rooms {"type":"persistent","fields":["indexed"]}`)
	text := `@App:placement('one') CREATE STREAM visits (room STRING, way STRING); CREATE TABLE rooms (_key STRING, team STRING, indexed STRING, scanned STRING, n LONG);`
	for _, field := range []string{"_key", "team", "indexed", "scanned"} {
		text += fmt.Sprintf(`UPDATE rooms SET n = rooms.n + 1 ON rooms.%s == room SELECT room FROM visits WHERE way == '%[1]s';`, field)
	}
	text += `UPDATE OR INSERT INTO rooms SET n = rooms.n + 1 ON rooms.indexed == room SELECT room, 'r0' AS team, 1 AS n FROM visits WHERE way == 'upsert';`
	p.must(fmt.Sprintf(`PUT /pipelines/visits {"text":%q}`, text))
	for n := range 6 {
		room := fmt.Sprint("r", n)
		p.must(fmt.Sprintf(`POST /document/rooms {"_key":%q,"team":%[1]q,"indexed":%[1]q,"scanned":%[1]q,"n":0}`, room))
		p.visit(room, room)
	}
	p.await(`FOR r IN rooms RETURN r.n`, `[5,5,5,5,5,5]`)
}

func (p pipelineUser) visit(key, room string) {
	var messages []string
	for _, way := range []string{"_key", "team", "indexed", "scanned", "upsert"} {
		messages = append(messages, fmt.Sprintf(`{"key":%q,"value":{"room":%q,"way":%q}}`, key, room, way))
	}
	p.must("POST /streams/visits/messages [" + strings.Join(messages, ",") + "]")
}

// updateOwnShard sends the events of all rows to one shard. Each must take effect or become a fault.
func (p pipelineUser) updateOwnShard() {
	p.countVisits()
	placement, elsewhere := region.Placement{ShardBy: region.KeyField, Shards: p.shards}, 0
	own, _ := region.OfKey(placement.WholeKeys("r0")[0])
	for shard := range p.shards {
		if err := p.planet.CatchUp(region.FabricName(p.name, region.ShardName(shard+1, p.shards)), p.locations...); err != nil {
			p.t.Fatal(err)
		}
	}
	for n := range 6 {
		room := fmt.Sprint("r", n)
		if p.visit("r0", room); !strings.HasPrefix(placement.WholeKeys(room)[0], own) {
			elsewhere += 5
		}
	}
	err := testplanet.Poll(setupPatience, func() error {
		faults := encode(p.send("GET /streams/visits-faults/messages?after=earliest").body)
		if elsewhere == 0 || strings.Count(faults, "in another shard than its event") != elsewhere {
			return fmt.Errorf("want %d faults: %s", elsewhere, faults)
		}
		return nil
	})
	if err != nil {
		p.t.Error(err)
	}
	p.await(`FOR r IN rooms COLLECT AGGREGATE rows = COUNT(r), n = SUM(r.n) RETURN [rows, n]`, fmt.Sprintf(`[[6,%d]]`, 60-elsewhere))
}

// keepConcurrentWrites adds to rows from a gathering pipeline and from queries. Each addition must count or become a fault.
func (p pipelineUser) keepConcurrentWrites() {
	p.must(placedStream("hits"), `POST /collection {"name":"pages","placement":PLACED(team)}`, fmt.Sprintf(`PUT /pipelines/hits {"text":%q}`,
		`@App:placement('one') @App:acrossRegions('true') CREATE STREAM hits (page STRING); CREATE TABLE pages (_key STRING, n LONG);
		UPDATE pages SET n = pages.n + 1 ON pages._key == page SELECT page FROM hits;`),
		`POST /document/pages {"_key":"a","n":0}`, `POST /streams/hits/messages [{"key":"a","value":{"page":"a"}}]`)
	p.await(`FOR r IN pages RETURN r.n`, `[1]`)
	const rounds = 20
	for range rounds {
		p.must(`POST /streams/hits/messages [{"key":"a","value":{"page":"a"}}]`,
			`POST /cursor {"query":"FOR r IN pages FILTER r._key == 'a' UPDATE r WITH {n: r.n + 100} IN pages"}`)
	}
	err := testplanet.Poll(setupPatience, func() error {
		faults := strings.Count(encode(p.send("GET /streams/hits-faults/messages?after=earliest").body), "has changed since")
		if n := encode(member(p.send("GET /document/pages/a").body, "n")); n != fmt.Sprint(1+101*rounds-faults) {
			return fmt.Errorf("n is %s, with %d faults", n, faults)
		}
		p.t.Logf("%d faults", faults)
		return nil
	})
	if err != nil {
		p.t.Error(err)
	}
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
	err := testplanet.Poll(setupPatience, func() error {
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
	p.must(fmt.Sprintf(`PUT /pipelines/prices {"text":%q}`, priceProgram), `POST /streams/asked/messages [{"value":{"part":"p1"}}]`)
	p.await(`FOR r IN prices RETURN r.price`, `[1]`)
	p.countVisits()
	heal := p.planet.Cut("tok", "")
	for n := 1; n <= 6; n++ {
		p.must(fmt.Sprintf(`POST /streams/asked/messages [{"value":{"part":"p%d"}}]`, n))
	}
	// A pipeline that updates its own shard goes on.
	for n := range 6 {
		room := fmt.Sprint("r", n)
		if placement := (region.Placement{ShardBy: region.KeyField, Shards: 2}); placement.WholeKeys(room)[0] == "s1of2:"+room {
			p.visit(room, room)
			p.awaitText("GET /document/rooms/"+room, `"n":10`)
		}
	}
	p.awaitStatus("prices", "s2of2")
	heal()
	p.await(`FOR r IN prices SORT r.price RETURN r.price`, `[1,1,2,3,4,5,6]`)
	p.awaitText("GET /streams/visits-faults/messages?after=earliest", "could not be searched")
}

func (p pipelineUser) must(requests ...string) {
	p.t.Helper()
	for _, request := range requests {
		if a := p.sendAsClient(request); !a.ok() {
			p.t.Fatalf("layout %s: %s: %d %s", p.name, p.render(request), a.status, encode(a.body))
		}
	}
}

// sendAsClient repeats a request under one key while the server allows that. Machines that starve for two seconds elect another owner.
func (p pipelineUser) sendAsClient(request string) (a answer) {
	if p.size() == 1 {
		return p.send(request)
	}
	key, inDoubt := rand.Text(), false
	_ = testplanet.Poll(p.patience, func() error { // the last answer is the result
		if a = p.send(request, "Idempotency-Key", key); a.status == http.StatusServiceUnavailable && member(a.body, "repeatable") != false {
			inDoubt = inDoubt || member(a.body, "inDoubt") == true
			return io.ErrNoProgress
		}
		return nil
	})
	if inDoubt && a.status == http.StatusConflict { // an earlier attempt has created it
		return success(nil)
	}
	return a
}

func (p pipelineUser) await(query, want string) {
	p.t.Helper()
	err := testplanet.Poll(p.patience, func() error {
		if a := p.send(fmt.Sprintf(`POST /cursor {"query":%q}`, query)); encode(member(a.body, "result")) != want {
			return fmt.Errorf("%s: want %s, got %s", query, want, encode(a.body))
		}
		return nil
	})
	if err != nil {
		p.t.Fatalf("%v\n%s", err, encode(p.send("GET /pipelines").body))
	}
}

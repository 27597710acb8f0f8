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
			p.must(placedStream("scans"), `POST /collection {"name":"parts","placement":PLACED(team)}`,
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
			p.must("POST /streams/scans/messages [" + strings.Join(messages, ",") + "]")
			for _, input := range []string{"scans", "gathered"} {
				p.await(`FOR r IN `+input+`Keyed SORT r._key RETURN CONCAT(r._key, '=', r.price, r.region)`, `["p1=1","p2=2","p3=3","p4=4","p5=5","p6=6"]`)
				for _, table := range []string{"Indexed", "Scanned"} {
					p.await(`FOR r IN `+input+table+` SORT r.n, r.price RETURN r.price`, `[2,4,6,1,3,5]`)
				}
			}
			p.await(`FOR r IN gatheredTotal RETURN [r._key, r.total]`, `[["all",21]]`)
			// Partial totals must not replace each other.
			p.await(`FOR r IN scansTotal COLLECT AGGREGATE n = COUNT(r), total = SUM(r.total) RETURN [n, total]`, fmt.Sprintf(`[[%d,21]]`, max(1, s.shards)))
			p.tryJoin()
		})
	}
	t.Run("cut", func(t *testing.T) { pipelineUser{sites[1].newUser(false), t}.joinWaitsForAShard() })
}

type pipelineUser struct {
	*user
	t *testing.T
}

// deployAll runs one program on the sharded stream, and on the copy that its warning advises.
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
	for input, warnings := range map[string]int{"scans": min(p.shards, 1), "gathered": 0} {
		deployment := fmt.Sprintf(`PUT /pipelines/%s {"text":%q}`, input, strings.ReplaceAll(program, "INPUT", input))
		for _, request := range []string{deployment, "GET /pipelines/" + input} {
			if a := p.send(request); !a.ok() || strings.Count(encode(a.body), "are computed per shard") != warnings {
				p.t.Fatalf("want %d warnings of results per shard: %d %s", warnings, a.status, encode(a.body))
			}
		}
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
	err := poll(setupPatience, func() error {
		if status := encode(p.send("GET /pipelines/prices").body); !strings.Contains(status, "s2of2") {
			return fmt.Errorf("the status does not name the shard: %s", status)
		}
		return nil
	})
	if p.must("DELETE " + links); err != nil {
		p.t.Fatal(err)
	}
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

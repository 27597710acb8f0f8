package failovertest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env/disk/canary"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// awaitGoneFromFiles waits until no file of ams has a text.
func (p returnPlanet) awaitGoneFromFiles(text string) {
	p.Helper()
	p.Eventually(func() error {
		p.Pass(time.Second)
		found, err := canary.Search(p.Machine("ams").Config.Data, text)
		if err == nil && len(found) > 0 {
			err = fmt.Errorf("%s is in %v", text, found)
		}
		return err
	})
}

func TestRecommittedMessagesAreHandledOnce(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		const count = `{"stream": %q, "code": "export default (event, db) => { db.insert('calls', {n: event.value.n}) }"}`
		p.do("ams", "POST /streams/orders", "POST /streams/till?global=false", `POST /collection {"name": "sales"}`, `POST /collection {"name": "calls"}`,
			`PUT /streams/orders/subscriptions/mail {"type": "shared"}`,
			"PUT /functions/global "+fmt.Sprintf(count, "orders"), "PUT /functions/local "+fmt.Sprintf(count, "till"),
			`PUT /pipelines/copy {"text": "@App:placement('everywhere') CREATE STREAM orders (n LONG); CREATE SOURCE sales WITH (type = 'database') (n LONG); `+
				`CREATE TABLE LOCAL seen (n LONG); INSERT INTO seen SELECT n FROM orders; INSERT INTO seen SELECT n FROM sales;"}`)
		p.Settle("shop")
		const seen = "FOR d IN seen SORT d.n RETURN d.n"
		heal := p.evict("ams", `POST /streams/orders/messages [{"value": {"n": 1}}, {"value": {"n": 2}}, {"value": {"n": 3}}]`,
			`POST /document/sales [{"n": 4}, {"n": 5}]`, `POST /streams/till/messages?global=false [{"value": {"n": 0}}]`)
		p.awaitRows("ams", seen, "[1,2,3,4,5]")
		reply := p.Call("ams", "shop", "POST /streams/orders/subscriptions/mail/pull?limit=10&wait=1")
		id := func(i int) string { return returnJSON(returnField(returnField(reply, "result").Items()[i], "id")) }
		p.do("ams", fmt.Sprintf(`POST /streams/orders/subscriptions/mail/ack {"lease": %s, "ids": [%s, %s]}`, returnJSON(returnField(reply, "lease")), id(0), id(2)))
		heal()
		p.awaitRows("syd", seen, "[1,2,3,4,5]")
		p.awaitReturn()
		p.do("ams", `POST /streams/orders/messages [{"value": {"n": 6}}]`, `POST /document/sales {"n": 7}`)
		for _, at := range p.locations {
			p.awaitRows(at, seen, "[1,2,3,4,5,6,7]")
		}
		p.consume("orders", "", `{"n":2} {"n":6}`)
		p.awaitRows("syd", "FOR d IN calls SORT d.n RETURN d.n", "[0,1,2,3,6]")
		p.wantHealth("ams", returnOrphans, false)
	})
}

// A member keeps its subscriptions in a region, but not their copies of messages, nor the rows of materialized queries, that show an erased data subject.
func TestKeptDataOfARegionMissesNoErasure(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnRegion(t)
		p.Failover(returnAfter, "shop.eu")
		p.do("ams", `POST /streams/visits?global=true {"placement": {"by": "_key"}}`,
			`POST /collection {"name": "names", "acrossRegions": true, "materialized": "FOR d IN people COLLECT name = d._key RETURN {name}"}`)
		p.await("ams", `PUT /streams/visits/subscriptions/mail {"type": "shared"}`)
		const message = `{"key": "eu:%s", "value": %[1]q, "due": %d}`
		due := time.Now().Add(10 * time.Second).UnixMilli()
		p.do("ams", fmt.Sprintf(`POST /streams/visits/messages [%s, %s, {"key": "eu:later", "value": "handled"}]`,
			fmt.Sprintf(message, "erasedcanary", due), fmt.Sprintf(message, "bystander", due)))
		p.consume("visits", "", `"handled"`)
		const names = "FOR d IN names SORT d.name RETURN d.name"
		p.awaitRows("ams", names, `["eu:bystander","eu:erasedcanary","eu:later"]`)
		p.Settle("shop", "shop.eu")

		heal := p.evict("ams")
		p.awaitMembers("shop.eu", 2)
		p.await("syd", `POST /regions/eu/erasures {"subject": "eu:erasedcanary", "now": true}`, `"complete":true`)
		p.awaitCopy("shop.eu", heal) // the first delivery must precede the purge
		reply := p.await("ams", "POST /streams/visits/subscriptions/mail/pull?limit=10&wait=1", `"bystander"`)
		if got := returnField(reply, "result"); got.Len() != 1 {
			t.Errorf("the subscription has delivered %s", returnJSON(got))
		}
		if got := returnJSON(p.await("ams", fmt.Sprintf(`POST /cursor {"query": %q}`, names), "eu:bystander")); strings.Contains(got, "erasedcanary") {
			t.Errorf("the materialized query has %s", got)
		}
		p.awaitReturn()
		p.awaitGoneFromFiles(`"erasedcanary"`)
	})
}

// The log of a pipeline that joins a sharded table is the only local stream that an erasure waits for.
func TestLocalDataBesideShards(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "syd")
		p.do("iad", `POST /collection {"name": "users", "placement": {"shardBy": "_key", "shards": 2}}`)
		ana := returnField(p.await("ams", `POST /document/users {"_key": "ana", "mail": "ana-joined"}`), "_key").Str()
		shard, _, _ := strings.Cut(ana, ":")
		p.awaitMembers("shop."+shard, 3)
		p.Failover(returnAfter, "shop."+shard)
		p.do("ams", `POST /collection {"name": "cache", "isLocal": true}`, `POST /document/cache {"_key": "c"}`, "POST /streams/visits?global=false",
			`PUT /pipelines/mails {"text": "@App:placement('everywhere') CREATE STREAM LOCAL visits (user STRING); CREATE TABLE users (_key STRING, mail STRING); `+
				`CREATE SINK lines WITH (type = 'log') (mail STRING); INSERT INTO lines SELECT u.mail AS mail FROM visits AS v JOIN users AS u ON v.user == u._key;"}`,
			`POST /streams/visits/messages?global=false [{"value": {"user": "ana"}}]`)
		const log = "GET /streams/mails-log/messages?global=false&after=earliest"
		p.await("ams", log, "ana-joined")
		p.Settle("shop", "shop."+shard)
		p.evict("ams")()
		p.awaitReturn()
		p.awaitMembers("shop."+shard, 3)
		p.await("ams", "GET /document/cache/c")
		p.await("ams", log, "ana-joined")

		heal := p.evict("ams")
		p.await("syd", fmt.Sprintf(`POST /regions/%s/erasures {"subject": %q, "now": true}`, shard, ana), `"complete":true`)
		f := p.Fabric("ams", "shop")
		p.awaitCopy("shop", func() { f.RefuseWrites("test", "the stream cannot be emptied yet"); heal() })
		p.Pass(5 * time.Second)
		_, err := p.Try("ams", "shop", log)
		p.WantError(err, " 503 ", "is being emptied")
		f.AllowWrites("test")
		p.awaitReturn()
		p.await("ams", log, `"result":[]`)
		p.do("ams", "GET /document/cache/c")
	})
}

package failovertest_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// awaitRefusal waits until a read is refused for a reason. Once the location has refused one, it must refuse all.
func (p returnPlanet) awaitRefusal(at, reason string) {
	p.Helper()
	refused := false
	p.Eventually(func() error {
		_, err := p.Try(at, "shop", "GET /document/notes/n")
		if refused = refused || err != nil; refused {
			p.WantError(err, " 503 ")
		}
		if err == nil || !strings.Contains(err.Error(), reason) {
			return fmt.Errorf("want a refusal with %q: %v", reason, err)
		}
		return nil
	})
}

// wantStatusAtOnce checks that a client with the default retries does not wait to report an absence.
func (p returnPlanet) wantStatusAtOnce(at string) {
	p.Helper()
	c, err := client.New(client.Config{URL: p.URL(at), APIKey: testplanet.Key, Fabric: "shop"})
	p.Must(err)
	defer c.CloseIdle()
	began := time.Now()
	_, err = c.Mesh(p.Ctx())
	if p.WantError(err, "this location was evicted: "); time.Since(began) > time.Second {
		p.Errorf("the status took %v of virtual time", time.Since(began))
	}
}

// returnOnEachLayout runs a test with ams as one machine, and as several.
func returnOnEachLayout(t *testing.T, test func(p returnPlanet, machines []string)) {
	for name, machines := range map[string][]string{"one machine": {"ams"}, "several machines": {"ams/a1", "ams/a2", "ams/a3"}} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				test(returnStart(t, nil, append([]string{"iad", "syd"}, machines...)...), machines)
			})
		})
	}
}

func TestFlappingLocationSaysWhyItWaits(t *testing.T) {
	t.Parallel()
	returnOnEachLayout(t, func(p returnPlanet, machines []string) {
		p.do("ams", `POST /collection {"name": "notes"}`, `POST /document/notes {"_key": "n"}`,
			`POST /collection {"name": "cache", "isLocal": true}`, `POST /document/cache {"_key": "c"}`)
		p.Settle("shop")
		p.evict("ams")()
		p.awaitReturn()
		p.evict("ams", `POST /document/notes {"_key": "unsent"}`)()
		for _, at := range machines {
			p.awaitRefusal(at, "has failed repeatedly")
		}
		p.wantHealth("ams", "was evicted from a fabric", true)
		p.wantStatusAtOnce("ams")
		p.Restart("ams")
		for _, at := range machines {
			_, err := p.Try(at, "shop", "GET /document/notes/n")
			p.WantError(err, " 503 ")
			p.awaitRefusal(at, "has failed repeatedly")
		}
		p.await("syd", "GET /document/notes/unsent")
		p.awaitReturn()
		p.do("ams", "GET /document/cache/c")
		p.wantHealth("ams", "evict", false)
	})
}

func TestLocationWaitsForAnUnfinishedEviction(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnStart(t, nil, "iad", "ams", "lon", "syd", "tok")
		p.do("ams", `POST /collection {"name": "notes"}`, `POST /document/notes {"_key": "n"}`)
		p.Settle("shop")
		heal := p.isolate("ams")
		p.Pass(returnAfter - 5*time.Second)
		p.Stop("lon") // the eviction waits for its mark
		p.Await("ams is leaving", func() bool { return len(p.members("iad", "shop").Leaving()) == 1 })
		heal()
		p.awaitRefusal("ams", "until the eviction of ams is complete")
		p.Start("lon")
		p.awaitReturn()
	})
}

func TestLocalDataOutlivesAnEviction(t *testing.T) {
	t.Parallel()
	returnOnEachLayout(t, func(p returnPlanet, machines []string) {
		p.do("ams", `POST /collection {"name": "cache", "isLocal": true}`, `POST /index?collection=cache {"type": "persistent", "fields": ["n"]}`,
			`POST /document/cache {"_key": "old", "n": 1}`, `POST /collection {"name": "notes"}`, "POST /streams/orders", "POST /streams/till?global=false",
			`PUT /streams/orders/subscriptions/mail {"type": "shared"}`, `PUT /streams/till/subscriptions/mail?global=false {"type": "shared"}`,
			`POST /streams/orders/messages [{"value": "handled"}]`)
		p.consume("orders", "", `"handled"`)
		p.Settle("shop")
		heal := p.evict("ams", `POST /document/cache {"_key": "new", "n": 2}`, `POST /document/notes {"_key": "unsent"}`,
			`POST /streams/till/messages?global=false [{"value": "local"}]`, `POST /streams/orders/messages [{"value": "unsent"}]`)
		p.consume("orders", "", `"unsent"`)
		p.do("syd", `POST /streams/orders/messages [{"value": "missed"}]`)
		heal()
		p.await("syd", "GET /document/notes/unsent")
		p.awaitReturn()
		p.do("ams", `PATCH /document/cache/new {"n": 3}`)
		for _, at := range machines {
			p.awaitRows(at, "FOR d IN cache FILTER d.n > 0 SORT d.n RETURN d.n", "[1,3]")
			p.await(at, "GET /document/notes/unsent")
		}
		p.consume("orders", "", `"missed"`)
		p.do("ams", `POST /streams/till/messages?global=false [{"value": "later"}]`)
		p.consume("till", "&global=false", `"local" "later"`)
	})
}

// consume acknowledges the backlog of the subscription mail at ams.
func (p returnPlanet) consume(stream, options, want string) {
	p.Helper()
	path := "POST /streams/" + stream + "/subscriptions/mail/"
	reply := p.Call("ams", "shop", path+"pull?limit=10&wait=1"+options)
	var values, ids []string
	for _, m := range returnField(reply, "result").Items() {
		values, ids = append(values, returnJSON(returnField(m, "value"))), append(ids, returnJSON(returnField(m, "id")))
	}
	if got := strings.Join(values, " "); got != want {
		p.Fatalf("%s has delivered %s, want %s", stream, got, want)
	}
	p.do("ams", fmt.Sprintf(`%sack?%s {"lease": %s, "ids": [%s]}`, path, strings.TrimPrefix(options, "&"), returnJSON(returnField(reply, "lease")), strings.Join(ids, ",")))
}

func TestSalvagedConflictsStayUntilSeen(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const history = 20 * time.Second
		p := returnStart(t, func(c *node.Config) { c.Limits.HistoryAge = history }, "iad", "ams", "syd")
		p.do("ams", `POST /collection {"name": "notes"}`, `POST /document/notes [{"_key": "a", "v": 0}, {"_key": "b", "v": 0}]`)
		p.Settle("shop")
		heal := p.evict("ams", `PATCH /document/notes/a {"v": 1}`, `PATCH /document/notes/b {"v": 1}`)
		p.do("syd", `PATCH /document/notes/a {"v": 2}`, `PATCH /document/notes/b {"v": 2}`)
		heal()
		p.wantHealth("ams", "nobody has seen them", true)
		p.awaitReturn()
		p.evict("ams")()
		p.awaitReturn()
		wantKept := func(want int) {
			t.Helper()
			p.Eventually(func() error {
				list, _, err := p.Fabric("ams", "shop").Conflicts(p.Ctx(), "notes", "", 10)
				if err == nil && len(list) != want {
					err = fmt.Errorf("%d conflicts are kept, want %d", len(list), want)
				}
				return err
			})
		}
		p.Pass(2 * history)
		wantKept(2)
		p.await("ams", "GET /why/notes/a", "salvaged")
		p.Pass(history / 2)
		wantKept(2)
		wantKept(1)
		p.wantHealth("ams", "nobody has seen them", true)
		p.await("ams", "GET /conflicts", "salvaged")
		p.wantHealth("ams", "nobody has seen them", false)
		wantKept(0)
	})
}

// returnRegion has the region eu at iad, ams and syd, of which tok is an outsider.
func returnRegion(t *testing.T) returnPlanet {
	p := returnStart(t, nil, "iad", "ams", "syd", "tok")
	p.do("iad", `POST /regions {"name": "eu", "locations": ["iad", "ams", "syd"], "outside": "forward"}`,
		`POST /collection {"name": "people", "placement": {"by": "region"}}`)
	p.awaitMembers("shop.eu", 3)
	for _, name := range []string{"erasedcanary", "bystander", "later"} {
		p.await("ams", fmt.Sprintf(`POST /document/people {"_key": %q, "region": "eu", "v": 0}`, name))
	}
	p.Settle("shop", "shop.eu")
	return p
}

func TestErasureDuringAnAbsence(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnRegion(t)
		p.Failover(returnAfter, "shop.eu")
		p.do("ams", `POST /collection {"name": "cache", "isLocal": true}`, `POST /document/cache {"_key": "localcanary"}`,
			"POST /streams/orders", `PUT /streams/orders/subscriptions/mail {"type": "shared"}`)
		heal := p.evict("ams", `PATCH /document/people/eu:erasedcanary {"v": 1}`, `PATCH /document/people/eu:bystander {"v": 1}`,
			`PATCH /document/people/eu:later {"v": 1}`)
		p.awaitMembers("shop.eu", 2)
		p.await("tok", `PATCH /document/people/eu:later {"v": 2}`)
		p.await("syd", `POST /regions/eu/erasures {"subject": "eu:erasedcanary", "now": true}`, `"complete":true`, `"evicted":["ams"]`)
		heal()
		p.await("tok", "GET /document/people/eu:bystander", `"v":1`)
		p.awaitReturn()
		p.awaitRows("ams", "FOR d IN people SORT d._key RETURN d._key", `["eu:bystander","eu:later"]`)
		p.awaitGoneFromFiles("erasedcanary")
		p.do("ams", "GET /document/cache/localcanary", `POST /streams/orders/messages [{"value": "kept"}]`)
		p.consume("orders", "", `"kept"`)

		p.wantHealth("ams", "nobody has seen them", true)
		p.await("syd", `POST /regions/eu/erasures {"subject": "eu:later", "now": true}`, `"complete":true`)
		p.wantHealth("ams", "nobody has seen them", false)
	})
}

func TestRegionRunsWhileItsParentIsCopiedAgain(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnRegion(t)
		if p.members("iad", "shop.eu").Failover().On() {
			t.Fatal("the region must keep its members")
		}
		before, _ := p.Fabric("ams", "shop.eu").Membership()
		heal := p.evict("ams", `PATCH /document/people/eu:bystander {"v": 1}`)
		p.await("tok", `PATCH /document/people/eu:later {"v": 2}`)
		p.await("syd", `POST /collection {"name": "orders", "placement": {"by": "region"}}`)
		p.await("syd", `POST /document/orders {"_key": "o", "region": "eu"}`)
		heal()
		p.awaitReturn()
		p.await("ams", "GET /document/orders/eu:o")
		for _, at := range p.locations {
			p.awaitRows(at, "FOR d IN people SORT d._key RETURN d.v", "[1,0,2]")
		}
		if after, _ := p.Fabric("ams", "shop.eu").Membership(); after != before {
			t.Error("the region was copied again")
		}
	})
}

// ams has stored that the write of a trigger goes to its own copy of the region, and is lost before it makes that write.
func TestTriggerLeavesAFailedMemberOfItsRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnRegion(t)
		p.Failover(returnAfter, "shop.eu")
		p.do("ams", "POST /streams/visits",
			`PUT /functions/greet {"stream": "visits", "code": "export default (event, db) => { db.insert('people', {region: 'eu', v: 9}) }"}`)
		p.Pass(2 * time.Second)
		var undo []func()
		for _, other := range []string{"iad", "syd", "tok"} {
			undo = append(undo, p.Delay("ams", other, time.Second))
		}
		p.do("ams", `POST /streams/visits/messages [{"value": 1}]`)
		p.Pass(1500 * time.Millisecond)
		heal := p.evict("ams")
		const greeted = "FOR d IN people FILTER d.v == 9 RETURN 1"
		p.awaitRows("syd", greeted, "[1]")
		for _, do := range append(undo, heal) {
			do()
		}
		p.awaitMembers("shop.eu", 3)
		p.awaitReturn()
		p.awaitRows("ams", greeted, "[1]")
	})
}

func TestRegionsGoOnWithoutAListedLocation(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := returnRegion(t)
		p.Failover(returnAfter, "shop.eu")
		heal := p.evict("ams")
		p.awaitMembers("shop.eu", 2)
		p.do("syd", `POST /regions {"name": "nl", "locations": ["ams", "syd", "tok"], "outside": "forward"}`, `POST /document/people {"_key": "jan", "region": "nl"}`)
		_, err := client.Application{Client: p.Client("tok", "shop")}.Apply(p.Ctx(), client.ApplyRequest{Definition: []byte(`{"migrations": [{"name": "001",
			"language": "c8ql", "code": "FOR d IN people FILTER d._key > @after SORT d._key LIMIT @limit UPDATE d WITH {m: 1} IN people RETURN d._key"}]}`)})
		p.Must(err)
		p.do("syd", `POST /collection {"name": "orders", "placement": {"shardBy": "customer", "shards": 2}}`, `POST /document/orders {"customer": "jan"}`)
		heal()
		p.awaitReturn()
		p.awaitRows("ams", "FOR d IN people RETURN d.m", "[1,1,1,1]")
		p.awaitRows("ams", "FOR d IN orders RETURN d.customer", `["jan"]`)
	})
}

package node_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// startOutsider starts a planet in which nyc is outside the region eu. fra is nearer to it than lon.
func startOutsider(t *testing.T, members ...string) routedFabric {
	f := routedFabric{createRegionFabric(startRegionPlanet(t), "shop", client.Region{Name: "eu", Locations: members, Outside: "forward"})}
	f.expect(200, "", `lon POST /collection {"name":"people","placement":{"by":"region"}}`)
	f.expect(202, "", `lon POST /streams/clicks {"placement":{"by":"_key"}}`)
	f.awaitReplication()
	testplanet.Await(t, "nyc hears the others", func() bool {
		return !slices.ContainsFunc(f.planet.Node("nyc").AllLocations(), func(l api.Location) bool { return l.State != "up" })
	})
	if by := f.expect(404, "", "nyc GET /document/people/eu:none").header.Get("X-Gdn-Region"); by != "fra" {
		t.Fatalf("the nearest member is %s", by)
	}
	return f
}

// awaitReach waits until the calls of nyc reach fra, or fail without being sent.
func (f routedFabric) awaitReach(reachable bool) {
	f.t.Helper()
	testplanet.Await(f.t, "nyc notices the state of its link to fra", func() bool {
		_, err := f.directory("nyc").CallAt(testplanet.Ctx(f.t), "fra", f.ref("eu"), "none", nil)
		return strings.Contains(err.Error(), map[bool]string{true: "does not know the method", false: "cannot be reached"}[reachable])
	})
}

func (f routedFabric) cutFrankfurtFrom(others ...string) {
	for _, other := range others {
		f.planet.Cut("fra", other)
	}
}

// keyedWrites insert five people, and publish one message.
var keyedWrites = []string{
	`/document/people {"region":"eu"}`,
	`/document/people [{"region":"eu"},{"region":"eu"}]`,
	`/cursor?region=eu {"query":"INSERT {region: 'eu'} INTO people RETURN NEW._key"}`,
	`/streams/clicks/messages [{"key":"eu:a","value":1}]`,
	`/functions/enrol/call?region=eu {}`,
}

// sendKeyedWrites returns the results, without the statistics that differ in a repeat.
func (f routedFabric) sendKeyedWrites(location string) (results []string) {
	for i, write := range keyedWrites {
		path, body, _ := strings.Cut(write, " ")
		reply := f.send(location, "POST", path, body, "Idempotency-Key", fmt.Sprint(i))
		if result := reply.field("result"); !result.IsNull() {
			reply.body = result.String()
		}
		results = append(results, reply.body)
	}
	return results
}

func TestRepeatsFollowARegion(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		members []string
		to      string
		evict   bool
	}{
		"to another location": {[]string{"fra"}, "lon", false},
		"to the outsider":     {[]string{"fra"}, "nyc", false},
		"after an eviction":   {[]string{"lon", "fra"}, "lon", true},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				f := startOutsider(t, c.members...)
				f.expect(200, "", `nyc PUT /functions/enrol {"code":"export default (_, db) => db.insert('people', {region: 'eu'})"}`)
				first := f.sendKeyedWrites("nyc")
				if c.evict {
					f.awaitReplication()
					f.cutFrankfurtFrom("lon", "nyc")
					f.awaitReach(false)
					for _, result := range f.sendKeyedWrites("nyc") {
						expectContains(t, result, `"inDoubt":true`)
					}
				}
				_, err := f.regions("nyc").Update(testplanet.Ctx(t), "eu", client.RegionChange{Locations: []string{c.to}, Force: c.evict})
				f.must(err)
				for _, location := range []string{"nyc", c.to} {
					if repeated := f.sendKeyedWrites(location); !slices.Equal(repeated, first) {
						t.Errorf("at %s:\n%q\nwant\n%q", location, repeated, first)
					}
				}
				f.expect(200, `"count":5`, c.to+" GET /collection/people/count")
				if got := f.clicksAt(c.to); len(got) != 1 {
					t.Errorf("messages: %v", got)
				}
			})
		})
	}
}

// clicksAt returns the keys of the messages at a member, in its order.
func (f routedFabric) clicksAt(location string) (keys []string) {
	for _, m := range f.expect(200, "", location+" GET /streams/clicks/messages?after=earliest", region.Header, "eu").field("result").Items() {
		key, _ := m.Get("key")
		keys = append(keys, key.Str())
	}
	return keys
}

// dialProducer opens a WebSocket at nyc. publish returns the answer, or why the connection has ended.
func (f routedFabric) dialProducer() (publish func(key string) string) {
	address := f.planet.Node("nyc").URL() + "/_ws/ws/v2/producer/persistent/demo/shop/clicks"
	conn, _, err := websocket.Dial(testplanet.Ctx(f.t), address, &websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"apikey " + key}}})
	f.must(err)
	f.t.Cleanup(func() { _ = conn.CloseNow() })
	return func(key string) string {
		f.must(conn.Write(testplanet.Ctx(f.t), websocket.MessageText, []byte(`{"payload":"MQ==","key":"`+key+`"}`)))
		_, answer, err := conn.Read(testplanet.Ctx(f.t))
		return fmt.Sprint(string(answer), err)
	}
}

// producers returns a function for each protocol that publishes at nyc without a session token.
func (f routedFabric) producers() []func(key string) {
	socket := f.dialProducer()
	device := f.connectDevice("nyc", "shop", true)
	post := func(key string, header ...string) {
		f.expect(202, "", `nyc POST /streams/clicks/messages [{"key":"`+key+`","value":1}]`, header...)
	}
	return []func(string){
		func(key string) { post(key) },
		func(key string) { post(key, "Idempotency-Key", key) },
		func(key string) { device.publishRetained("clicks/"+key, 1, true) },
		func(key string) { expectContains(f.t, socket(key), "messageId") },
	}
}

func TestProducersAtAnOutsiderKeepTheirOrder(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "lon", "fra")
		producers := f.producers()
		var want []string
		publish := func() {
			for _, produce := range producers {
				want = append(want, fmt.Sprint("eu:", len(want)))
				produce(want[len(want)-1])
			}
		}
		undoDelay := f.planet.Delay("fra", "lon", time.Second)
		publish()
		heal := f.planet.Cut("fra", "nyc")
		f.awaitReach(false)
		publish() // lon must first get the messages of fra
		f.cutFrankfurtFrom("lon")
		publish()
		heal()
		f.awaitReach(true)
		publish() // fra is nearer, but cannot get the messages of lon
		undoDelay()
		f.planet.Network.HealAll()
		f.awaitReplication()
		for _, member := range []string{"lon", "fra"} {
			if got := f.clicksAt(member); !slices.Equal(got, want) {
				t.Errorf("at %s: %v", member, got)
			}
		}
	})
}

// The only copy of a write is at a member that is cut off, evicted and admitted again.
func TestRegionOutlivesAMemberWithUnreplicatedWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "lon", "fra")
		const insert = `nyc POST /document/people {"region":"eu"}`
		f.cutFrankfurtFrom("lon")
		f.expect(202, "", insert, "Idempotency-Key", "repeated")
		f.expect(202, "", `nyc POST /document/people {"_key":"last","region":"eu"}`)
		const publish = `nyc POST /streams/clicks/messages [{"key":"eu:a","value":1}]`
		f.expect(202, "", publish)
		f.cutFrankfurtFrom("nyc")
		f.awaitReach(false)
		f.expect(202, "", insert, "Idempotency-Key", "new")
		f.expect(503, `"inDoubt":true`, insert, "Idempotency-Key", "repeated")
		f.expect(503, "would overtake", publish)
		f.expect(503, "would overtake", `nyc POST /batch/atomic {"operations":[{"op":"publish","stream":"clicks","key":"eu:a","value":1}]}`)
		if answer := f.dialProducer()("eu:a"); strings.Contains(answer, "messageId") || len(f.clicksAt("lon")) > 0 {
			t.Errorf("the message of a WebSocket has overtaken an earlier one: %s", answer)
		}
		f.expect(202, "", publish, "Selvedge-Consistency", "eventual")
		f.expect(200, "", `nyc PATCH /regions/eu {"locations":["lon"],"force":true}`)
		testplanet.Await(t, "messages go on", func() bool {
			return f.send("nyc", "POST", "/streams/clicks/messages", `[{"key":"eu:a","value":1}]`).status == 202
		})
		f.expect(202, "", insert, "Idempotency-Key", "repeated")
		f.planet.Network.HealAll()
		f.expect(200, "", `nyc PATCH /regions/eu {"locations":["lon","fra"]}`)
		testplanet.Await(t, "fra commits its writes again", func() bool { return f.send("lon", "GET", "/document/people/eu:last", "").status == 200 })
		f.expect(200, `"count":3`, "lon GET /collection/people/count")
	})
}

func TestMemberWithoutWritesAnswersRepeats(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "fra")
		f.expect(200, "", `nyc PUT /functions/enrol {"code":"export default (_, db) => db.insert('people', {region: 'eu'})"}`)
		first := f.sendKeyedWrites("nyc")
		f.open("fra", "eu").RefuseWrites("test", "it is leaving")
		for _, location := range []string{"nyc", "fra"} {
			if repeated := f.sendKeyedWrites(location); !slices.Equal(repeated, first) {
				t.Errorf("at %s:\n%q\nwant\n%q", location, repeated, first)
			}
		}
		f.expect(503, "read-only", `fra POST /document/people {"region":"eu"}`, "Idempotency-Key", "new")
	})
}

// The requests that a location has run as a member are unknown to its router.
func TestFormerMemberForwardsOnlyBehindItsOwnWrites(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "lon", "fra")
		insert := func(header ...string) regionReply {
			return f.send("fra", "POST", "/document/people", `{"region":"eu"}`, append(header, "Idempotency-Key", "once")...)
		}
		publish := func(header ...string) regionReply {
			return f.send("fra", "POST", "/streams/clicks/messages", `[{"key":"eu:a","value":1}]`, header...)
		}
		lon := f.planet.Node("lon")
		lon.Deafen("demo", "shop.eu", true)
		first := insert()
		if message := publish(); first.status != 202 || message.status != 202 {
			t.Fatal(first.body, message.body)
		}
		f.must(f.planet.Node("fra").Delist(testplanet.Ctx(t), "demo", "shop.eu", "fra"))
		testplanet.Await(t, "fra is an outsider", func() bool { return !f.listed("fra")[0].Member })
		for _, send := range []func(...string) regionReply{insert, publish} {
			if reply := send("Selvedge-Deadline", "500ms"); reply.status < 500 {
				t.Fatalf("lon has answered without the writes of fra: %s", reply.body)
			}
		}
		lon.Deafen("demo", "shop.eu", false)
		testplanet.Await(t, "the repeat gets the first reply", func() bool { return insert().body == first.body })
		f.expect(200, `"count":1`, "lon GET /collection/people/count")
	})
}

func TestLeasesOfAFormerMemberAreNotFound(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "fra")
		f.expect(202, "", `nyc POST /document/people [{"region":"eu"},{"region":"eu"}]`)
		cursor := f.expect(201, "", `nyc POST /cursor?region=eu {"query":"FOR p IN people RETURN p","batchSize":1}`).field("id").Str()
		transaction, _ := f.expect(201, "", `nyc POST /transaction/begin?region=eu {"collections":{"write":["people"]}}`).field("result").Get("id")
		f.expect(200, "", `nyc PATCH /regions/eu {"locations":["lon"]}`)
		f.awaitReplication()
		f.expect(404, "cursor-not-found", "nyc PUT /cursor/"+cursor)
		f.expect(404, "transaction-not-found", "nyc PUT /transaction/"+transaction.Str())
	})
}

func TestErrorsOfASilentRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := startOutsider(t, "fra")
		f.sendKeyedWrites("nyc")
		const query = `nyc POST /cursor?region=eu {"query":"FOR p IN people RETURN p","batchSize":1}`
		cursor := f.expect(201, "", query).field("id").Str()
		for _, method := range []string{"command", "request", "rows.1"} {
			rawCall(method).Handle(f.directory("fra"), func(context.Context, regional.Inbound, []byte) ([]byte, error) {
				<-t.Context().Done()
				return nil, nil
			})
		}
		lostBatch := f.expect(503, `"region":"eu"`, "nyc PUT /cursor/"+cursor, "Selvedge-Deadline", "700ms")
		expectContains(t, lostBatch.body, `"inDoubt":true`) // the cursor may have advanced
		for read, status := range map[string]int{"nyc GET /document/people/eu:a": 503, "nyc GET /export/people": 504, query: 504} {
			if reply := f.expect(status, `"region":"eu"`, read, "Selvedge-Deadline", "700ms"); strings.Contains(reply.body, `"inDoubt"`) {
				t.Errorf("%s: %s", read, reply.body)
			}
		}
		const insert = `nyc POST /document/people {"region":"eu"}`
		for write, status := range map[string]int{insert: 503, `nyc POST /cursor?region=eu {"query":"INSERT {region: 'eu'} INTO people"}`: 504} {
			expectContains(t, f.expect(status, `"region":"eu"`, write, "Selvedge-Deadline", "700ms").body, `"inDoubt":true`)
		}
		f.cutFrankfurtFrom("nyc")
		f.awaitReach(false)
		for _, request := range []string{insert, query, `nyc POST /document/people {"region":"eu","text":"` + strings.Repeat("x", 5000) + `"}`} {
			f.expect(503, `"region":"eu"`, request)
		}
		f.expect(503, `"region":"eu"`, insert, "Idempotency-Key", "0")
	})
}

package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// TestRegionsDuringCuts gives each subtest a fabric whose anchor is fra.
func TestRegionsDuringCuts(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(cutFabric){
		"session":    cutFabric.sessionWaitsForANewRegion,
		"erasure":    cutFabric.erasureExtendsTheSession,
		"output":     cutFabric.outputFollowsAMove,
		"trigger":    cutFabric.messageWaitsForASecondCopy,
		"eviction":   cutFabric.evictionEndsInANewRegion,
		"collection": cutFabric.collectionIsPlacedOrPlain,
		"shard":      cutFabric.shardIsCreatedOnce,
		"doubt":      cutFabric.creationInDoubtHoldsItsName,
		"keeper":     cutFabric.subscriptionStaysAtItsKeeper,
		"takeover":   cutFabric.twoAnchorsCreateOneRegion,
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Run(t, func(t *testing.T) {
				f := cutFabric{routedFabric{createRegionFabric(startRegionPlanet(t), name, euAndUS("forward")...)}}
				f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"_key"}}`)
				f.awaitReplication()
				defer f.heal()
				test(f)
			})
		})
	}
}

type cutFabric struct{ routedFabric }

func (f cutFabric) isolate(location string) {
	for _, other := range []string{"fra", "lon", "nyc"} {
		if other != location {
			f.planet.Cut(location, other)
		}
	}
}

func (f cutFabric) heal() {
	f.planet.Network.HealAll()
	f.awaitReplication()
	testplanet.Await(f.t, "all locations hear each other", func() bool {
		return !slices.ContainsFunc([]string{"fra", "lon", "nyc"}, func(name string) bool {
			return slices.ContainsFunc(f.planet.Node(name).AllLocations(), func(l api.Location) bool { return l.State != "up" })
		})
	})
}

// impatient returns the headers of a request that continues the session of a reply, and is expected to time out.
func (r regionReply) impatient() []string {
	return []string{"Selvedge-Session", r.header.Get("Selvedge-Session"), "Selvedge-Deadline", "200ms"}
}

func (f cutFabric) sessionWaitsForANewRegion() {
	f.expect(200, "", "fra DELETE /regions/eu")
	f.awaitReplication()
	f.isolate("nyc")
	created := f.expect(201, "", `fra POST /regions {"name":"de","locations":["fra"],"outside":"forward"}`)
	inserted := f.expect(202, "", `lon POST /document/people {"_key":"de:ana"}`, created.impatient()[:2]...)
	const query = `nyc POST /cursor {"query":"FOR p IN people RETURN p._key"}`
	f.expect(201, `"result":[]`, query)
	for _, reply := range []regionReply{inserted, f.expect(200, "", "fra GET /document/people/de:ana")} {
		for _, read := range []string{query, "nyc GET /document/people/de:ana", "nyc GET /collection/people/count", "nyc GET /regions"} {
			f.expect(504, "", read, reply.impatient()...)
		}
	}
	f.heal()
	f.expect(201, "de:ana", query, inserted.impatient()[:2]...)
}

func (f cutFabric) erasureExtendsTheSession() {
	f.expect(202, "", `fra POST /document/people [{"_key":"eu:ana"},{"_key":"us:bob"}]`)
	var moved string
	testplanet.Await(f.t, "bob moves", func() bool {
		moved = f.send("nyc", "POST", "/regions/us/moves", `{"subject":"us:bob","to":"eu"}`).field("result.movedTo").Str()
		return moved != ""
	})
	f.awaitReplication()
	f.isolate("lon")
	for i, reply := range []regionReply{
		f.expect(202, "", `fra POST /regions/eu/erasures {"subject":"eu:ana"}`),
		f.expect(202, "", `nyc POST /regions/eu/erasures {"subject":"eu:ana"}`),
		f.expect(410, "", "fra GET /document/people/eu:ana"),
		f.expect(410, "", "nyc GET /document/people/eu:ana"),
		f.expect(410, "", `fra PATCH /document/people/eu:ana {}`),
		f.send("fra", "POST", "/document/people", `[{"_key":"eu:ana"}]`),
		f.send("fra", "PUT", "/document/people?onlyget=true", `["eu:ana"]`),
	} {
		if got := f.send("lon", "GET", "/document/people/eu:ana", "", reply.impatient()...); got.status != 504 {
			f.t.Errorf("after reply %d, %s: %d %s", i, reply.body, got.status, got.body)
		}
	}
	erased := f.expect(202, "", `nyc POST /regions/us/erasures {"subject":"us:bob"}`)
	f.expect(504, "", "lon GET /document/people/"+moved, erased.impatient()...)
	if strings.Contains(erased.body, `"seen"`) {
		f.t.Errorf("the receipt has version vectors: %s", erased.body)
	}
}

func (f cutFabric) outputFollowsAMove() {
	f.expect(202, "", "fra POST /streams/sales?global=true")
	f.expect(200, "", `fra PUT /functions/sell {"code":"export default (e, db) => db.publish('sales', e)"}`)
	f.awaitReplication()
	sell := func(location, item string) {
		f.expect(200, "", location+` POST /functions/sell/call "`+item+`"`, region.Header, "us")
		awaitRead(f.regionFabric, "lon", "/streams/sales/messages?after=earliest", item)
	}
	sell("nyc", "apple")
	f.expect(200, "", `fra PATCH /regions/us {"locations":["lon"]}`)
	f.isolate("nyc")
	sell("lon", "banana")
	f.isolate("lon")
	sell("lon", "cherry")
	sell("lon", "damson")
	if sales := f.expect(200, "", "lon GET /streams/sales/messages?after=earliest"); sales.field("result").Len() != 4 {
		f.t.Errorf("want each sale once: %s", sales.body)
	}
}

func (f cutFabric) messageWaitsForASecondCopy() {
	f.expect(201, "", `fra POST /regions {"name":"de","locations":["fra","lon"],"outside":"forward"}`)
	f.open("lon", "de")
	f.expect(202, "", "fra POST /streams/jobs?global=true")
	f.expect(200, "", `fra PUT /functions/add {"code":"export default (e, db) => db.insert('people', e.value)","stream":"jobs"}`)
	f.awaitReplication()
	f.isolate("lon")
	f.expect(202, "", `fra POST /streams/jobs/messages [{"key":"a","value":{"_key":"de:ana"}},{"key":"a","value":{"_key":"de:bob"}},{"key":"b","value":{"_key":"de:eve"}}]`)
	awaitRead(f.regionFabric, "fra", "/document/people/de:eve", `"_rev"`)
	f.expect(404, "", "fra GET /document/people/de:bob") // it follows a message that is not acknowledged
	f.heal()
	awaitRead(f.regionFabric, "lon", "FOR p IN people SORT p._key RETURN p._key", `["de:ana","de:bob","de:eve"]`)
}

func (f cutFabric) evictionEndsInANewRegion() {
	f.isolate("nyc") // it never learns of the region
	f.expect(201, "", `fra POST /regions {"name":"de","locations":["fra","lon"]}`)
	f.open("lon", "de")
	f.isolate("lon")
	f.expect(200, "", `fra PATCH /regions/de {"locations":["fra"],"force":true}`)
	testplanet.Await(f.t, "the eviction ends", func() bool { return len(f.open("fra", "de").Status().Members.Counted()) == 1 })
}

func (f cutFabric) collectionIsPlacedOrPlain() {
	const placed = `fra POST /collection {"name":"%s","placement":{"by":"_key"}}`
	f.isolate("nyc")
	f.expect(200, "", `nyc POST /collection {"name":"orders"}`)
	f.expect(202, "", `nyc POST /document/orders {"_key":"eu:ana"}`)
	f.expect(202, "", `fra POST /streams/clicks {"placement":{"by":"_key"}}`, "Selvedge-Deadline", "")
	f.heal()
	f.expect(409, "", fmt.Sprintf(placed, "orders"))
	f.expect(200, "", "fra GET /document/orders/eu:ana")
	if regionschema.HasUnplaced(f.planet.Fabric("fra", f.name)) {
		f.t.Error("rows of a placed collection are outside its regions")
	}

	leftByCrash := fabric.Properties{Extra: map[string]string{"v1 visits 00000001 ffffffffffffffff": `{"here":["us"]}`}}
	f.must(f.planet.Fabric("fra", f.name).SchemaUpdate(testplanet.Ctx(f.t), fabric.SetProperties(fabric.ReservationsCollection, leftByCrash)))
	f.expect(409, "with a placement", `fra POST /collection {"name":"visits"}`)
	f.expect(409, "with a placement", `fra POST /collection {"name":"visits","placement":{"shardBy":"_key","shards":2}}`)
	f.expect(200, "", fmt.Sprintf(placed, "visits"))
	f.expect(200, "", "fra DELETE /collection/visits")
	f.expect(200, "", `fra POST /collection {"name":"visits"}`)
}

func (f cutFabric) shardIsCreatedOnce() {
	const create = `fra POST /regions {"name":"s1of2","locations":["fra"]}`
	f.isolate("nyc")
	f.expect(200, "", `nyc POST /collection {"name":"pages","placement":{"shardBy":"_key","shards":2}}`)
	f.expect(503, "nyc", create)
	f.heal()
	f.expect(409, "", create)
	f.expect(201, `"locations":["lon"]`, `fra POST /regions {"name":"s1of3","locations":["lon"]}`)
}

func (f cutFabric) creationInDoubtHoldsItsName() {
	f.must(f.planet.Node("fra").LeaveCreationInDoubt(testplanet.Ctx(f.t), f.ref("de"), "nyc"))
	f.isolate("nyc")
	const create = `lon POST /regions {"name":"de","locations":["lon"]}`
	f.expect(503, "nyc", create)
	f.heal()
	f.expect(201, "", create)
}

func (f cutFabric) twoAnchorsCreateOneRegion() {
	f.isolate("nyc")
	f.must(f.planet.Node("nyc").SetAnchor(testplanet.Ctx(f.t), "demo", f.name, "nyc", true))
	f.expect(201, "", `fra POST /regions {"name":"de","locations":["fra"]}`)
	f.expect(503, "anchor", `nyc POST /regions {"name":"de","locations":["nyc"]}`, "Selvedge-Deadline", "4s")
	f.heal()
	f.expect(200, `"locations":["fra"]`, "nyc GET /regions/de")
	f.expect(201, "", `nyc POST /regions {"name":"ca","locations":["nyc"]}`)
}

func TestStrongWritesOutliveAFollowerWhileAlone(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "syd", "fra/a1", "fra/a2", "fra/a3")
		createFabric(p, "shop")
		p.Fabric("syd", "shop")
		owner := p.Owner("fra")
		shop, follower := p.Client(owner, "shop"), p.Peers(owner)[0]
		_, err := shop.CreateCollection(p.Ctx(), client.CollectionSpec{Name: "lamps", Strong: client.HomeDocument})
		p.Must(err)
		write := func() bool {
			_, err := shop.Insert(p.Ctx(), "lamps", struct{}{}, client.WriteOptions{})
			return err == nil
		}
		moveFabric(p, "shop", follower)
		p.Await("a strong write succeeds", write)
		p.Stop("syd")
		p.Stop(follower)
		p.Await("the owner takes strong writes", write)
		p.Start(follower)
		moveFabric(p, "shop", follower)
		p.Await("the restarted follower takes strong writes", write)
	})
}

// An outsider must not begin its subscription again at a new member, while the one that has it is silent.
func (f cutFabric) subscriptionStaysAtItsKeeper() {
	s := &spreadSession{regionFabric: f.regionFabric}
	s.expect(`fra POST /streams/jobs {"placement":{"by":"_key"}}`, 202, "")
	s.expect(`fra PUT /streams/jobs/subscriptions/own {}`, 200, "")
	s.expect(`fra POST /streams/jobs/messages [{"key":"us:a","value":1}]`, 202, "")
	s.drain("fra", "own", "1")
	s.expect(`fra PATCH /regions/us {"locations":["lon","nyc"]}`, 200, "")
	s.awaitReplication()
	f.isolate("nyc")
	if pulled := s.send("fra", "POST", "/streams/jobs/subscriptions/own/pull", "", "Selvedge-Deadline", "2500ms"); pulled.status < 500 {
		f.t.Errorf("a pull gets %d %s", pulled.status, pulled.body)
	}
	f.heal()
	s.drain("fra", "own", "")
}

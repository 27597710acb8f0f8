package node_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

const (
	twoShards   = `"placement":{"shardBy":"_key","shards":2}`
	uniqueEmail = `"invariants":{"unique":[["email"]]}`
	activeState = `"state":"active"`
)

// keyInShard returns a whole key of the first or second of two shards, whose bare key begins with name.
func keyInShard(shard int, name string) string {
	placement := region.Placement{ShardBy: region.KeyField, Shards: 2}
	for ; ; name += "x" {
		if key := placement.WholeKeys(name)[0]; strings.HasPrefix(key, region.ShardName(shard, 2)) {
			return key
		}
	}
}

func userInShard(shard int, name, email string) string {
	return fmt.Sprintf(`{"_key":%q,"email":%q}`, keyInShard(shard, name), email)
}

func regionsShardPromises(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "shardpromises")
	sendAtFra(f, "POST", "/collection", `{"name":"users",`+twoShards+`,`+uniqueEmail+`}`)
	awaitRead(f, "fra", "/collection/users/properties", activeState)
	f.awaitReplication()
	if indexes := sendAtFra(f, "GET", "/index?collection=users", ""); strings.Contains(indexes, schema.Tokens) {
		t.Error(indexes)
	}
	insertOneAddress(t, "users", f.client("fra"), f.client("lon"), f.client("nyc"))
	checkUniqueWritePaths(f)
	checkFreedValues(f)
	checkStoredDuplicates(f)
	checkShardReferences(f)
}

// insertOneAddress inserts one address eight times at once.
func insertOneAddress(t *testing.T, collection string, clients ...*client.Client) {
	var inserts sync.WaitGroup
	var stored atomic.Int64
	for i := range 8 {
		inserts.Go(func() {
			row := map[string]string{"_key": fmt.Sprint("racer", i), "email": "wanted", "region": []string{"eu", "us"}[i%2]}
			if _, err := clients[i%len(clients)].Insert(testplanet.Ctx(t), collection, row, client.WriteOptions{}); err == nil {
				stored.Add(1)
			} else if !strings.Contains(err.Error(), "has the same value") {
				t.Error(err)
			}
		})
	}
	if inserts.Wait(); stored.Load() != 1 {
		t.Errorf("%d inserts of one address into %s succeeded", stored.Load(), collection)
	}
}

func checkUniqueWritePaths(f regionFabric) {
	t, twin, second := f.t, userInShard(2, "twin", "a"), []string{region.Header, "s2of2"}
	sendAtFra(f, "POST", "/document/users", userInShard(1, "ana", "a"))
	expectContains(t, f.expectStatus(409, "fra", "POST", "/document/users", twin).body, keyInShard(1, "ana"))
	if body := sendAtFra(f, "POST", "/document/users", "["+userInShard(2, "bo", "b")+","+twin+","+userInShard(2, "cy", "c")+"]"); strings.Count(body, `"errorNum":1210`) != 1 {
		t.Error(body)
	}
	f.expectStatus(409, "fra", "PATCH", "/document/users/"+keyInShard(2, "bo"), `{"email":"a"}`)
	f.expectStatus(409, "fra", "POST", "/document/users", userInShard(1, "twin", "c"))
	f.expectStatus(409, "fra", "POST", "/cursor", bodyWithText("query", "INSERT "+twin+" INTO users", ""), second...)
	const source = `export default (user, db) => { try { db.insert("users", user) } catch (e) { return "caught " + e.code } }`
	sendAtFra(f, "PUT", "/functions/join", bodyWithText("code", source, ""))
	expectContains(t, sendAtFra(f, "POST", "/functions/join/call", twin, second...), "caught unique-violated")
}

func checkFreedValues(f regionFabric) {
	sendAtFra(f, "PATCH", "/document/users/"+keyInShard(1, "ana"), `{"email":"other"}`)
	sendAtFra(f, "POST", "/document/users", userInShard(2, "twin", "a"))
	sendAtFra(f, "DELETE", "/document/users/"+keyInShard(2, "twin"), "")
	sendAtFra(f, "POST", "/document/users", userInShard(1, "twin", "a"))
	f.awaitReplication()
	sendAtFra(f, "PUT", "/collection/users/truncate", "")
	sendAtFra(f, "POST", "/document/users", userInShard(2, "twin", "a"))
	sweep := func() (keys string) {
		for _, shard := range []string{"s1of2", "s2of2"} {
			for _, location := range []string{"fra", "lon", "nyc"} {
				f.awaitReplication()
				f.must(fabric.Reservations{Fabric: f.open(location, shard)}.Sweep(testplanet.Ctx(f.t)))
			}
			keys += reservationRecords(f, f.open("nyc", shard))
		}
		return keys
	}
	if left := sweep(); strings.Count(left, ":r") != 1 {
		f.t.Errorf("one value is in use: %s", left)
	}
	sendAtFra(f, "PUT", "/collection/users/properties", `{"invariants":null}`)
	if left := sweep(); left != "" {
		f.t.Errorf("no key is declared: %s", left)
	}
}

func reservationRecords(f regionFabric, scope *fabric.Fabric) (records string) {
	f.awaitReplication()
	v := scope.View()
	defer func() { _ = v.Close() }()
	f.must(v.Each(fabric.UniqueValuesCollection, "", false, func(d fabric.Document) bool {
		records += d.Key + string(d.Text) + "\n"
		return true
	}))
	return records
}

func checkStoredDuplicates(f regionFabric) {
	const properties = "/collection/old/properties"
	sendAtFra(f, "POST", "/collection", `{"name":"old",`+twoShards+`}`)
	rows := []string{userInShard(1, "ana", "a"), userInShard(2, "twin", "a")}
	for i := range 2*spanning.PageSize + 400 { // each registrar needs two pages of the first shard
		rows = append(rows, userInShard(1, fmt.Sprint(i), fmt.Sprint(i)))
	}
	sendAtFra(f, "POST", "/document/old", "["+strings.Join(rows, ",")+"]")
	f.expectStatus(409, "fra", "PUT", properties, "{"+uniqueEmail+"}")

	// This is the definition of a version that knew no reservations.
	parent := f.planet.Fabric("fra", f.name)
	old, _ := parent.Collection("old")
	const promises = `{"owner":1,"invariants":{"unique":[["email"]]},"numbers":{"unique(email)":7}}`
	declared, _ := old.Definition.Apply(old.Definition.VersionedPatch(schema.WithOption(value.Object(), schema.ExtraPromises, promises), parent.Status().Members.Created()))
	f.must(parent.SchemaUpdate(testplanet.Ctx(f.t), fabric.CopyDefinitions([]*schema.Definition{declared})))
	awaitRead(f, "fra", properties, `"brokenBy":{"count":1,"keys":["`+keyInShard(2, "twin")+`"]}`)
	expectContains(f.t, sendAtFra(f, "GET", properties, "", region.Header, "s1of2"), `"state":"pending"`)
	sendAtFra(f, "DELETE", "/document/old/"+keyInShard(2, "twin"), "")
	awaitRead(f, "fra", properties, activeState)
	for i := range rows[2:] {
		rows[2+i] = userInShard(2, fmt.Sprint(i), fmt.Sprint(i))
	}
	if refused := strings.Count(sendAtFra(f, "POST", "/document/old", "["+strings.Join(rows[1:], ",")+"]"), `"errorNum":1210`); refused != len(rows)-1 {
		f.t.Errorf("%d of %d stored values are refused", refused, len(rows)-1)
	}
}

func checkShardReferences(f regionFabric) {
	const references = `,"invariants":{"reference":{"buyer":"users","seller":"users"}}}`
	sendAtFra(f, "POST", "/collection", `{"name":"orders","placement":{"shardBy":"buyer","shards":2}`+references)
	sendAtFra(f, "POST", "/document/users", userInShard(1, "ana", ""))
	ana, twin := region.BareKey(keyInShard(1, "ana")), region.BareKey(keyInShard(2, "twin"))
	sendAtFra(f, "POST", "/document/orders", `{"buyer":"`+ana+`"}`)
	f.expectStatus(409, "fra", "DELETE", "/document/users/"+keyInShard(1, "ana"), "")
	f.expectStatus(409, "fra", "POST", "/document/orders", `{"buyer":"nobody"}`)
	sendAtFra(f, "POST", "/document/orders", `{"buyer":"`+ana+`","seller":"`+twin+`"}`)
	expectRefusal(f, "orders.seller in s1of2", "fra", "DELETE", "/document/users/"+twin, "")
}

func regionsUniqueAcross(t *testing.T, p *testplanet.Planet) {
	f := createRegionFabric(p, "across", euAndUS("refuse")...)
	const properties, across = "/collection/people/properties", `{"invariants":{"acrossRegions":true}}`
	insert := func(status int, location, key string) string {
		t.Helper()
		f.awaitReplication()
		return f.expectStatus(status, location, "POST", "/document/people?waitForSync=true", `{"_key":"`+key+`","email":"canary"}`).body
	}
	sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"by":"_key"}}`)
	f.expectStatus(400, "fra", "PUT", properties, across)
	expectContains(t, sendAtFra(f, "PUT", properties, "{"+uniqueEmail+"}"), `"perRegion":true`)
	insert(201, "fra", "eu:canary")
	insert(201, "nyc", "us:bob")
	f.expectStatus(409, "fra", "PUT", properties, across)
	f.expectStatus(200, "nyc", "DELETE", "/document/people/us:bob?waitForSync=true", "")
	if body := sendAtFra(f, "PUT", properties, across); strings.Contains(body, "perRegion") || !strings.Contains(body, `"acrossRegions":true`) {
		t.Error(body)
	}
	awaitRead(f, "fra", properties, activeState)
	if outside := insert(409, "nyc", "us:bob") + reservationRecords(f, p.Fabric("nyc", f.name)); strings.Contains(outside, "canary") {
		t.Error(outside)
	}
	subjects := client.Subjects{Client: f.client("fra")}
	_, err := subjects.Move(p.Ctx(), "eu:canary", "us")
	f.must(err)
	insert(409, "lon", "eu:cy")
	_, err = subjects.AwaitErasure(p.Ctx(), "eu:canary", true)
	f.must(err)
	insert(201, "lon", "eu:cy")
}

// The writers, the registrars and the rows are on different machines and locations.
func TestSpanningPromisesOnMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, other := withOtherLocation(t, "fra/a1", "fra/a2", "fra/a3")
		owner := p.Owner("fra")
		shop := func(at string) *client.Client { return p.Client(at, "shop") }
		for _, name := range []string{"eu", "us"} {
			_, err := other.Regions().Create(p.Ctx(), client.Region{Name: name, Locations: []string{"fra"}, Outside: "forward"})
			p.Must(err)
		}
		placements := map[string]*client.Placement{"users": {ShardBy: "_key", Shards: 2}, "people": {By: "region"}}
		for name, placement := range placements {
			_, err := other.CreateCollection(p.Ctx(), client.CollectionSpec{Name: name, Placement: placement, Invariants: &client.Invariants{Unique: [][]string{{"email"}}, AcrossRegions: true}})
			p.Must(err)
		}
		for name := range placements {
			p.Await("the key is active", func() bool {
				c, err := shop(p.Peers(owner)[0]).Properties(p.Ctx(), name)
				return err == nil && c.Promises[0].State == "active"
			})
		}
		_, err := other.CreateCollection(p.Ctx(), client.CollectionSpec{Name: "notes", Invariants: &client.Invariants{Reference: map[string]client.Reference{"by": {Collection: "users"}}}})
		p.Must(err)
		for i, name := range []string{"shop.s1of2", "shop.s2of2", "shop.eu", "shop"} {
			moveFabric(p, name, p.Peers(owner)[i%2])
		}
		for name := range placements {
			insertOneAddress(t, name, shop("fra/a1"), shop("fra/a2"), shop("fra/a3"), other)
		}
		for i, c := range []*client.Client{shop("fra/a1"), shop("fra/a2")} {
			user := keyInShard(i+1, "author")
			_, err := c.Insert(p.Ctx(), "users", map[string]string{"_key": user}, client.WriteOptions{})
			p.Must(err)
			_, err = c.Insert(p.Ctx(), "notes", map[string]string{"_key": "note", "by": user}, client.WriteOptions{})
			p.Must(err)
			_, err = c.Remove(p.Ctx(), "users", user, client.WriteOptions{})
			expectContains(t, fmt.Sprint(err), "notes.by")
			_, err = c.Remove(p.Ctx(), "notes", "note", client.WriteOptions{})
			p.Must(err)
			_, err = c.Remove(p.Ctx(), "users", user, client.WriteOptions{})
			p.Must(err)
		}
	})
}

func TestShardTellsNoKeyAgainstItsPolicy(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := createRegionFabric(startRegionPlanet(t), "closedshard",
			client.Region{Name: "s1of2", Locations: []string{"fra"}, Outside: "forward"}, client.Region{Name: "s2of2", Locations: []string{"lon"}, Outside: "forward"})
		sendAtFra(f, "POST", "/collection", `{"name":"users",`+twoShards+`,`+uniqueEmail+`}`)
		awaitRead(f, "fra", "/collection/users/properties", activeState)
		holder := keyInShard(1, "ana")
		sendAtFra(f, "POST", "/document/users", `{"_key":"`+holder+`","email":"a"}`)
		for _, policy := range []string{"forward", "refuse"} {
			sendAtFra(f, "PATCH", "/regions/s1of2", `{"outside":"`+policy+`"}`)
			f.awaitReplication()
			refusal := f.expectStatus(409, "lon", "POST", "/document/users", `{"_key":"`+keyInShard(2, "bob")+`","email":"a"}`).body
			if strings.Contains(refusal, holder) != (policy == "forward") {
				t.Errorf("under %s: %s", policy, refusal)
			}
		}
	})
}

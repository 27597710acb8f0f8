package node_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

func TestReferencesAcrossScopes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "crossing", euAndUS("forward")...)
		for _, definition := range []string{
			`"products"`,
			`"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people","likes":"products"}},"schema":{"rule":{"anyOf":[{"properties":{"boss":{"type":"string"}}},{"properties":{"junior":{"const":false}}}]}}`,
			`"nodes",` + twoShards + `,"invariants":{"reference":{"up":"nodes"}}`,
			`"notes"`,
		} {
			sendAtFra(f, "POST", "/collection", `{"name":`+definition+`}`)
		}
		f.awaitReplication()
		for _, check := range []func(regionFabric){checkGlobalParents, checkRacingRemovals, checkShardedTree, checkShardedChain, checkLateReference, checkReferredSubjects, checkReferencesInACut} {
			check(f)
		}
	})
}

func expectRefusal(f regionFabric, want, location, method, path, body string, header ...string) {
	f.t.Helper()
	expectContains(f.t, f.expectStatus(409, location, method, path, body, header...).body, want)
}

func expectNoFailedItem(f regionFabric, method, path string, items []string, header ...string) {
	f.t.Helper()
	if _, failure, failed := strings.Cut(sendAtFra(f, method, path, "["+strings.Join(items, ",")+"]", header...), "errorMessage"); failed {
		f.t.Fatalf("%s %s: %.300s", method, path, failure)
	}
}

func checkGlobalParents(f regionFabric) {
	sendAtFra(f, "POST", "/document/products", `[{"_key":"tea"},{"_key":"jam"},{"_key":"rye"}]`)
	f.expectStatus(202, "nyc", "POST", "/document/people", `{"_key":"us:bob","likes":"products/tea"}`)
	expectRefusal(f, "does not exist", "lon", "POST", "/document/people", `{"_key":"eu:ana","likes":"gin"}`)
	expectRefusal(f, "want the _key", "lon", "POST", "/document/people", `{"_key":"eu:ana","likes":7}`)
	expectRefusal(f, "people.likes in us", "fra", "DELETE", "/document/products/tea", "")
	expectRefusal(f, "people.likes in us", "fra", "PUT", "/collection/products/truncate", "")
	expectRefusal(f, "people.likes in us", "fra", "POST", "/cursor", bodyWithText("query", "FOR p IN products REMOVE p IN products", ""))
	if body := sendAtFra(f, "DELETE", "/document/products", `["tea","jam"]`); strings.Count(body, `"errorNum"`) != 1 {
		f.t.Error(body)
	}
	expectRefusal(f, "does not exist", "nyc", "PATCH", "/document/people/us:bob", `{"likes":"jam"}`)
	const source = `export default (row, db) => { try { row.likes ? db.insert("people", row) : db.remove("products", "tea") } catch (e) { return "caught " + e.code } }`
	sendAtFra(f, "PUT", "/functions/attempt", bodyWithText("code", source, ""))
	expectContains(f.t, sendAtFra(f, "POST", "/functions/attempt/call", `{"_key":"eu:ana","likes":"jam"}`), "caught reference-missing")
	expectContains(f.t, sendAtFra(f, "POST", "/functions/attempt/call", `{}`), "caught still-referenced")
}

func checkRacingRemovals(f regionFabric) {
	var races sync.WaitGroup
	defer races.Wait()
	for i := range 12 {
		parent, removal := fmt.Sprint("eu:boss", i), make(chan regionReply, 1)
		sendAtFra(f, "POST", "/document/people", `{"_key":"`+parent+`"}`)
		races.Go(func() { removal <- f.send("fra", "DELETE", "/document/people/"+parent, "") })
		races.Go(func() {
			inserted := f.send("nyc", "POST", "/document/people", fmt.Sprintf(`{"_key":"us:racer%d","boss":%q}`, i, parent))
			if removed := <-removal; inserted.status+removed.status != 202+409 {
				f.t.Errorf("one must succeed and one be refused: %s and %s", inserted.body, removed.body)
			}
		})
	}
}

func checkShardedTree(f regionFabric) {
	rows := []string{`{"_key":"n1"}`}
	for i := 2; i < 300; i++ {
		rows = append(rows, fmt.Sprintf(`{"_key":"n%d","up":"n%d"}`, i, i/2))
	}
	for range 2 {
		expectNoFailedItem(f, "POST", "/document/nodes", rows, "Idempotency-Key", "the-whole-tree-once")
	}
	expectNoFailedItem(f, "DELETE", "/document/nodes", []string{`"n299"`, `"n298"`, `"n149"`, `"n297"`, `"n296"`, `"n148"`, `"n74"`})
	for range 2 {
		expectNoFailedItem(f, "DELETE", "/document/nodes", []string{`"n295"`, `"n294"`, `"n147"`, `"n293"`, `"n292"`, `"n146"`, `"n73"`}, "Idempotency-Key", "one-branch-once")
	}
	sendAtFra(f, "PUT", "/collection/nodes/truncate", "")
	expectContains(f.t, sendAtFra(f, "GET", "/collection/nodes/count", ""), `"count":0`)
}

// Each shared commit can remove only one row of a chain.
func checkShardedChain(f regionFabric) {
	rows, keys := []string{`{"_key":"c0"}`}, []string{`"c0"`}
	for i := 1; i < 12; i++ {
		rows = append(rows, fmt.Sprintf(`{"_key":"c%d","up":"c%d"}`, i, i-1))
		keys = append([]string{fmt.Sprintf(`"c%d"`, i)}, keys...)
	}
	expectNoFailedItem(f, "POST", "/document/nodes", rows)
	expectNoFailedItem(f, "DELETE", "/document/nodes", keys)
}

func checkLateReference(f regionFabric) {
	const properties, reference = "/collection/notes/properties", `{"invariants":{"reference":{"on":"nodes"}}}`
	first, second := keyInShard(1, "a"), keyInShard(2, "b")
	sendAtFra(f, "POST", "/document/notes", `{"_key":"early","on":"`+region.BareKey(first)+`"}`)
	expectRefusal(f, "early", "fra", "PUT", properties, reference)
	sendAtFra(f, "POST", "/document/nodes", `[{"_key":"`+first+`"},{"_key":"`+second+`"}]`)
	sendAtFra(f, "PUT", properties, reference)
	awaitRead(f, "fra", properties, activeState)
	expectRefusal(f, "notes.on in the global data", "fra", "DELETE", "/document/nodes/"+first, "")
	expectRefusal(f, "notes.on", "fra", "PUT", "/collection/nodes/truncate", "")
	expectContains(f.t, sendAtFra(f, "GET", "/collection/nodes/count", ""), `"count":2`)

	// The shards build the index of a reference to a global collection in the background.
	sendAtFra(f, "PATCH", "/document/nodes/"+second, `{"sells":"rye"}`)
	sendAtFra(f, "PUT", "/collection/nodes/properties", `{"invariants":{"reference":{"sells":"products"}}}`)
	awaitRead(f, "fra", "/collection/nodes/properties", activeState)
	expectRefusal(f, "nodes.sells in s2of2", "fra", "DELETE", "/document/products/rye", "")
}

func checkReferredSubjects(f regionFabric) {
	subjects := client.Subjects{Client: f.client("fra")}
	expectNoFailedItem(f, "POST", "/document/people", []string{`{"_key":"eu:ana"}`, `{"_key":"us:cy","boss":"eu:ana","junior":true}`, `{"_key":"eu:dan","boss":"us:bob","likes":"tea"}`,
		`{"_key":"eu:eve"}`, `{"_key":"us:flo","boss":"eu:eve"}`})
	_, err := subjects.Move(testplanet.Ctx(f.t), "eu:ana", "us")
	expectContains(f.t, fmt.Sprint(err), "people.boss in us refers to it")
	_, err = subjects.Move(testplanet.Ctx(f.t), "eu:dan", "us")
	f.must(err)
	expectRefusal(f, "people.boss in us", "fra", "DELETE", "/regions/eu", "")

	sendAtFra(f, "PATCH", "/regions/eu", `{"outside":"refuse"}`)
	f.awaitReplication()
	expectRefusal(f, "policy forbids", "nyc", "POST", "/document/people", `{"_key":"us:gus","boss":"eu:ana"}`)
	expectRefusal(f, "people.boss in us", "fra", "DELETE", "/document/people/eu:ana", "")
	testplanet.Await(f.t, "the receipt names the collection whose schema keeps a reference", func() bool {
		receipt, err := subjects.Erase(testplanet.Ctx(f.t), "eu:ana", true)
		if err != nil || receipt.Complete {
			f.t.Fatalf("while us:cy refers to the subject: %+v, %v", receipt, err)
		}
		return len(receipt.Regions[0].Waiting) == 0 && strings.Contains(receipt.Regions[0].Problem, "collection people")
	})
	f.expectStatus(202, "nyc", "PATCH", "/document/people/us:cy", `{"junior":false}`)
	_, err = subjects.AwaitErasure(testplanet.Ctx(f.t), "eu:ana", true)
	f.must(err)
	awaitRead(f, "nyc", "/document/people/us:cy", `"boss":null`)
	expectContains(f.t, f.expectStatus(200, "nyc", "GET", "/document/people/us:flo", "").body, "eu:eve")
}

func checkReferencesInACut(f regionFabric) {
	sendAtFra(f, "POST", "/document/products", `[{"_key":"oil"},{"_key":"nut"}]`)
	f.awaitReplication()
	for _, other := range []string{"fra", "lon"} {
		f.planet.Cut("nyc", other)
	}
	f.expectStatus(202, "nyc", "PATCH", "/document/people/us:bob", `{"likes":"oil"}`)
	f.expectStatus(503, "fra", "DELETE", "/document/products/oil", "")
	for _, collection := range []string{"people", "nodes"} {
		sendAtFra(f, "PUT", "/collection/"+collection+"/properties", `{"invariants":null}`)
	}
	sendAtFra(f, "DELETE", "/document/products/nut", "")
}

// Only lon has the parent when it is evicted from eu. The policy of ch no longer lets a key be sent there.
func TestEvictionReportsChildrenWithoutParents(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "orphaned", client.Region{Name: "eu", Locations: []string{"fra", "lon"}, Outside: "forward"},
			client.Region{Name: "uk", Locations: []string{"lon"}, Outside: "forward"}, client.Region{Name: "ch", Locations: []string{"fra"}, Outside: "forward"})
		sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people"}}}`)
		sendAtFra(f, "POST", "/document/people", `[{"_key":"eu:ana"},{"_key":"ch:urs"}]`)
		f.awaitReplication()
		awaitRead(f, "lon", "/collection/people/properties", activeState)
		expectNoFailedItem(f, "POST", "/document/people", []string{`{"_key":"uk:cy","boss":"eu:ana"}`, `{"_key":"uk:di","boss":"ch:urs"}`})
		sendAtFra(f, "PATCH", "/regions/ch", `{"outside":"refuse"}`)
		awaitRead(f, "lon", "/regions/ch", "refuse")
		p.Node("fra").Deafen("demo", f.ref("eu").FabricName(), true)
		f.expectStatus(202, "lon", "POST", "/document/people", `{"_key":"eu:bob"}`)
		f.expectStatus(202, "lon", "POST", "/document/people", `{"_key":"uk:tom","boss":"eu:bob"}`)
		f.must(p.Node("fra").Evict(p.Ctx(), "demo", f.ref("eu").FabricName(), "lon"))
		p.Node("fra").Deafen("demo", f.ref("eu").FabricName(), false)
		awaitRead(f, "lon", "/collection/people/properties", `"broken":["uk"]`)
		for _, warning := range []string{"people.boss has no parent for 1 document", "people.boss could not be checked for 1 document whose parents in people belong to ch:"} {
			p.Await(warning, func() bool {
				return slices.ContainsFunc(p.Node("lon").Notable(nil, 1000), func(e api.Event) bool { return strings.Contains(e.Text, warning) })
			})
		}
		sendAtFra(f, "POST", "/document/people", `{"_key":"eu:bob"}`)
		awaitRead(f, "lon", "/collection/people/properties", activeState)
	})
}

func TestEvictedMemberVouchesForNoLostParent(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "orphaned", client.Region{Name: "eu", Locations: []string{"fra", "lon"}, Outside: "forward"},
			client.Region{Name: "uk", Locations: []string{"lon"}, Outside: "forward"})
		sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people"}}}`)
		sendAtFra(f, "POST", "/document/people", `{"_key":"eu:ana"}`)
		f.awaitReplication()
		awaitRead(f, "lon", "/collection/people/properties", activeState)
		sendAtFra(f, "POST", "/document/people", `{"_key":"uk:cy","boss":"eu:ana"}`)
		for _, location := range []string{"fra", "lon"} { // so lon never learns of its eviction
			p.Node(location).Deafen("demo", f.ref("eu").FabricName(), true)
		}
		f.expectStatus(202, "lon", "POST", "/document/people", `{"_key":"eu:bob"}`)
		f.expectStatus(202, "lon", "POST", "/document/people", `{"_key":"uk:tom","boss":"eu:bob"}`)
		<-time.After(time.Second)
		f.must(p.Node("fra").Evict(p.Ctx(), "demo", f.ref("eu").FabricName(), "lon"))
		<-time.After(20 * time.Second)
		if people, _ := p.Fabric("lon", f.ref("uk").FabricName()).Collection("people"); people.Active(people.Crossing[0].PromiseName()) {
			t.Error("the reference is active again, although a child has lost its parent")
		}
	})
}

// Neither restore has a list of erasures.
func TestRestoreChecksReferencesAcrossScopes(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra", "lon")
		shopRequest(p, "fra", "POST", "/regions", `{"name":"eu","locations":["fra"],"outside":"forward"}`)
		shopRequest(p, "lon", "POST", "/regions", `{"name":"uk","locations":["lon"],"outside":"forward"}`)
		shopRequest(p, "fra", "POST", "/collection", `{"name":"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people"}}}`)
		shopRequest(p, "fra", "POST", "/document/people", `{"_key":"eu:ana"}`)
		awaitStatus(p, 202, "lon", "POST", "/document/people", `{"_key":"uk:cy","boss":"eu:ana"}`)
		backup := backUp(p, "lon")
		shopRequest(p, "lon", "POST", "/document/people", `{"_key":"uk:eve"}`)
		shopRequest(p, "fra", "POST", "/document/people", `{"_key":"eu:bob","boss":"uk:eve"}`)
		shopRequest(p, "fra", "POST", "/regions/eu/erasures", `{"subject":"eu:ana"}`)
		awaitBody(p, "lon", "/document/people/uk:cy", `"boss":null`)
		awaitBody(p, "fra", "/collection/people/properties", activeState)
		restoreFrom(p, backup, "lon", false)
		awaitBody(p, "lon", "/document/people/uk:cy", `"boss":null`)
		awaitBody(p, "fra", "/collection/people/properties", `"broken":["eu"]`)
	})
}

func TestTruncationOfShardsSaysWhatItDid(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := createRegionFabric(startRegionPlanet(t), "truncations", euAndUS("forward")...)
		const truncate = "/collection/nodes/truncate"
		sendAtFra(f, "POST", "/collection", `{"name":"nodes",`+twoShards+`,"invariants":{"reference":{"up":"nodes"}}}`)
		sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"here":["us"]}}`)
		f.awaitReplication()
		first, second := keyInShard(1, "a"), keyInShard(2, "b")
		sendAtFra(f, "POST", "/document/nodes", `[{"_key":"`+first+`"},{"_key":"`+second+`","up":"`+first+`"}]`)
		sendAtFra(f, "PATCH", "/document/nodes/"+first, `{"up":"`+second+`"}`)

		expectContains(t, f.expectStatus(400, "fra", "PUT", truncate+"-atomically", "").body, "nothing was removed")
		expectContains(t, sendAtFra(f, "GET", "/collection/nodes/count", ""), `"count":2`)
		f.expectStatus(202, "nyc", "POST", "/document/people", `{}`)
		if body := sendAtFra(f, "PUT", "/collection/people/truncate-atomically", ""); strings.Contains(body, "warnings") {
			t.Error(body)
		}
		expectContains(t, sendAtFra(f, "GET", "/collection/people/count", ""), `"count":0`)

		// The schema lets only one of the two references become null.
		const properties = "/collection/nodes/properties"
		sendAtFra(f, "PATCH", "/document/nodes/"+second, `{"fixed":true}`)
		sendAtFra(f, "PUT", properties, `{"schema":{"rule":{"anyOf":[{"properties":{"up":{"type":"string"}}},{"properties":{"fixed":{"const":false}}}]}}}`)
		f.awaitReplication()
		expectRefusal(f, "references between the remaining rows to null", "fra", "PUT", truncate, "")
		sendAtFra(f, "PUT", properties, `{"schema":null}`)
		shard, _, _ := strings.Cut(first, ":")
		for _, location := range []string{"fra", "lon"} {
			expectContains(t, awaitConflicts(f, location, shard, "truncated"), `"value":"`+second+`"`)
		}
		lost := f.expectStatus(200, "fra", "GET", "/why/nodes/"+first, "").field("lost").Items()
		token, _ := lost[0].Get("restore")
		sendAtFra(f, "POST", "/why/nodes/"+first, bodyWithText("restore", token.Str(), ""))
		expectContains(t, sendAtFra(f, "GET", "/document/nodes/"+first, ""), `"up":"`+second+`"`)

		f.awaitReplication()
		expectContains(t, sendAtFra(f, "PUT", truncate, ""), "emptied by itself")
		expectContains(t, sendAtFra(f, "GET", "/collection/nodes/count", ""), `"count":0`)
		expectContains(t, sendAtFra(f, "GET", "/conflicts", "", "Selvedge-Region", shard), `"result":[]`)
		expectContains(t, sendAtFra(f, "POST", "/import?collection=nodes&overwrite=true", `{"_key":"a"}`), "emptied by itself")
	})
}

// awaitConflicts returns the conflicts of a scope, which must have a reason.
func awaitConflicts(f regionFabric, location, scope, reason string) string {
	f.t.Helper()
	f.awaitReplication()
	body := f.expectStatus(200, location, "GET", "/conflicts", "", "Selvedge-Region", scope).body
	expectContains(f.t, body, `"reason":"`+reason+`"`)
	return body
}

func TestCopyInAnotherShardNamesItsOriginal(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		f := createRegionFabric(startRegionPlanet(t), "copies", euAndUS("forward")...)
		sendAtFra(f, "POST", "/collection", `{"name":"parcels",`+twoShards+`}`)
		f.awaitReplication()
		original, copied := keyInShard(1, "a"), keyInShard(2, "b")
		sendAtFra(f, "POST", "/document/parcels", `{"_key":"`+original+`"}`)
		sendAtFra(f, "PUT", "/files/parcels/"+original+"/photo", "signature")
		code := fmt.Sprintf(`export default (_, db) => { db.insert("parcels", {...db.get("parcels", %q), _key: %q}) }`, original, copied)
		sendAtFra(f, "PUT", "/functions/copy", bodyWithText("code", code, ""))
		f.awaitReplication()
		expectContains(t, f.expectStatus(200, "fra", "POST", "/functions/copy/call", "{}").header.Get("Selvedge-Warning"), "lacks the bytes")
		shard, _, _ := strings.Cut(copied, ":")
		expectContains(t, awaitConflicts(f, "fra", shard, "not-copied"), `"original":"parcels/`+original+`"`)
	})
}

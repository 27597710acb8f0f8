package node_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

const placePeople = "POST /collection/people/unplaced"

// createPeopleTwice leaves nyc cut off, with a plain collection people. The others have placed theirs.
func (f cutFabric) createPeopleTwice(placement string) {
	f.isolate("nyc")
	f.expect(200, "", `fra POST /collection {"name":"people","crdt":{"n":{"type":"counter"}},"placement":`+placement+`}`)
	f.expect(200, "", `nyc POST /collection {"name":"people","crdt":{"n":{"type":"counter"}}}`)
}

func TestInterruptedPlacingBringsNoRemovedRowBack(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.createPeopleTwice(`{"here":["eu"]}`)
		f.expect(202, "", `nyc POST /document/people [{"_key":"ana"},{"_key":"bob"}]`)
		f.heal()
		undo := f.planet.Delay("fra", "lon", testplanet.Patience/20) // the rows wait for their second copy
		var placing sync.WaitGroup
		placing.Go(func() { _, _ = f.planet.Try("fra", f.name, placePeople) })
		awaitRead(f.regionFabric, "fra", "/document/people/eu:ana", `"_rev"`)
		f.planet.Crash("fra")
		placing.Wait()
		undo()
		f.planet.Start("fra")
		f.heal()
		f.expect(200, `"_key":"ana"`, "nyc GET /collection/people/unplaced")
		f.expect(202, "", "fra DELETE /document/people/eu:ana")
		f.expect(202, "", `fra PATCH /document/people/eu:bob {"changed":true}`)
		f.expect(200, `"left":0,"placed":2`, "nyc "+placePeople)
		f.expect(200, `"left":0,"placed":0`, "nyc "+placePeople)
		f.expect(404, "", "fra GET /document/people/eu:ana")
		f.expect(200, `"changed":true`, "fra GET /document/people/eu:bob")
		f.expectNoneUnplaced()
	}))
}

func TestPlacingAtThreeLocationsWritesEachRowOnce(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.createPeopleTwice(`{"here":["eu"]}`)
		f.expect(201, "", `nyc POST /cursor {"query":"FOR i IN 1..600 INSERT {_key: CONCAT('p', i), n: 1} INTO people"}`)
		f.heal()
		var placing sync.WaitGroup
		for _, location := range f.planet.Locations() {
			placing.Go(func() { f.expect(200, `"left":0`, location+" "+placePeople) })
		}
		placing.Wait()
		f.expectNoneUnplaced()
		f.expect(201, "[[600,600]]", `lon POST /cursor {"query":"LET n = (FOR p IN people RETURN p.n) RETURN [LENGTH(n), SUM(n)]"}`, "Selvedge-Region", "eu")
	}))
}

func TestUnplacedRowsNeedAnAdministratorOfAllRows(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.createPeopleTwice(`{"here":["eu"]}`)
		f.expect(202, "", `nyc POST /document/people {"_key":"ana"}`)
		f.heal()
		for i, role := range []string{`["read","write"]}`, `["read","write","admin"]},"rows":{"people":"d.owner == 'bob'"}`} {
			f.expect(200, "", fmt.Sprintf(`fra PUT /role/r%d {"collections":{"people":%s}`, i, role))
			ticket := f.expect(201, "", fmt.Sprintf(`fra POST /ticket {"roles":["r%d"]}`, i)).member("ticket")
			for _, request := range []string{placePeople, "GET /collection/people/unplaced/ana/photo"} {
				f.expect(403, "", "fra "+request, "Authorization", "bearer "+ticket)
			}
		}
		f.expect(200, `"_key":"ana"`, "fra GET /collection/people/unplaced")
	}))
}

func TestRowsThatCannotBePlacedCanBeRead(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		const series, byKey = `"timeseries":{"series":["of"],"time":"at","values":["v"]}`, `"placement":{"by":"_key"}`
		f.expect(200, "", `fra POST /collection {"name":"first"}`)
		f.expect(202, "", `fra POST /document/first {"_key":"a"}`)
		f.expect(201, "", "fra PUT /files/first/a/note text") // all locations now store files
		f.awaitReplication()
		f.createPeopleTwice(`{"here":["eu"]}`)
		f.expect(200, "", `fra POST /collection {"name":"knows","type":3,"placement":{"by":"_from"}}`)
		f.expect(200, "", `fra POST /collection {"name":"meters",`+series+`,"placement":{"by":"of"}}`)
		f.expect(202, "", `fra POST /streams/clicks?global=true {`+byKey+`}`)
		f.expect(202, "", `nyc POST /document/people {"_key":"ana"}`)
		f.expect(201, "", "nyc PUT /files/people/ana/photo the bytes")
		f.expect(200, "", `nyc POST /collection {"name":"knows","type":3}`)
		f.expect(202, "", `nyc POST /document/knows [{"_key":"a","_from":"people/eu:a","_to":"people/eu:b"},{"_key":"b","_from":"people/ana","_to":"people/eu:b"}]`)
		f.expect(200, "", `nyc POST /collection {"name":"meters",`+series+`}`)
		f.expect(202, "", `nyc POST /timeseries/meters [{"of":"us:cy","at":[1896091200000],"v":[4711]}]`)
		f.expect(202, "", "nyc POST /streams/clicks?global=true")
		f.expect(202, "", `nyc POST /streams/clicks/publish?global=true {"n":4712}`)
		f.heal()

		f.expect(200, "ana: it has files", "lon "+placePeople)
		f.expect(200, `"left":1,"placed":1`, "lon POST /collection/knows/unplaced")
		f.expect(200, "the bytes", "lon GET /collection/people/unplaced/ana/photo")
		f.expect(404, "", "lon GET /collection/people/unplaced/ana/none")
		f.expect(404, "", "lon GET /collection/first/unplaced/a/note")
		for _, name := range []string{"meters", "clicks"} {
			f.expect(403, "points and messages", "lon POST /collection/"+name+"/unplaced")
		}
		for _, c := range [][2]string{{"people", "photo"}, {"knows", "people/ana"}, {"meters", "4711"}, {"clicks", "4712"}} {
			expectContains(f.t, strings.Join(f.planet.Node("lon").Health().Reasons, ""), "unplaced")
			f.expect(200, c[1], "lon GET /collection/"+c[0]+"/unplaced")
			f.expect(200, "", "lon DELETE /collection/"+c[0]+"/unplaced")
		}
		f.expectNoneUnplaced()
	}))
}

func TestErasureWaitsForUnplacedRows(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.createPeopleTwice(`{"by":"_key"}`)
		f.expect(202, "", `nyc POST /document/people {"_key":"eu:ana"}`)
		f.heal()
		awaitReceipt := func(text string) {
			testplanet.Await(f.t, "the receipt has "+text, func() bool {
				return strings.Contains(f.send("fra", "POST", "/regions/eu/erasures", `{"subject":"eu:ana","now":true}`).body, text)
			})
		}
		awaitReceipt("people has unplaced rows")
		f.expect(200, "eu refuses it with subject-erased", "fra "+placePeople)
		f.expect(200, "", "fra DELETE /collection/people/unplaced")
		awaitReceipt(`"complete":true`)
	}))
}

func TestRowsStayInTheRegionOfALosingPlacement(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.isolate("nyc")
		f.expect(200, "", `fra POST /collection {"name":"people","placement":{"here":["eu"]}}`)
		f.expect(202, "", `fra POST /document/people {"_key":"ana"}`)
		f.expect(200, "", `nyc POST /collection {"name":"people","placement":{"here":["us"]}}`)
		f.expect(202, "", `nyc POST /document/people {"_key":"bob"}`)
		f.heal()
		f.awaitAlarm("have created people with different placements")
		f.expect(200, `"left":0,"placed":0`, "nyc "+placePeople)
		f.expect(200, "", "lon GET /document/people/eu:ana")
		f.expect(202, "", `lon PATCH /document/people/eu:ana {"n":1}`)
		f.expect(421, "", "nyc GET /document/people/eu:ana")
		f.expect(200, "", "nyc GET /document/people/us:bob")
	}))
}

func TestRowsOfLosingShardsAreReported(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		const create = `%s POST /collection {"name":%q,"placement":{"shardBy":"_key","shards":%d}}`
		f.expect(200, "", fmt.Sprintf(create, "fra", "two", 2))
		f.expect(200, "", fmt.Sprintf(create, "fra", "three", 3))
		f.awaitReplication()
		f.isolate("nyc")
		f.expect(200, "", fmt.Sprintf(create, "fra", "people", 2))
		whole := f.expect(202, "", `fra POST /document/people {"_key":"ana"}`).member("_key")
		f.expect(200, "", fmt.Sprintf(create, "nyc", "people", 3))
		f.expect(202, "", `nyc POST /document/people {"_key":"bob"}`)
		f.heal()
		f.awaitAlarm("have created people with different placements")
		awaitRead(f.regionFabric, "nyc", "FOR p IN people SORT BARE_KEY(p._key) RETURN BARE_KEY(p._key)", `["ana","bob"]`)
		f.expect(200, "", "nyc GET /document/people/"+whole)
	}))
}

func TestStoredOptionsOfShardedKeys(t *testing.T) {
	t.Parallel()
	inBothEditions(t, func(f cutFabric, edition int) {
		const plain, prefixed = `{"shardBy":"team","shards":2}`, `{"shardBy":"team","shards":2,"keys":"prefixed"}`
		for i, c := range [][2]string{{"", []string{plain, prefixed}[edition-1]}, {`,"keys":"any"`, plain}, {`,"keys":"prefixed"`, prefixed}} {
			f.expect(200, "", fmt.Sprintf(`fra POST /collection {"name":"c%d","placement":{"shardBy":"team","shards":2%s}}`, i, c[0]))
			stored, _ := f.planet.Fabric("fra", f.name).Collection(fmt.Sprint("c", i))
			if got := stored.Extra; got[schema.ExtraPlacement] != c[1] || got[schema.ExtraBareKeys] != []string{"true", "sorted"}[edition-1] {
				f.t.Errorf("%q is stored as %v", c[0], got)
			}
		}
		f.expect(400, "points have no keys", `fra POST /collection {"name":"meters","timeseries":{"series":["of"],"time":"at","values":["v"]},`+
			`"placement":{"shardBy":"of","shards":2,"keys":"any"}}`)
	})
}

func TestPlacementsBesideTheFormerRelease(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		for _, name := range []string{"fra", "lon", "nyc"} {
			p.Define(name)
		}
		p.SetLevel("", feature.Oldest)
		p.Start("fra")
		p.Start("lon")
		p.Start("nyc")
		restartAtLevel(p, "fra", feature.Current)
		f := cutFabric{routedFabric{createRegionFabric(p, "shop", euAndUS("refuse")...)}}
		const sharded = `{"name":"orders","placement":{"shardBy":"team","shards":2,"keys":%q}}`
		expectContains(t, f.send("fra", "POST", "/collection", fmt.Sprintf(sharded, "prefixed")).body, "upgrade-needed")
		f.expect(200, `"placement":{"shardBy":"team","shards":2}`, "fra POST /collection "+fmt.Sprintf(sharded, "any"))
		f.isolate("nyc")
		f.expect(503, "until all are upgraded", `fra POST /collection {"name":"people","placement":{"by":"_key"}}`, "Selvedge-Deadline", "")
		f.heal()
		f.expect(200, "", `fra POST /collection {"name":"people"}`) // the failed creation has freed the name
	})
}

func TestPlacingWithTwoFallbacksWritesToOneRegion(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.createPeopleTwice(`{"by":"area"}`)
		f.expect(201, "", `nyc POST /cursor {"query":"FOR i IN 1..100 INSERT {_key: CONCAT('p', i)} INTO people"}`)
		f.heal()
		var placing sync.WaitGroup
		for location, fallback := range map[string]string{"fra": "eu", "lon": "us", "nyc": "us"} {
			placing.Go(func() { f.send(location, "POST", "/collection/people/unplaced?in="+fallback, "") })
		}
		placing.Wait()
		f.expectNoneUnplaced()
		count := func(location, name string) string {
			return f.expect(200, "", location+" GET /collection/people/count", "Selvedge-Region", name).field("count").String()
		}
		if got := count("fra", "eu") + " " + count("nyc", "us"); got != "100 0" && got != "0 100" {
			f.t.Errorf("eu and us have %s rows", got)
		}
	}))
}

func TestFallbackOfPlacingCannotChange(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.createPeopleTwice(`{"here":["eu","us"]}`)
		f.expect(202, "", `fra POST /document/people {"_key":"ana","n":1}`)
		f.expect(202, "", `nyc POST /document/people {"_key":"ana","n":2}`)
		f.heal()
		f.expect(200, `"left":1`, "nyc "+placePeople+"?in=eu")
		f.expect(403, "has chosen region eu", "lon "+placePeople+"?in=us")
		f.expect(202, "", "fra DELETE /document/people/eu:ana")
		f.expect(200, `"placed":1`, "lon "+placePeople+"?in=eu")
	}))
}

func TestRowsWithEventsAreNotPlacedUnasked(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.expect(200, "", `fra POST /collection {"name":"first",`+twoShards+`}`)
		f.awaitReplication()
		f.isolate("nyc")
		f.expect(200, "", `fra POST /collection {"name":"people","events":true,"placement":{"shardBy":"_key","shards":2}}`)
		f.expect(200, "", `nyc POST /collection {"name":"people","events":true}`)
		f.expect(202, "", `nyc POST /document/people {"_key":"ana"}`)
		f.heal()
		f.awaitAlarm("inserts them again, also for triggers")
		f.expect(400, "puts no rows into region eu", "lon "+placePeople+"?in=eu")
		f.expect(200, `"left":0,"placed":1`, "lon "+placePeople)
	}))
}

func TestImportIntoOtherShardsKeepsEdgesAndReferences(t *testing.T) {
	t.Parallel()
	inBothEditions(t, func(f cutFabric, edition int) {
		const shards = `"placement":{"shardBy":"_key","shards":3}`
		f.expect(200, "", `fra POST /collection {"name":"people",`+shards+`}`)
		f.expect(200, "", `fra POST /collection {"name":"knows","type":3}`)
		f.expect(200, "", `fra POST /collection {"name":"notes",`+shards+`,"invariants":{"reference":{"by.id":"people"}}}`)
		f.awaitReplication()
		for _, c := range [][2]string{{"people", `{"_key":"s1of2:ana","n":1},{"_key":"s2of2:bob","n":2}`},
			{"knows", `{"_from":"people/s1of2:ana","_to":"people/s2of2:bob"}`}, {"notes", `{"_key":"s1of2:a","by":{"id":"s1of2:ana","at":7}}`}} {
			f.expect(201, `"errors":0`, "fra POST /import?type=array&collection="+c[0]+" ["+c[1]+"]")
			f.awaitReplication()
		}
		awaitRead(f.regionFabric, "fra", "FOR p IN people FOR v IN OUTBOUND p knows RETURN [p.n, v.n]", "[[1,2]]")
		awaitRead(f.regionFabric, "fra", "FOR d IN notes RETURN [DOCUMENT(people, d.by.id).n, d.by.at]", "[[1,7]]")
		f.expect(200, `"n":1`, "fra GET /document/people/"+[]string{"s1of2:ana", "ana"}[edition-1])
	})
}

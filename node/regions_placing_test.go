package node_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// inCutFabric returns a test of a fabric of an edition, with the regions eu at fra and lon, and us at nyc.
func inCutFabric(edition int, test func(f cutFabric)) func(*testing.T) {
	return func(t *testing.T) {
		f := cutFabric{routedFabric{createRegionFabric(startRegionPlanet(t), "shop", euAndUS("refuse")...)}}
		f.expect(200, "", fmt.Sprintf(`fra PUT /database/edition {"edition":%d}`, edition))
		f.awaitReplication()
		defer f.heal()
		test(f)
	}
}

func inBothEditions(t *testing.T, test func(f cutFabric, edition int)) {
	for edition := 1; edition <= 2; edition++ {
		t.Run(fmt.Sprint("edition ", edition), func(t *testing.T) {
			testnet.Run(t, inCutFabric(edition, func(f cutFabric) { test(f, edition) }))
		})
	}
}

func (f cutFabric) awaitAlarm(text string) {
	f.t.Helper()
	testplanet.Await(f.t, "an event says "+text, func() bool {
		events := ""
		for _, location := range f.planet.Locations() {
			events += f.planet.Call(location, "_system", "GET /mesh/events").String()
		}
		return strings.Contains(events, text)
	})
}

func (f cutFabric) expectNoneUnplaced() {
	f.t.Helper()
	f.awaitReplication()
	for _, location := range f.planet.Locations() {
		if regionschema.HasUnplaced(f.planet.Fabric(location, f.name)) {
			f.t.Errorf("%s still has unplaced rows", location)
		}
	}
}

func TestPlacedCreationDuringACut(t *testing.T) {
	t.Parallel()
	inBothEditions(t, func(f cutFabric, _ int) {
		f.isolate("nyc")
		f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"area"}}`, "Selvedge-Deadline", "")
		f.expect(202, "", `fra POST /document/people [{"_key":"ana","area":"eu","secret":1},{"_key":"eve","area":"eu","secret":2}]`)
		f.expect(200, "", `nyc POST /collection {"name":"people"}`)
		f.expect(202, "", `nyc POST /document/people [{"_key":"bob","area":"us"},{"_key":"cy","area":"eu"},{"_key":"dan"},{"_key":"eve","area":"eu"}]`)
		f.heal()
		expectContains(f.t, strings.Join(f.planet.Node("nyc").Health().Reasons, ""), "selvedge collection place")

		f.isolate("lon")
		f.expect(503, "no row was placed", "nyc POST /collection/people/unplaced", "Selvedge-Deadline", "5s")
		f.heal()
		reply := f.expect(200, `"left":2,"placed":2`, "nyc POST /collection/people/unplaced")
		expectContains(f.t, reply.body, "eve: eu refuses it with duplicate-key")
		f.expect(200, `"left":1,"placed":1`, "nyc POST /collection/people/unplaced?in=us")
		f.expect(200, `"secret":2`, "fra GET /document/people/eu:eve")
		f.expect(200, "", "lon GET /document/people/eu:cy")
		f.expect(200, "", "nyc GET /document/people/us:bob")
		f.expect(200, `"area":"us"`, "nyc GET /document/people/us:dan")
		f.expect(421, "", "nyc GET /document/people/eu:ana")
		f.expect(200, `"result":[{"_key":"eve","area":"eu"}]`, "nyc GET /collection/people/unplaced")
		f.expect(200, "", "nyc DELETE /collection/people/unplaced")
		f.expectNoneUnplaced()
	})
}

func TestRegionsOutrankConcurrentShards(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.expect(200, "", `fra POST /collection {"name":"first",`+twoShards+`}`)
		f.awaitReplication()
		f.isolate("nyc")
		f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"area"}}`)
		f.expect(200, "", `nyc POST /collection {"name":"people",`+twoShards+`}`) // the later creation
		sharded := f.expect(202, "", `nyc POST /document/people {"_key":"bob"}`).member("_key")
		f.heal()
		f.expect(202, `"eu:ana"`, `fra POST /document/people {"_key":"ana","area":"eu"}`)
		f.expect(200, `"placement":{"by":"area"}`, "nyc GET /collection/people/properties")
		f.expect(200, "", "fra GET /document/people/"+sharded)
		f.awaitAlarm("have created people with different placements")
	}))
}

func TestRowsOfAConcurrentPlainCreationReachTheShards(t *testing.T) {
	t.Parallel()
	inBothEditions(t, func(f cutFabric, edition int) {
		f.expect(200, "", `fra POST /collection {"name":"first",`+twoShards+`}`)
		f.awaitReplication()
		f.isolate("nyc")
		f.expect(200, "", `fra POST /collection {"name":"pages",`+twoShards+`}`)
		f.expect(200, "", `fra POST /collection {"name":"orders","placement":{"shardBy":"customer","shards":2}}`)
		f.expect(202, "", `fra POST /document/pages {"_key":"same","n":1}`)
		f.expect(200, "", `nyc POST /collection {"name":"pages"}`)
		f.expect(200, "", `nyc POST /collection {"name":"orders"}`)
		f.expect(201, "", `nyc POST /cursor {"query":"FOR i IN 1..1100 INSERT {_key: CONCAT('p', i)} INTO pages"}`)
		f.expect(202, "", `nyc POST /document/pages {"_key":"same","n":1}`) // as if an interrupted move had inserted it
		f.expect(202, "", `nyc POST /document/orders {"_key":"o1","customer":"ana"}`)
		f.heal()
		awaitRead(f.regionFabric, "nyc", "RETURN LENGTH(pages)", "[1101]")
		f.expect(200, "", "nyc GET /document/pages/p7")
		f.awaitAlarm("pages without shards: 1101 documents moved")
		key := "o1"
		if edition == 2 { // the key has to change, which only a user may decide
			f.awaitAlarm("run selvedge collection place orders")
			f.expect(200, `"left":0,"placed":1`, "lon POST /collection/orders/unplaced")
			key = "ana:o1"
		}
		awaitRead(f.regionFabric, "nyc", "/document/orders/"+key, `"customer":"ana"`)
		f.planet.Pass(time.Second)
		f.expectNoneUnplaced()
	})
}

func TestOneKeyInTwoShards(t *testing.T) {
	t.Parallel()
	inBothEditions(t, func(f cutFabric, edition int) {
		f.expect(200, "", `fra POST /collection {"name":"rows","placement":`+twoShardsByTeam+`}`)
		f.awaitReplication()
		f.isolate("nyc")
		if edition == 1 {
			f.expect(202, "", "fra POST /document/rows "+rowInShard(1, "a"))
			f.expect(202, "", "nyc POST /document/rows "+rowInShard(2, "a"))
			f.heal()
			f.awaitAlarm("have put 1 key of rows into another shard")
			return
		}
		for _, request := range []string{"/document/rows " + rowInShard(1, "a"), "/document/rows " + rowInShard(1, "s1of2:a"),
			"/cursor " + bodyWithText("query", "INSERT "+rowInShard(2, "a")+" INTO rows", ""), `/document/rows {"_key":"red:a","team":"re"}`} {
			f.expect(400, "begins with that value", "nyc POST "+request)
		}
		for _, location := range []string{"fra", "nyc"} {
			f.expect(202, "", location+` POST /document/rows {"_key":"red:a","team":"red"}`)
			f.expect(202, "", location+` POST /document/rows {"team":"red"}`)
		}
		f.heal()
		f.expect(200, `"count":3`, "lon GET /collection/rows/count")
		f.expect(202, "", "lon DELETE /document/rows/red:a")
	})
}

func TestOneUUIDInTwoShardsIsReported(t *testing.T) {
	testnet.Run(t, inCutFabric(2, func(f cutFabric) {
		const uuid = "3f2b8c1e-9a4d-4e7f-8b21-0c5d6e7f8a9b"
		f.expect(200, "", `fra POST /collection {"name":"rows","placement":`+twoShardsByTeam+`}`)
		f.awaitReplication()
		f.isolate("nyc")
		f.expect(202, "", "fra POST /document/rows "+rowInShard(1, uuid))
		f.expect(202, "", "nyc POST /document/rows "+rowInShard(2, uuid))
		f.heal()
		f.awaitAlarm("have put 1 key of rows into another shard")
	}))
}

func TestReferenceByAPrefixedKey(t *testing.T) {
	testnet.Run(t, inCutFabric(2, func(f cutFabric) {
		f.expect(200, "", `fra POST /collection {"name":"shops","placement":{"shardBy":"city","shards":2}}`)
		f.expect(202, "", `fra POST /document/shops {"_key":"Oslo:mill","city":"Oslo"}`)
		for name, placement := range map[string]string{"alike": twoShards, "other": `"placement":{"shardBy":"_key","shards":3}`, "global": `"type":2`} {
			f.expect(200, "", `fra POST /collection {"name":"`+name+`","invariants":{"reference":{"shop":"shops"}},`+placement+`}`)
			f.awaitReplication()
			for i := range 8 {
				f.expect(202, "", fmt.Sprintf(`fra POST /document/%s {"_key":"o%d","shop":"Oslo:mill"}`, name, i))
			}
			f.expect(409, "does not exist", `fra POST /document/`+name+` {"shop":"Oslo:none"}`)
			for i := range 8 {
				f.expect(409, "refers to it", "fra DELETE /document/shops/Oslo:mill")
				f.expect(202, "", fmt.Sprintf("fra DELETE /document/%s/o%d", name, i))
			}
		}
		f.expect(202, "", "fra DELETE /document/shops/Oslo:mill")
	}))
}

func TestSortByTheKeysOfShards(t *testing.T) {
	testnet.Run(t, inCutFabric(2, func(f cutFabric) {
		f.expect(200, "", `fra POST /collection {"name":"pages","placement":{"shardBy":"_key","shards":3}}`)
		var pages []string
		for i := 1000; i < 2000; i++ {
			pages = append(pages, fmt.Sprintf(`{"_key":"p%d","n":%[1]d}`, i))
		}
		expectNoFailedItem(f.regionFabric, "POST", "/document/pages", pages)
		f.awaitReplication()
		whole := f.expect(200, "", "fra GET /document/pages/p1500").member("_key")
		const page = `fra POST /cursor {"query":"FOR p IN pages FILTER p._key %s SORT p._key %s LIMIT 3 RETURN p.n","bindVars":{%s}}`
		for _, c := range [][4]string{
			{"> @last", "", `"last":""`, "[1000,1001,1002]"}, {"> @last", "", `"last":null`, "[1000,1001,1002]"},
			{"> @last", "", `"last":"p1500"`, "[1501,1502,1503]"}, {"> @last", "", `"last":"` + whole + `"`, "[1501,1502,1503]"},
			{">= 'p1500'", "", "", "[1500,1501,1502]"}, {"< @last", "DESC", `"last":"` + whole + `"`, "[1499,1498,1497]"},
		} {
			reply := f.expect(201, c[3], fmt.Sprintf(page, c[0], c[1], c[2]))
			stats, _ := reply.field("extra").Get("stats")
			full, _ := stats.Get("scannedFull")
			indexed, _ := stats.Get("scannedIndex")
			read, _ := full.Int64()
			more, _ := indexed.Int64()
			if read += more; read == 0 || read > 300 {
				f.t.Errorf("the page %q has read %v rows", c, read)
			}
		}
		f.expect(200, "", "fra PUT /functions/first "+bodyWithText("code", "export default (_, db) => db.query('FOR p IN pages SORT p._key LIMIT 3 RETURN p.n')", ""))
		f.expect(200, "[1000,1001,1002]", "fra POST /functions/first/call {}")
	}))
}

func TestImportPlacesByTheOwnKey(t *testing.T) {
	testnet.Run(t, inCutFabric(2, func(f cutFabric) {
		for name, placement := range map[string]string{"keyed": `"_key"`, "teams": `"team","keys":"any"`} {
			f.expect(200, "", `fra POST /collection {"name":"`+name+`","placement":{"shards":3,"shardBy":`+placement+`}}`)
			f.expect(201, `"created":2`, `fra POST /import?collection=`+name+`&type=array [{"_key":"s1of2:ann","team":1},{"_key":"s2of2:bob","team":1}]`)
			f.expect(200, "", "fra GET /document/"+name+"/ann")
			f.expect(200, "", "fra GET /document/"+name+"/bob")
		}
		const asMany = `&type=array&details=true [{"_key":"s1of3:b","team":1},{"_key":"s2of3:c","team":1},{"_key":"s3of3:d","team":1}]`
		f.expect(201, `"created":3`, `fra POST /import?collection=keyed`+asMany)
		for _, key := range []string{"b", "c", "d"} {
			f.expect(200, "", "fra GET /document/keyed/"+key)
		}
		// An edge would keep these keys, so the import must not change them.
		reply := f.expect(201, `"created":1`, `fra POST /import?collection=teams`+asMany)
		expectContains(f.t, reply.body, "leave that part of the key out")
	}))
}

func TestImportOfEdgesBeforeTheirVerticesWarns(t *testing.T) {
	testnet.Run(t, inCutFabric(2, func(f cutFabric) {
		f.expect(200, "", `fra POST /collection {"name":"likes","type":3}`)
		f.expect(201, "import them again", `fra POST /import?collection=likes&type=array [{"_from":"fans/s1of2:ann","_to":"fans/s2of2:bob"}]`)
	}))
}

func TestVertexStaysWhileARegionIsSilent(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.expect(200, "", `fra PATCH /regions/eu {"outside":"forward"}`)
		f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"_key"}}`)
		f.expect(200, "", `fra POST /collection {"name":"knows","type":3,"placement":{"by":"_from"}}`)
		f.expect(202, "", `fra POST /graph {"name":"g","edgeDefinitions":[{"collection":"knows","from":["people"],"to":["people"]}]}`)
		f.expect(202, "", `fra POST /document/people {"_key":"eu:ana"}`)
		f.awaitReplication()
		f.expect(202, "", `nyc POST /document/knows {"_from":"people/us:bob","_to":"people/eu:ana"}`)
		f.isolate("nyc")
		expectContains(f.t, f.send("fra", "DELETE", "/graph/g/vertex/people/eu:ana", "").body, "region us may have edges of it")
		f.expect(200, "", "fra GET /document/people/eu:ana")
	}))
}

func TestDropOfARegionWhileAReferringScopeIsSilent(t *testing.T) {
	t.Parallel()
	inBothEditions(t, func(f cutFabric, edition int) {
		f.expect(200, "", `fra PATCH /regions/eu {"outside":"forward"}`)
		f.expect(200, "", `fra POST /collection {"name":"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people"}}}`)
		f.expect(202, "", `fra POST /document/people {"_key":"eu:ana"}`)
		f.awaitReplication()
		f.expect(202, "", `nyc POST /document/people {"_key":"us:bob","boss":"eu:ana"}`)
		f.isolate("nyc")
		drop := "fra DELETE /regions/eu"
		if edition == 2 {
			f.expect(503, "rows in us may refer to people", drop)
			f.expect(200, "", "fra GET /document/people/eu:ana")
			drop += "?force=true"
		}
		f.expect(200, "", drop)
		f.awaitAlarm("rows in us may refer to people in region eu")
	})
}

func TestFailedChangeOfARegionSaysWhatStays(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.isolate("nyc")
		const change = `fra PATCH /regions/eu {"locations":["nyc"],"outside":"forward"}`
		reply := f.expect(503, "the region had the locations fra, lon, and now lists fra, lon, nyc", change, "Selvedge-Deadline", "20s")
		expectContains(f.t, reply.body, `"inDoubt":true`)
		f.expect(200, `"outside":"`+string(region.Refuse)+`"`, "fra GET /regions/eu")
		f.heal()
		f.expect(200, `"locations":["nyc"],"member":false,"name":"eu","outside":"forward"`, change, "Selvedge-Deadline", "60s")
	}))
}

func TestStricterPolicyDoesNotWaitForNewLocations(t *testing.T) {
	testnet.Run(t, inCutFabric(1, func(f cutFabric) {
		f.expect(200, `"outside":"forward"`, `fra PATCH /regions/eu {"outside":"forward"}`)
		f.isolate("nyc")
		f.expect(503, "the change had begun", `fra PATCH /regions/eu {"locations":["nyc"],"outside":"refuse"}`, "Selvedge-Deadline", "20s")
		f.expect(200, `"outside":"refuse"`, "fra GET /regions/eu")
	}))
}

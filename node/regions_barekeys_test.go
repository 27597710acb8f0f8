package node_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

const twoShardsByTeam = `{"shardBy":"team","shards":2}`

// rowInShard returns a document whose team is in the first or second of two shards.
func rowInShard(shard int, key string) string {
	for team := 0; ; team++ {
		if name, _ := (&region.Placement{ShardBy: "team", Shards: 2}).RegionOfValue(value.Int(int64(team))); name == region.ShardName(shard, 2) {
			return fmt.Sprintf(`{"_key":%q,"team":%d}`, key, team)
		}
	}
}

func regionsUniqueBareKeys(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "barekeys")}
	s.expect(`fra POST /collection {"name":"rows","placement":`+twoShardsByTeam+`}`, 200, "")
	s.awaitReplication()
	s.expect("fra POST /document/rows "+rowInShard(1, "a"), 202, "s1of2:a")
	twin := rowInShard(2, "a")
	for _, request := range []string{"/document/rows " + twin, "/document/rows?overwrite=true " + twin, "/document/rows?transaction=all [" + twin + "]",
		"/cursor " + bodyWithText("query", "INSERT "+twin+" INTO rows", ""), `/batch/atomic {"operations":[{"op":"insert","collection":"rows","document":` + twin + `}]}`} {
		s.expect("nyc POST "+request, 409, "1210")
	}
	s.expect("fra POST /document/rows ["+rowInShard(2, "b")+","+twin+","+rowInShard(2, "c")+"]", 202, "s2of2:b*1210*s2of2:c")
	s.expect("fra POST /document/rows?overwriteMode=ignore "+twin, 202, "s1of2:a")
	for _, option := range []string{"ignoreErrors: true", "overwriteMode: 'ignore'"} {
		s.ask("fra", "INSERT "+twin+" INTO rows OPTIONS {"+option+"}", "[]")
	}
	s.expect("fra PUT /functions/add "+bodyWithText("code", `export default (row, db) => { try { db.insert("rows", row) } catch (e) { return e.code } }`, ""), 200, "")
	s.expect("fra POST /functions/add/call "+twin, 200, "duplicate-key")
	s.expect("fra DELETE /document/rows/a", 202, "")
	s.expect("lon POST /document/rows "+twin, 202, "s2of2:a")

	var rivals []string // the two parts of a bulk request run at once
	for i := range 200 {
		rivals = append(rivals, rowInShard(1+i%2, fmt.Sprint(i/2)))
	}
	for part := range 10 {
		s.expect("lon POST /document/rows ["+strings.Join(rivals[20*part:][:20], ",")+"]", 202, "")
	}
	s.expect("lon GET /collection/rows/count", 200, `"count":103`)
}

// A collection of an older version keeps the meaning of its keys.
func regionsOlderKeys(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "olderkeys")}
	s.expect(`fra POST /collection {"name":"first","placement":`+twoShardsByTeam+`}`, 200, "")
	for name, placement := range map[string]string{"rows": twoShardsByTeam, "users": `{"shardBy":"_key","shards":2}`} {
		_, err := p.Fabric("fra", s.name).CreateCollection(p.Ctx(), fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: placement}}, nil)
		s.must(err)
	}
	s.awaitReplication()
	for shard := 1; shard <= 2; shard++ {
		s.expect("fra POST /document/rows "+rowInShard(shard, "a"), 202, "")
		s.expect(fmt.Sprintf("fra GET /document/rows/s%dof2:a", shard), 200, "")
	}
	whole := s.expect(`fra POST /document/users {"_key":"ana"}`, 202, "").member("_key")
	s.expect(`fra PUT /role/self {"collections":{"users":["read"]},"rows":{"users":"d._key == @user"}}`, 200, "")
	for name, status := range map[string]int{whole: 200, "ana": 404} {
		ticket := s.expect(`fra POST /ticket {"roles":["self"],"attributes":{"user":"`+name+`"}}`, 201, "").member("ticket")
		s.expect("fra GET /document/users/"+whole, status, "", "Authorization", "bearer "+ticket)
	}
}

// The shards are at fra and nyc, so that lon forwards every query.
func regionsConcurrentUpserts(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "upserts",
		client.Region{Name: "s1of2", Locations: []string{"fra"}, Outside: "forward"}, client.Region{Name: "s2of2", Locations: []string{"fra", "nyc"}, Outside: "forward"})}
	s.expect(`fra POST /collection {"name":"users",`+twoShards+`,`+uniqueEmail+`}`, 200, "")
	s.expect(`fra POST /collection {"name":"rows","placement":`+twoShardsByTeam+`}`, 200, "")
	awaitRead(s.regionFabric, "fra", "/collection/users/properties", activeState)
	s.awaitReplication()
	for round, location := range []string{"fra", "fra", "lon", "lon"} {
		var upserts sync.WaitGroup
		for i := range 8 {
			email := fmt.Sprint("e", round)
			text := fmt.Sprintf(`UPSERT {email: %q} INSERT %s UPDATE {seen: true} IN users`, email, userInShard(1+i%2, fmt.Sprint(email, i), email))
			if i >= 4 && location == "fra" {
				text = fmt.Sprintf(`UPSERT {_key: %q} INSERT %s UPDATE {seen: true} IN rows`, email, rowInShard(1+i%2, email))
			}
			c := s.client(location)
			upserts.Go(func() {
				if err := c.QueryAll(p.Ctx(), client.Query{Text: text}, new([]any)); err != nil {
					t.Errorf("%s at %s: %v", text, location, err)
				}
			})
		}
		upserts.Wait()
	}
	s.awaitReplication()
	s.ask("fra", "RETURN [LENGTH(users), LENGTH(rows)]", "[[4,2]]")
}

func regionsVertexEdges(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "vertexedges", euAndUS("forward")...)}
	s.expect(`fra POST /collection {"name":"people","placement":{"by":"_key"}}`, 200, "")
	s.expect(`fra POST /collection {"name":"knows","type":3,"placement":{"by":"_from"}}`, 200, "")
	s.expect(`fra POST /graph {"name":"g","edgeDefinitions":[{"collection":"knows","from":["people"],"to":["people"]}]}`, 202, "")
	s.awaitReplication()
	s.expect(`fra POST /document/people [{"_key":"eu:ana"},{"_key":"us:bob"}]`, 202, "")
	s.expect(`fra POST /graph/g/edge/knows {"_from":"people/eu:ana","_to":"people/us:bob"}`, 202, "")
	edge := s.expect(`fra POST /graph/g/edge/knows {"_from":"people/us:bob","_to":"people/eu:ana"}`, 202, "").member("_key")
	s.expect("fra DELETE /graph/g/vertex/people/eu:ana", 400, "edges of this vertex")
	for _, name := range []string{"us", "eu"} { // first the edge may not leave its region, and then neither may the key
		s.expect("fra PATCH /regions/"+name+` {"outside":"refuse"}`, 200, "")
		s.awaitReplication()
		s.expect("fra DELETE /graph/g/vertex/people/eu:ana", 400, "edges of this vertex")
		s.expect(`fra POST /document/people {"_key":"eu:an"}`, 202, "")
		s.expect("fra DELETE /graph/g/vertex/people/eu:an", 202, "")
	}
	s.expect("nyc DELETE /graph/g/edge/knows/"+edge, 202, "")
	s.expect("fra DELETE /graph/g/vertex/people/eu:ana", 202, "")
	s.expect("fra GET /collection/knows/count", 200, `"count":0`, region.Header, "eu")
}

func regionsGlobalViewInShard(t *testing.T, p *testplanet.Planet) {
	s := &spreadSession{regionFabric: createRegionFabric(p, "viewinshard")}
	s.expect(`fra POST /collection {"name":"rows",`+twoShards+`}`, 200, "")
	s.expect(`fra POST /collection {"name":"totals","materialized":"FOR r IN rows COLLECT c = r.city WITH COUNT INTO n RETURN {c, n}"}`, 200, "")
	s.awaitReplication()
	for i := 1; i <= 10; i++ {
		s.expect(`fra POST /document/rows {"city":"Oslo","i":`+fmt.Sprint(i)+`}`, 202, "")
		if i%2 == 0 {
			s.ask("lon", "FOR t IN totals RETURN t.n", fmt.Sprint([]int{i}), region.Header, "s1of2")
		} else {
			s.ask("lon", fmt.Sprintf("INSERT {_key: 'k%d', city: 'Oslo', n: FIRST(FOR t IN totals RETURN t.n)} INTO rows RETURN NEW.n", i), fmt.Sprint([]int{i}))
			s.expect(fmt.Sprint("lon DELETE /document/rows/k", i), 202, "")
		}
	}
}

package node_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/region"
)

func TestErasuresOutliveTheirRegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f, hash := createRegionFabric(p, "outlived", client.Region{Name: "eu", Locations: []string{"lon"}}), region.RecordKey("eu:ana")
		sendAtFra(f, "POST", "/collection", placedByKey)
		_, err := client.Subjects{Client: f.client("lon")}.Erase(p.Ctx(), "eu:ana", false)
		f.must(err)
		for _, other := range []string{"fra", "nyc"} {
			p.Cut("lon", other)
		}
		sendAtFra(f, "DELETE", "/regions/eu", "")
		const again = `{"name":"eu","locations":["fra"],"keepErasures":true}`
		expectContains(t, f.send("fra", "POST", "/regions", again).body, "the erasures of the dropped region are at lon")
		p.Network.HealAll()
		p.Await("the region is created again", func() bool { return f.send("fra", "POST", "/regions", again).status != 503 })
		f.expectStatus(410, "fra", "POST", "/document/people", `{"_key":"eu:ana"}`)
		f.expectStatus(202, "fra", "POST", "/document/people", `{"_key":"eu:bob"}`)
		expectContains(t, f.send("fra", "GET", "/regions/eu/erasures", "").body, hash)
		eraseAna(f, p.Machine("nyc").Config.Data, hash) // an outsider
		for _, sample := range []string{"nedemo\x00outlived\x00eu\x00h" + hash, `,"purged":"1.1"}`} {
			if len(f.filesWith(p.Machine("lon").Config.Data, sample)) == 0 {
				t.Errorf("the stored format has changed: no %q", sample)
			}
		}
		page, err := p.Node("lon").Service().Regions.CallAt(p.Ctx(), "lon", f.ref("eu"), "admin.kept-erasures", []byte(`{"fromHash":"g"}`))
		if !regexp.MustCompile(`^{"names":{},"memberOf":\["1\.\w{8}"\]}$`).Match(page) {
			t.Errorf("the wire format has changed: %s, %v", page, err)
		}

		sendAtFra(regionFabric{t, p, "_system"}, "DELETE", "/database/outlived", "")
		f = createRegionFabric(p, "outlived", client.Region{Name: "eu", Locations: []string{"fra"}})
		sendAtFra(f, "POST", "/collection", placedByKey)
		sendAtFra(f, "DELETE", "/regions/eu", "")
		sendAtFra(f, "POST", "/regions", again)
		f.expectStatus(202, "fra", "POST", "/document/people", `{"_key":"eu:ana"}`) // another fabric
	})
}

func TestInheritedErasureEndsReferences(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "inherited", client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"}, client.Region{Name: "us", Locations: []string{"nyc"}})
		sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"by":"_key"},"invariants":{"reference":{"boss":"people"}}}`)
		sendAtFra(f, "POST", "/document/people", `{"_key":"eu:ana"}`)
		f.awaitReplication()
		f.expectStatus(202, "nyc", "POST", "/document/people", `{"_key":"us:cy","boss":"eu:ana"}`)
		for _, other := range []string{"fra", "lon"} {
			p.Cut("nyc", other)
		}
		subjects := client.Subjects{Client: f.client("fra")}
		_, err := subjects.Erase(p.Ctx(), "eu:ana", false)
		f.must(err)
		f.must(f.regions("fra").Drop(p.Ctx(), "eu", true))
		p.Await("the region is created again", func() bool {
			return f.send("fra", "POST", "/regions", `{"name":"eu","locations":["fra"],"keepErasures":true}`).status != 503
		})
		for _, sample := range []string{`,"unfinished":true}`, `"inherited":true`} {
			if len(f.filesWith(p.Machine("fra").Config.Data, sample)) == 0 {
				t.Errorf("the stored format has changed: no %q", sample)
			}
		}
		p.Network.HealAll()
		_, err = subjects.AwaitErasure(p.Ctx(), "eu:ana", true)
		f.must(err)
		expectContains(t, f.send("nyc", "GET", "/document/people/us:cy", "").body, `"boss":null`)
	})
}

// lon is listed in both regions, but never gets a copy of the second.
func TestErasuresOfAnEarlierDropDoNotSuffice(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "twice", client.Region{Name: "eu", Locations: []string{"lon"}})
		sendAtFra(f, "DELETE", "/regions/eu", "")
		f.awaitHolders("eu")
		heal := p.Cut("lon", "fra")
		p.Cut("lon", "nyc")
		sendAtFra(f, "POST", "/regions", `{"name":"eu","locations":["nyc"]}`)
		_, err := f.regions("fra").Update(p.Ctx(), "eu", client.RegionChange{Locations: []string{"lon", "nyc"}})
		f.must(err)
		p.Cut("nyc", "fra")
		sendAtFra(f, "DELETE", "/regions/eu", "")
		heal()
		p.Await("lon answers", func() bool {
			r := f.send("fra", "POST", "/regions", `{"name":"eu","locations":["fra"],"keepErasures":true}`)
			if r.status < 500 {
				t.Fatal(r.body)
			}
			return strings.Contains(r.body, "are at nyc, which")
		})
	})
}

func TestReceiptCoversWhatADroppedRegionHasLeft(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const viewed, salvaged, kept = "viewed-canary", "salvaged-canary", "kept-canary"
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "left", client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"},
			client.Region{Name: "uk", Locations: []string{"fra", "lon"}, Outside: "forward"})
		f.must(p.Node("fra").SetFabricLocations(p.Ctx(), "demo", f.name, []string{"fra", "lon"}, false))
		sendAtFra(f, "POST", "/collection", `{"name":"people","placement":{"by":"region"}}`)
		sendAtFra(f, "POST", "/collection", `{"name":"notes","placement":{"here":["uk"]}}`)
		sendAtFra(f, "POST", "/document/people", `{"_key":"ana","region":"eu"}`)
		subjects := client.Subjects{Client: f.client("fra")}
		ana, err := subjects.Move(p.Ctx(), "eu:ana", "uk")
		f.must(err)
		sendAtFra(f, "POST", "/document/notes", `{"_key":"`+ana+`","text":"`+viewed+`"}`)
		sendAtFra(f, "POST", "/collection", `{"name":"texts","acrossRegions":true,"materialized":"FOR n IN notes COLLECT text = n.text RETURN {text}"}`)
		awaitRead(f, "lon", "FOR row IN texts RETURN row", viewed)
		for _, other := range []string{"fra", "nyc"} {
			p.Cut("lon", other)
		}
		f.expectStatus(202, "lon", "POST", "/document/people", `[{"_key":"`+ana+`:1","region":"uk","n":"`+salvaged+`"},{"region":"uk","n":"`+kept+`"}]`)
		_, err = f.regions("fra").Update(p.Ctx(), "uk", client.RegionChange{Locations: []string{"fra"}, Force: true})
		f.must(err)
		p.Network.HealAll()
		f.awaitHolders("uk", "fra")
		f.must(f.regions("fra").Drop(p.Ctx(), "uk", true))

		receipt, err := subjects.AwaitErasure(p.Ctx(), "eu:ana", true)
		if err != nil || !slices.Equal(receipt.Regions[0].Evicted, []string{"nyc"}) {
			t.Errorf("%v: %+v", err, receipt)
		}
		for _, text := range []string{viewed, salvaged, kept} {
			if found := f.filesWith(p.Folder, text); len(found) > 0 != (text == kept) {
				t.Errorf("after the receipt, %s is in %v", text, found)
			}
		}
		sendAtFra(f, "POST", "/regions", `{"name":"uk","locations":["fra"]}`)
		f.expectStatus(202, "fra", "POST", "/document/notes", `{"_key":"`+ana+`"}`) // without keepErasures
	})
}

func TestReceiptCoversQueriesOverADroppedShard(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		const mail = "shard-canary"
		for _, materialized := range []bool{false, true} {
			s := startSystemFabric(t, "fra", "nyc")
			create := func(shard string) {
				sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"`+shard+`","locations":["fra"],"outside":"forward"}`)
			}
			create("s1of2")
			create("s2of2")
			s.expect(`fra POST /collection {"name":"people","placement":{"shardBy":"_key","shards":2}}`, 200, "")
			subject := s.expect(`fra POST /document/people {"_key":"ana","mail":"z`+mail+`"}`, 202, "").field("_key").Str()
			if materialized {
				s.expect(`fra POST /collection {"name":"mails","materialized":"FOR p IN people COLLECT m = p.mail RETURN {m}"}`, 200, "")
			} else {
				var people []string
				for i := range 1200 { // enough for a live query to become incremental, and for its state to spill
					people = append(people, fmt.Sprintf(`{"mail":"z%04d%0300[1]d"}`, i))
				}
				s.expect(`fra POST /document/people?silent=true [`+strings.Join(people, ",")+`]`, 202, "")
				awaitRead(s.regionFabric, "nyc", "RETURN LENGTH(people)", "[1201]")
				followLive(t, s.client("nyc"), `FOR p IN people SORT p.mail LIMIT 1 RETURN LEFT(p.mail, 5)`)(`["z0000"]`)
			}
			testplanet.Await(t, "the outsider stores the row", func() bool { return len(s.filesWith(s.planet.Machine("nyc").Config.Data, mail)) > 0 })
			shard, _ := region.OfKey(subject)
			s.must(s.regions("fra").Drop(testplanet.Ctx(t), shard, true))
			if materialized {
				s.expect(`fra POST /collection {"name":"others","placement":{"shardBy":"_key","shards":2}}`, 200, "") // creates the shard
			} else {
				create(shard)
			}
			receipt, err := client.Subjects{Client: s.client("fra")}.AwaitErasure(testplanet.Ctx(t), subject, true)
			if found := s.filesWith(s.planet.Folder, mail); err != nil || len(found) > 0 {
				t.Errorf("materialized %t: %v: %+v; the data folders have %v", materialized, err, receipt, found)
			}
		}
	})
}

// Only the former member of uk knows ana's name in ch, which an outsider has in a filter.
func TestErasureFollowsMovesBetweenDroppedRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		for _, name := range []string{"eu", "uk", "ch"} {
			sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"`+name+`","locations":["fra"],"outside":"forward"}`)
		}
		s.expect(`fra POST /collection {"name":"people","placement":{"by":"region"}}`, 200, "")
		sendAtFra(s.regionFabric, "POST", "/streams/chat", `{"placement":{"by":"_key"}}`)
		s.expect(`fra POST /document/people {"_key":"ana","region":"eu"}`, 202, "")
		subjects, ana := client.Subjects{Client: s.client("fra")}, "eu:ana"
		for _, to := range []string{"uk", "ch"} {
			var err error
			ana, err = subjects.Move(testplanet.Ctx(t), ana, to)
			s.must(err)
		}
		s.awaitReplication()
		s.connectDevice("nyc", s.name, true).subscribe("+/"+ana+"/#", true)
		for _, name := range []string{"uk", "ch"} {
			s.must(s.regions("fra").Drop(testplanet.Ctx(t), name, true))
		}
		eraseAna(s.regionFabric, s.planet.Folder, ana)
		hash := region.RecordKey(ana)
		if sample := `}],"arrived":true,"next":{"region":"ch","record":"` + hash + `"}}`; len(s.filesWith(s.planet.Folder, sample)) == 0 {
			t.Errorf("the stored format has changed: no %q", sample)
		}
		if found := s.filesWith(s.planet.Machine("nyc").Config.Data, hash); len(found) > 0 {
			t.Errorf("the outsider has the hash in %v", found)
		}
	})
}

// Lists without any dropped region cannot say whether eu was created again, and has given the name of ana to another person.
func TestRestoreFollowsTheMoveOfAnErasedSubject(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra")
		for _, name := range []string{"eu", "uk"} {
			sendAtFra(s.regionFabric, "POST", "/regions", `{"name":"`+name+`","locations":["fra"]}`)
		}
		s.expect(`fra POST /collection {"name":"people","placement":{"by":"region"}}`, 200, "")
		s.expect(`fra POST /document/people [{"_key":"ana","region":"eu","n":"moved-canary"},{"region":"uk","n":"kept-canary"}]`, 202, "")
		ana, err := client.Subjects{Client: s.client("fra")}.Move(testplanet.Ctx(t), "eu:ana", "uk")
		s.must(err)
		r := node.Restorer{Backup: filepath.Join(t.TempDir(), "backup"), Data: t.TempDir(), Alone: true,
			Erasures: map[node.RegionName][]string{{Tenant: "demo", Fabric: s.name, Region: "eu"}: {region.RecordKey("eu:ana")}}}
		s.must(s.planet.Node("fra").Backup(testplanet.Ctx(t), r.Backup))
		var undecided []node.UndecidedSubject
		r.OnRegion = func(g node.RestoredRegion) { undecided = append(undecided, g.Undecided...) }
		_, err = r.Run(testplanet.Ctx(t))
		s.must(err)
		if len(undecided) != 1 || undecided[0].Name != ana || len(s.filesWith(r.Data, "moved-canary")) == 0 {
			t.Errorf("want %s kept and reported: %v", ana, undecided)
		}

		s.must(s.regions("fra").Drop(testplanet.Ctx(t), "uk", true))
		lists, err := client.Subjects{Client: s.client("fra")}.DroppedErasures(testplanet.Ctx(t))
		s.must(err)
		r.Dropped = []node.DroppedErasures{{RegionName: node.RegionName{Tenant: "demo", Fabric: s.name, Region: "uk"}, Creations: lists[0].Dropped}}
		r.Data, undecided = t.TempDir(), nil
		if _, err = r.Run(testplanet.Ctx(t)); err != nil || len(undecided) > 0 {
			t.Errorf("with the list of uk: %v, undecided: %v", err, undecided)
		}
		if moved, kept := s.filesWith(r.Data, "moved-canary"), s.filesWith(r.Data, "kept-canary"); len(moved) > 0 || len(kept) == 0 {
			t.Errorf("the erased subject is in %v, and the other in %v", moved, kept)
		}
	})
}

package node_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// lon learns of its eviction from the region before it learns that it is off the list.
func TestFormerMemberGetsNothingOfARegion(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "former", client.Region{Name: "eu", Locations: []string{"fra", "lon"}})
		fra, lon, name := p.Node("fra"), p.Node("lon"), f.ref("eu").FabricName()
		sendAtFra(f, "POST", "/collection", placedByKey)
		atFra, atLon := f.open("fra", "eu"), f.open("lon", "eu")
		old := atLon.Status().Self
		lon.Deafen("demo", "_system", true)
		f.must(fra.Evict(p.Ctx(), "demo", name, "lon"))
		sendAtFra(f, "POST", "/document/people", `{"_key":"eu:later","text":"later-canary"}`)
		p.Await("lon gives up its copy", func() bool { return atLon.Status().Self != old })
		join := fmt.Sprintf(`{"fabric":%q,"name":"lon","nonce":"1","replaces":%d,"feature":1000}`, atFra.Status().Members.Fabric(), old)
		_, err := fra.Answer(p.Ctx(), "lon", cluster.MethodJoin, []byte(join))
		f.wantError(err, "no longer on the list")
		lon.Deafen("demo", "_system", false)
		f.awaitHolders("eu", "fra")
		if members := atFra.Status().Members.Members(); len(members) != 2 {
			t.Errorf("lon has joined again: %+v", members)
		}

		_, err = f.regions("fra").Update(p.Ctx(), "eu", client.RegionChange{Locations: []string{"fra", "lon"}})
		f.must(err)
		f.awaitHolders("eu", "fra", "lon")
		awaitRead(f, "lon", "/document/people/eu:later", "later-canary")
	})
}

// With its older list, the anchor would admit the evicted location again.
func TestAnchorEvictsFromARegionOnlyWithTheCallersList(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f := createRegionFabric(p, "behind", client.Region{Name: "eu", Locations: []string{"fra", "lon"}})
		fra, eu := p.Node("fra"), f.open("fra", "eu")
		fra.Deafen("demo", "_system", true)
		makeCollection(t, p.Fabric("nyc", "_system"), "news")
		id := eu.Status().Members.Fabric()
		for method, body := range map[string]string{cluster.MethodEvict: `{"Fabric":%q,"Location":"lon"}`, "eviction-order": `{"targets":["lon"],"fabrics":{%q:false}}`} {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			_, err := fra.Answer(ctx, "nyc", method, fmt.Appendf(nil, body, id))
			cancel()
			f.wantError(err, "has not arrived from nyc")
		}
		fra.Deafen("demo", "_system", false)
		_, err := fra.Answer(p.Ctx(), "nyc", cluster.MethodEvict, fmt.Appendf(nil, `{"Fabric":%q,"Location":"lon"}`, id))
		f.must(err)
	})
}

package node_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/regioncall"
	"github.com/selvedge-db/selvedge/value"
)

func TestRegionCallKeepsErrorDetails(t *testing.T) {
	t.Parallel()
	sent := api.Fail(api.RegionUnreachable, "two\nlines").WithHelp("Wait.")
	sent.InDoubt, sent.Index, sent.Present, sent.Function = true, 3, value.Int(7), value.Object().With("code", value.String("sold-out"))
	_, err := regioncall.DecodeReply(regioncall.EncodeReply(nil, sent))
	if got := api.AsError(err); !slices.Equal(got.AppendJSON(nil), sent.AppendJSON(nil)) || !got.InDoubt || got.Index != 3 {
		t.Errorf("got %+v, want %+v", got, sent)
	}
}

// TestRegionChangesDuringPartition creates and changes regions (geo-partitions of a fabric) while lon is cut off from fra and
// nyc, and checks how the changes merge. Creating a region needs the fabric's anchor, its membership coordinator.
func TestRegionChangesDuringPartition(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := startRegionPlanet(t)
		f, doomed := createRegionFabric(p, "shop", client.Region{Name: "eu", Locations: []string{"fra", "lon"}}), createRegionFabric(p, "doomed")
		p.Await("lon knows all versions", func() bool { return p.Fabric("lon", "doomed").FeatureLevel() > 0 })
		fra := p.Node("fra")
		f.must(fra.SetAnchor(p.Ctx(), "demo", "doomed", "lon", false))
		doomed.awaitReplication()
		p.Await("all locations know the new anchor", func() bool {
			status := p.Fabric("lon", "doomed").Status()
			return status.Stable.Covers(status.Members.Anchored())
		})
		heal := p.Cut("lon", "")
		registerWhoMethod(fra, "fra") // a test RPC that replies with the location that ran it
		_, err := f.directory("nyc").Call(p.Ctx(), f.ref("eu"), "who", nil)
		f.must(err)
		_, err = f.directory("nyc").CallAt(p.Ctx(), "lon", f.ref("eu"), "who", nil)
		f.wantError(err, `no member of region "eu" answers: lon cannot be reached`)
		_, err = f.regions("lon").Create(p.Ctx(), client.Region{Name: "uk", Locations: []string{"lon"}})
		f.wantError(err, `needs the anchor of fabric "shop"`)
		// "outside" says what locations that do not store the region may read, and "public" lists the fields by which they may group.
		// Concurrent changes merge to the stricter policy.
		f.expectStatus(200, "nyc", "PATCH", "/regions/eu", `{"outside":"aggregates","public":["c.a","c.b"]}`)
		f.expectStatus(200, "lon", "PATCH", "/regions/eu", `{"outside":"forward","public":["c.b","c.c"]}`)
		f.must(fra.DropFabric(p.Ctx(), "demo", "doomed"))
		f.must(fra.CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "doomed"}))
		doomed.expectStatus(201, "lon", "POST", "/regions", `{"name":"uk","locations":["lon"]}`)
		heal()
		f.awaitReplication()
		if got, err := f.regions("lon").Get(p.Ctx(), "eu"); err != nil || got.Outside != "aggregates" || !slices.Equal(got.Public, []string{"c.b"}) {
			t.Errorf("after concurrent changes: %+v, %v", got, err)
		}
		doomed.awaitHolders("uk") // waits until no location holds the region
		doomed.expectStatus(404, "fra", "GET", "/regions/uk", "")

		// A location hands over its regions when a concurrent change removes it from the parent fabric.
		f.must(fra.Delist(p.Ctx(), "demo", "shop", "lon"))
		f.awaitHolders("eu", "fra")
	})
}

func TestRestoreKeepsRegions(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := newShop(t, "fra")
		shopRequest(p, "fra", "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
		shopRequest(p, "fra", "POST", "/collection", placedByKey)
		shopRequest(p, "fra", "POST", "/document/people", `{"_key":"eu:ana"}`)
		backup := backUp(p, "fra")
		restoreFrom(p, backup, "fra", true)
		shopRequest(p, "fra", "PATCH", "/document/people/eu:ana", `{"n":1}`)
		expectContains(t, node.StoredIdentity(p.Node("fra")), storedFloor)
	})
}

func TestRegionsRunOnOtherMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p, outsider := withOtherLocation(t, "fra/a1", "fra/a2") // the client talks to syd, which does not store the region eu
		owner := p.Owner("fra")                                 // the leader among fra's two machines
		shop := func(at string) *client.Client { return p.Client(at, "shop") }
		_, err := outsider.Regions().Create(p.Ctx(), client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})
		p.Must(err)
		queryTenantAtFollower(t, p, owner)
		for round, move := range []struct {
			fabric string
			to     string
		}{{"shop.eu", p.Peers(owner)[0]}, {"shop", p.Peers(owner)[0]}, {"shop", owner}, {"shop.eu", owner}} {
			moveFabric(p, move.fabric, move.to)
			spec := client.CollectionSpec{Name: fmt.Sprint("people", round), Placement: &client.Placement{By: "region"}}
			if round == 1 { // shop now runs on a follower, which asks the leader to create the shards
				spec.Placement = &client.Placement{ShardBy: "region", Shards: 2}
			}
			_, err := shop(owner).CreateCollection(p.Ctx(), spec)
			p.Must(err)
			p.Await("the outsider has the collection", func() bool {
				_, err := outsider.Collection(p.Ctx(), spec.Name)
				return err == nil
			})
			for _, c := range []*client.Client{shop("fra/a1"), shop("fra/a2"), outsider} {
				meta, err := c.Insert(p.Ctx(), spec.Name, map[string]string{"region": "eu"}, client.WriteOptions{})
				p.Must(err)
				p.Await("the row can be read", func() bool {
					_, err := shop(p.Peers(owner)[0]).Get(p.Ctx(), spec.Name, meta.Key, new(any))
					return err == nil
				})
			}
		}
	})
}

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
		f, doomed := p.createFabric(t, "shop", client.Region{Name: "eu", Locations: []string{"fra", "lon"}}), p.createFabric(t, "doomed")
		eventually(t, "lon knows all versions", func() bool { return at(t, p.Dev, "lon", "doomed").FeatureLevel() > 0 })
		fra, cut := p.Node("fra"), "cut"
		f.must(fra.SetAnchor(within(t), "demo", "doomed", "lon", false))
		doomed.awaitReplication()
		eventually(t, "all locations know the new anchor", func() bool {
			status := at(t, p.Dev, "lon", "doomed").Status()
			return status.Stable.Covers(status.Members.Anchored())
		})
		for _, other := range []string{"fra", "nyc"} {
			f.must(fra.SetLink(within(t), "lon", other, api.LinkChange{State: &cut}))
			f.must(fra.SetLink(within(t), other, "lon", api.LinkChange{State: &cut}))
		}
		registerWhoMethod(fra, "fra") // a test RPC that replies with the location that ran it
		_, err := f.directory("nyc").Call(within(t), f.ref("eu"), "who", nil)
		f.must(err)
		_, err = f.directory("nyc").CallAt(within(t), "lon", f.ref("eu"), "who", nil)
		f.wantError(err, `no member of region "eu" answers: lon cannot be reached`)
		_, err = f.regions("lon").Create(within(t), client.Region{Name: "uk", Locations: []string{"lon"}})
		f.wantError(err, `needs the anchor of fabric "shop"`)
		// "outside" says what locations that do not store the region may read, and "public" lists the fields by which they may group.
		// Concurrent changes merge to the stricter policy.
		f.expectStatus(200, "nyc", "PATCH", "/regions/eu", `{"outside":"aggregates","public":["c.a","c.b"]}`)
		f.expectStatus(200, "lon", "PATCH", "/regions/eu", `{"outside":"forward","public":["c.b","c.c"]}`)
		f.must(fra.DropFabric(within(t), "demo", "doomed"))
		f.must(fra.CreateFabric(within(t), "demo", api.FabricSpec{Name: "doomed"}))
		doomed.expectStatus(201, "lon", "POST", "/regions", `{"name":"uk","locations":["lon"]}`)
		f.must(fra.HealAll(within(t)))
		f.awaitReplication()
		if got, err := f.regions("lon").Get(within(t), "eu"); err != nil || got.Outside != "aggregates" || !slices.Equal(got.Public, []string{"c.b"}) {
			t.Errorf("after concurrent changes: %+v, %v", got, err)
		}
		doomed.awaitHolders("uk") // waits until no location holds the region
		doomed.expectStatus(404, "fra", "GET", "/regions/uk", "")

		// A location hands over its regions when a concurrent change removes it from the parent fabric.
		f.must(fra.Delist(within(t), "demo", "shop", "lon"))
		f.awaitHolders("eu", "fra")
	})
}

func TestRestoreKeepsRegions(t *testing.T) {
	t.Parallel()
	s := newShop(t, "fra")
	s.shopRequest("fra", "POST", "/regions", `{"name":"eu","locations":["fra"]}`)
	s.shopRequest("fra", "POST", "/collection", placedByKey)
	s.shopRequest("fra", "POST", "/document/people", `{"_key":"eu:ana"}`)
	backup := s.backUp("fra")
	s.restoreFrom(backup, "fra", true)
	s.shopRequest("fra", "PATCH", "/document/people/eu:ana", `{"n":1}`)
	expectContains(t, node.StoredIdentity(s.nodes["fra"]), storedFloor)
}

func TestRegionsRunOnOtherMachines(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		g, outsider := withOtherLocation(t, 0, 1) // the client talks to syd, which does not store the region eu
		owner := g.awaitOwner(0, 1)               // the leader among fra's two machines
		shop := func(i int) *client.Client { return g.client(i).InFabric("shop") }
		_, err := outsider.Regions().Create(within(t), client.Region{Name: "eu", Locations: []string{"fra"}, Outside: "forward"})
		g.must(err)
		queryTenantAtFollower(t, g, owner)
		for round, move := range []struct {
			fabric string
			to     int
		}{{"shop.eu", 1 - owner}, {"shop", 1 - owner}, {"shop", owner}, {"shop.eu", owner}} {
			g.moveFabric(move.fabric, move.to)
			spec := client.CollectionSpec{Name: fmt.Sprint("people", round), Placement: &client.Placement{By: "region"}}
			if round == 1 { // shop now runs on a follower, which asks the leader to create the shards
				spec.Placement = &client.Placement{ShardBy: "region", Shards: 2}
			}
			_, err := shop(owner).CreateCollection(within(t), spec)
			g.must(err)
			eventually(t, "the outsider has the collection", func() bool {
				_, err := outsider.Collection(within(t), spec.Name)
				return err == nil
			})
			for _, c := range []*client.Client{shop(0), shop(1), outsider} {
				meta, err := c.Insert(within(t), spec.Name, map[string]string{"region": "eu"}, client.WriteOptions{})
				g.must(err)
				eventually(t, "the row can be read", func() bool {
					_, err := shop(1-owner).Get(within(t), spec.Name, meta.Key, new(any))
					return err == nil
				})
			}
		}
	})
}

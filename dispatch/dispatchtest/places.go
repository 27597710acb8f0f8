package dispatchtest

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/region"
)

// place is an arrangement in which all scripts run.
type place struct {
	name    string
	planet  string // its machines
	layout  layout
	arrange arrangement
	moving  []string // the fabrics that move between machines during the script
	barred  bool     // the client's location may not reach the rows
}

// arrangement prepares a place whose collections exist, and returns the address for its clients.
type arrangement func(*testing.T, *tenant) string

func places() []place {
	const all = "fra lon nyc"
	global, sharded := layout{locations: "fra"}, layout{locations: "fra", sharded: true}
	atHome := func(locations string, outside region.Policy) layout {
		return layout{locations: locations, eu: "fra", us: "fra", outside: outside}
	}
	return []place{
		{name: "one-machine", planet: single, layout: global, arrange: at("fra")},
		{name: "copying", planet: single, layout: global, arrange: atCopyingLocation},
		{name: "copying-regions", planet: single, layout: atHome("fra", region.Forward), arrange: atCopyingLocation},
		{name: "member", planet: single, layout: layout{locations: "fra lon", eu: "fra lon", us: "fra", outside: region.Refuse}, arrange: at("fra")},
		{name: "member-of-one", planet: single, layout: layout{locations: "fra lon", eu: "fra", us: "lon", outside: region.Forward}, arrange: at("fra")},
		{name: "outsider-forward", planet: single, layout: layout{locations: all, eu: "fra", us: "lon", outside: region.Forward}, arrange: at("nyc")},
		{name: "outsider-aggregates", planet: single, layout: atHome("fra nyc", region.Aggregates), arrange: at("nyc"), barred: true},
		{name: "outsider-refuse", planet: single, layout: atHome("fra nyc", region.Refuse), arrange: at("nyc"), barred: true},
		{name: "shards", planet: single, layout: sharded, arrange: at("fra")},
		{name: "follower", planet: paired, layout: global, arrange: atFollower("fra")},
		{name: "delegate", planet: paired, layout: global, arrange: delegating(shop, atFollower("fra"))},
		{name: "owner-of-delegate", planet: paired, layout: global, arrange: delegating(shop, atOwner)},
		{name: "moving", planet: paired, layout: global, arrange: atFollower("fra"), moving: []string{shop}},
		{name: "moving-regions", planet: paired, layout: atHome("fra", region.Forward), arrange: atFollower("fra"), moving: []string{shop, "shop.eu"}},
		{name: "machines-shards", planet: paired, layout: sharded, arrange: delegating("shop.s1of2", atFollower("fra"))},
		{name: "machines-outsider", planet: paired, layout: atHome("fra lon", region.Forward), arrange: delegating("shop.eu", atFollower("lon"))},
	}
}

func at(location string) arrangement {
	return func(_ *testing.T, n *tenant) string { return addressOf(n.planet, location, "") }
}

func atOwner(t *testing.T, n *tenant) string {
	owner, _ := ownerAndFollowers(n.planet, home)
	return addressOf(n.planet, home, owner)
}

func atFollower(location string) arrangement {
	return func(t *testing.T, n *tenant) string {
		_, followers := ownerAndFollowers(n.planet, location)
		return addressOf(n.planet, location, followers[0])
	}
}

// delegating first moves a fabric or region to a follower.
func delegating(fabric string, next arrangement) arrangement {
	return func(t *testing.T, n *tenant) string {
		_, followers := ownerAndFollowers(n.planet, home)
		n.move(t, home, fabric, followers[0])
		return next(t, n)
	}
}

// atCopyingLocation adds a location to the fabric, whose copy stalls until the test ends.
func atCopyingLocation(t *testing.T, n *tenant) string {
	const newcomer = "nyc"
	resume := n.seams.stall(replica{newcomer, n.name, shop})
	t.Cleanup(func() {
		defer resume()
		if f, err := n.planet.Node(newcomer).Fabric(n.name, shop); err == nil && f.Here() {
			t.Error("the copy did not stall")
		}
	})
	n.administer(t, api.SystemFabric, `PUT /database/locations/shop {"locations":`+jsonList(append(strings.Fields(n.locations), newcomer))+`}`)
	n.planet.Eventually(func() error {
		_, err := call(operatorAt(n.planet, newcomer, n.name, shop), "GET /collection")
		return err
	})
	return addressOf(n.planet, newcomer, "")
}

// whileMoving runs work while fabrics move from the owner to a follower and back, at least once.
func (n *tenant) whileMoving(t *testing.T, fabrics []string, work func()) {
	if len(fabrics) == 0 {
		work()
		return
	}
	owner, followers := ownerAndFollowers(n.planet, home)
	var mover sync.WaitGroup
	defer mover.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	mover.Go(func() {
		for again := true; again; again = ctx.Err() == nil {
			for _, machine := range []string{followers[0], owner} {
				for _, fabric := range fabrics {
					// An open cursor or transaction refuses the move.
					if err := testplanet.Poll(patience, func() error { return n.tryMove(home, fabric, machine) }); err != nil {
						t.Error(err)
						return
					}
					n.planet.Pass(20 * time.Millisecond) // lets requests through
				}
			}
		}
	})
	work()
}

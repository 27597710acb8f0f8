package node_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// storedFloor is what 0.4.0 finds in place of its location's name.
const storedFloor = `"location":"fra (needs feature level 37: start the release that last ran here, or a newer one)"`

// awaitLevel waits until replication has reported the feature level of the members.
func awaitLevel(t *testing.T, f *fabric.Fabric) {
	t.Helper()
	testplanet.Await(t, "the feature level", func() bool { return f.FeatureLevel() == feature.Current })
}

func awaitAdvice(t *testing.T, n *node.Node, advice string) {
	t.Helper()
	testplanet.Await(t, "the advice "+advice, func() bool { return strings.Contains(fmt.Sprint(n.Health().Reasons), advice) })
}

func restartAtLevel(p *testplanet.Planet, name string, level uint32) {
	p.Helper()
	p.Stop(name)
	p.SetLevel(name, level)
	p.Start(name)
}

func TestFloorRisesWithTheLastUpgrade(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		p.Define("fra")
		p.Define("syd")
		p.Define("tok")
		p.SetLevel("", feature.Oldest)
		p.Start("fra")
		p.Start("syd")
		restartAtLevel(p, "fra", feature.Current)

		// A fabric of upgraded members does not use their level yet, so older locations can still join it, and the planet.
		p.Eventually(func() error {
			return p.Node("fra").CreateFabric(p.Ctx(), "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}})
		})
		p.Await("the level of the floor", func() bool { return p.Fabric("fra", "shop").FeatureLevel() == feature.Oldest })
		p.Start("tok")
		p.Eventually(func() error {
			return p.Node("fra").SetFabricLocations(p.Ctx(), "demo", "shop", []string{"fra", "tok"}, false)
		})
		converge(p, "shop", "fra", "tok")
		restartAtLevel(p, "syd", feature.Current)
		restartAtLevel(p, "syd", feature.Oldest) // the way back is open

		restartAtLevel(p, "syd", feature.Current)
		restartAtLevel(p, "tok", feature.Current)
		awaitLevel(t, p.Fabric("fra", "shop"))
		awaitLevel(t, p.Fabric("tok", "shop"))
		expectContains(t, node.StoredIdentity(p.Node("fra")), storedFloor)

		p.Stop("tok")
		p.SetLevel("tok", feature.Oldest)
		err := p.TryStart("tok")
		expectContains(t, fmt.Sprint(err), "start the release that last ran here")

		// The floor holds after a restart, although tok is not heard.
		restartAtLevel(p, "fra", feature.Current)
		_, err = p.Node("fra").LetIn("demo", "shop")(p.Ctx(), cluster.JoinRequest{Name: "old", Nonce: "one", Replaces: 9, Origin: 10, Feature: feature.Oldest})
		expectContains(t, fmt.Sprint(err), "upgrade it to 0.5.0")
	})
}

func TestLocationBelowTheFloorGetsAdvice(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		for floor, advice := range map[uint32]string{feature.Oldest: "upgrade it to 0.4.0 first, or stop all locations", feature.Current: "upgrade it to 0.5.0"} {
			p := testplanet.New(t)
			p.Define("fra")
			p.Define("syd")
			p.SetLevel("fra", floor)
			p.SetLevel("syd", floor-1)
			p.Start("fra")
			fra := p.Node("fra")
			_, giveUp := p.StartInBackground("syd")
			awaitAdvice(t, fra, advice)
			if locations := fra.AllLocations(); len(locations) != 1 {
				t.Errorf("the planet has %+v", locations)
			}
			if giveUp() == nil {
				t.Error("syd has started")
			}
		}
	})
}

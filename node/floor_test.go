package node_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/cluster"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

// storedFloor is what 0.4.0 finds in place of its location's name.
const storedFloor = `"location":"fra (needs feature level 37: start the release that last ran here, or a newer one)"`

// awaitLevel waits until replication has reported the feature level of the members.
func awaitLevel(t *testing.T, f *fabric.Fabric) {
	t.Helper()
	eventually(t, "the feature level", func() bool { return f.FeatureLevel() == feature.Current })
}

func awaitAdvice(t *testing.T, n *node.Node, advice string) {
	t.Helper()
	eventually(t, "the advice "+advice, func() bool { return strings.Contains(fmt.Sprint(n.Health().Reasons), advice) })
}

func (s *served) restartAtLevel(name string, level uint32) {
	s.t.Helper()
	s.stop(name)
	s.levels[name] = level
	s.start(name)
}

func TestFloorRisesWithTheLastUpgrade(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := newServed(t, 0, "fra", "syd", "tok")
		s.levels = map[string]uint32{"fra": feature.Oldest, "syd": feature.Oldest, "tok": feature.Oldest}
		s.start("fra")
		s.start("syd")
		s.restartAtLevel("fra", feature.Current)

		// A fabric of upgraded members does not use their level yet, so older locations can still join it, and the planet.
		s.retry("the new fabric", func() error {
			return s.nodes["fra"].CreateFabric(within(t), "demo", api.FabricSpec{Name: "shop", Locations: []string{"fra"}})
		})
		eventually(t, "the level of the floor", func() bool { return s.at("fra", "shop").FeatureLevel() == feature.Oldest })
		s.start("tok")
		s.retry("the new list", func() error {
			return s.nodes["fra"].SetFabricLocations(within(t), "demo", "shop", []string{"fra", "tok"}, false)
		})
		s.converge("shop", "fra", "tok")
		s.restartAtLevel("syd", feature.Current)
		s.restartAtLevel("syd", feature.Oldest) // the way back is open

		s.restartAtLevel("syd", feature.Current)
		s.restartAtLevel("tok", feature.Current)
		awaitLevel(t, s.at("fra", "shop"))
		awaitLevel(t, s.at("tok", "shop"))
		expectContains(t, node.StoredIdentity(s.nodes["fra"]), storedFloor)

		s.stop("tok")
		s.levels["tok"] = feature.Oldest
		_, err := node.Start(within(t), s.config("tok"))
		expectContains(t, fmt.Sprint(err), "start the release that last ran here")

		// The floor holds after a restart, although tok is not heard.
		s.restartAtLevel("fra", feature.Current)
		_, err = s.nodes["fra"].LetIn("demo", "shop")(within(t), cluster.JoinRequest{Name: "old", Nonce: "one", Replaces: 9, Origin: 10, Feature: feature.Oldest})
		expectContains(t, fmt.Sprint(err), "upgrade it to 0.5.0")
	})
}

func TestLocationBelowTheFloorGetsAdvice(t *testing.T) {
	t.Parallel()
	for floor, advice := range map[uint32]string{feature.Oldest: "upgrade it to 0.4.0 first, or stop all locations", feature.Current: "upgrade it to 0.5.0"} {
		s := newServed(t, 0, "fra", "syd")
		s.levels = map[string]uint32{"fra": floor, "syd": floor - 1}
		fra := s.start("fra")
		defer s.startInVain("syd")()
		awaitAdvice(t, fra, advice)
		if locations := fra.AllLocations(); len(locations) != 1 {
			t.Errorf("the planet has %+v", locations)
		}
	}
}

// startInVain starts a location that must not come to serve before the returned function is called.
func (s *served) startInVain(name string) (giveUp func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if n, err := node.Start(ctx, s.config(name)); err == nil {
			s.t.Errorf("%s has started; its stop gives %v", name, n.Close(context.WithoutCancel(ctx)))
		}
	}()
	return func() {
		cancel()
		<-ended
	}
}

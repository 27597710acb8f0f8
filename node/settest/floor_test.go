package settest

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestFloorWaitsForEverySet(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t)
		for _, machine := range []string{"fra/a1", "fra/b1"} {
			p.Fixture.SetFeatureLevel(&p.Define(machine).Config, feature.Oldest)
			p.Start(machine)
		}
		upgrade := func(machine string, floor uint32) {
			p.Stop(machine)
			p.Fixture.SetFeatureLevel(&p.Find(machine)[0].Config, feature.Current)
			p.Start(machine)
			for _, set := range []string{"fra", "fra.b"} {
				p.Eventually(func() error {
					system, err := p.Fixture.Owner(set).Fabric(tenant, "_system")
					if err == nil && system.FeatureLevel() != floor {
						return fmt.Errorf("%s uses level %d, want %d", set, system.FeatureLevel(), floor)
					}
					return err
				})
			}
		}
		upgrade("fra/a1", feature.Oldest) // the start of a sole location would have raised the floor
		upgrade("fra/b1", feature.Current)

		p.Fixture.SetFeatureLevel(&p.Define("fra/c1").Config, feature.Oldest)
		p.WantError(p.TryStart("fra/c1"), "upgrade it to 0.5.0")
	})
}

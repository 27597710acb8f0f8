package settest

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/feature"
)

func TestFloorWaitsForEverySet(t *testing.T) {
	t.Parallel()
	p := newPlanet(t)
	for _, machine := range []string{"fra/a1", "fra/b1"} {
		p.fixture.SetFeatureLevel(&p.define(machine).config, feature.Oldest)
		p.start(machine)
	}
	upgrade := func(machine string, floor uint32) {
		p.stop(machine)
		p.fixture.SetFeatureLevel(&p.find(machine)[0].config, feature.Current)
		p.start(machine)
		for _, set := range []string{"fra", "fra.b"} {
			p.eventually(func() error {
				system, err := p.fixture.Owner(set).Fabric(tenant, "_system")
				if err == nil && system.FeatureLevel() != floor {
					return fmt.Errorf("%s uses level %d, want %d", set, system.FeatureLevel(), floor)
				}
				return err
			})
		}
	}
	upgrade("fra/a1", feature.Oldest) // the start of a sole location would have raised the floor
	upgrade("fra/b1", feature.Current)

	p.fixture.SetFeatureLevel(&p.define("fra/c1").config, feature.Oldest)
	p.wantError(p.tryStart("fra/c1"), "upgrade it to 0.5.0")
}

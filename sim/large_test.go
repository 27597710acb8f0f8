package sim

import (
	"slices"
	"testing"
	"time"
)

func TestLargePlanetMustReachWorkersAndEscrow(t *testing.T) {
	t.Parallel()
	missing := Counters{}.missing(&Config{Locations: 300, Duration: 30 * time.Second, Global: true})
	for _, name := range []string{"summed", "shared", "claimed", "rightsGiven"} {
		if !slices.Contains(missing, name) {
			t.Errorf("counter %s may be zero unnoticed", name)
		}
	}
}

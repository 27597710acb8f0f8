package sim

import (
	"slices"
	"testing"
	"time"
)

// The coverage check of a large simulation must notice if pipelines, global subscriptions or counter escrow were never exercised.
func TestLargeRunRequiresWorkerAndEscrowCoverage(t *testing.T) {
	t.Parallel()
	missing := Counters{}.missing(&Config{Locations: 300, Duration: 30 * time.Second, Global: true})
	for _, name := range []string{"summed", "shared", "claimed", "rightsGiven"} {
		if !slices.Contains(missing, name) {
			t.Errorf("counter %s may be zero unnoticed", name)
		}
	}
}

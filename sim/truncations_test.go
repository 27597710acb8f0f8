package sim

import (
	"fmt"
	"testing"
	"time"
)

func TestDeferredTruncations(t *testing.T) {
	t.Parallel()
	for seed := range max(1, seeds(t)/6) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(Config{Seed: seed, Locations: 5, Duration: 30 * time.Second, CommitsPerSecond: 3, Merging: true, truncations: true})
			if err != nil || r.Counters.Truncates == 0 {
				t.Fatalf("%d truncations: %v", r.Counters.Truncates, err)
			}
			t.Logf("%d truncations; never happened: %v", r.Counters.Truncates, r.Missing)
			for _, v := range r.Violations {
				t.Error(v)
			}
		})
	}
}

package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestDeferredTruncations(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range max(1, seeds(t)/6) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			searched := false
			r, err := Run(Config{Seed: seed, Locations: 5, Duration: 30 * time.Second, CommitsPerSecond: 3, Merging: true, truncations: true, searchIndexes: true,
				Trace: func(line string) { searched = searched || strings.Contains(line, "checks the search index") }})
			if err != nil || r.Counters.Truncates == 0 || !searched {
				t.Fatalf("%d truncations, search index checked %t: %v", r.Counters.Truncates, searched, err)
			}
			t.Logf("%d truncations; never happened: %v", r.Counters.Truncates, r.Missing)
			for _, v := range r.Violations {
				t.Error(v)
			}
		})
	}
}

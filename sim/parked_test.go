package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestParkedMessages checks that parked (delayed or retried) messages are handled once and in order, despite crashes, network
// partitions, ownership changes and evictions.
func TestParkedMessages(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range uint64(testsize.Of(1, 6)) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			r, err := Run(Config{Seed: seed, Locations: 4, Duration: 30 * time.Second, CommitsPerSecond: 1, Merging: true, Global: true, Parked: true})
			if err != nil {
				t.Fatal(err)
			}
			for _, v := range r.Violations {
				t.Error(v)
			}
			if r.Counters.Recalled == 0 {
				t.Error("no parked message was delivered")
			}
		})
	}
}

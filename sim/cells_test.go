package sim

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

// TestCellsConverge checks that the cells (key-value pairs) of stream-processing state tables converge while their ownership
// moves between locations. It injects crashes, network partitions and evictions, in a full mesh and over planned links.
func TestCellsConverge(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range uint64(testsize.Of(2, 12)) {
		r, err := Run(Config{Seed: seed, Locations: 6, Duration: 30 * time.Second, CommitsPerSecond: 0.2, Merging: true, Global: true, Cells: true, Sparse: seed%2 == 1})
		if err != nil || r.Count > 0 {
			t.Errorf("seed %d: %v %v", seed, r.Violations, err)
		}
		if c := &r.Counters; c.Cells == 0 || c.Claimed < 3 || c.Closed == 0 || c.Snapshots == 0 {
			t.Errorf("seed %d: %d cells, %d claims, %d closed incarnations, %d snapshots", seed, c.Cells, c.Claimed, c.Closed, c.Snapshots)
		}
	}
}

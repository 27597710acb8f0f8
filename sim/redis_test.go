package sim

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testsize"
)

func TestRedisKeysMerge(t *testing.T) {
	long(t)
	t.Parallel()
	var expired, closed, snapshots uint64
	for seed := range uint64(testsize.Of(3, 60)) {
		r, err := Run(Config{Seed: seed, Locations: 5, Duration: 30 * time.Second, CommitsPerSecond: 0.2, Merging: true, Redis: true, Sparse: seed%2 == 1})
		if err != nil || r.Count > 0 || r.Counters.KeyReads == 0 {
			t.Errorf("seed %d: %d reads: %v %v", seed, r.Counters.KeyReads, r.Violations, err)
		}
		expired, closed, snapshots = expired+r.Counters.ExpiredKeys, closed+r.Counters.Closed, snapshots+r.Counters.Snapshots
	}
	if expired == 0 || closed == 0 || snapshots == 0 {
		t.Errorf("%d expired keys, %d closed incarnations, %d snapshots", expired, closed, snapshots)
	}
}

// The faults leave out those that lose acknowledged writes, after which no history is linearizable.
func TestStrongRedisKeysAreLinearizable(t *testing.T) {
	long(t)
	t.Parallel()
	for seed := range uint64(testsize.Of(2, 30)) {
		r, err := Run(Config{Seed: seed, Locations: 4, Duration: 30 * time.Second, CommitsPerSecond: 0.2, Redis: true, strongKeys: true,
			Faults: "loss,repeat,reorder,cut,slow,crash,clock,join,leave"})
		if err != nil || r.Count > 0 || r.Counters.Exchanges < 20 {
			t.Errorf("seed %d: %d writes: %v %v", seed, r.Counters.Exchanges, r.Violations, err)
		}
	}
}

package fabric_test

import (
	"encoding/hex"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// The last truncation has seen a removal but not an earlier, concurrent one, and only the second replica folds before it arrives.
func TestTruncationThatMissedAnEarlierRemovalConverges(t *testing.T) {
	t.Parallel()
	for variant := range 8 {
		all, _ := newUnlinkedShop(t, 2)
		a, b := all[0], all[1]
		if variant&4 != 0 {
			a.deferTruncations()
			b.deferTruncations()
		}
		empty := func(r *replica, truncates bool) {
			a.wall, b.wall = a.wall+10_000, b.wall+10_000
			if truncates {
				r.truncateNow("customers")
			} else {
				r.must(remove("customers", "0"), remove("customers", "1"))
			}
		}
		empty(b, variant&1 != 0)
		empty(a, variant&2 != 0)
		b.pull(a, a.self, 1)
		b.learn(all)
		b.upkeep()
		b.mustSchema(setReferences("customer->customers"))
		empty(a, true)
		if replicateAndMaintain(all); a.digest(a.wall).Hash != b.digest(a.wall).Hash {
			t.Errorf("variant %d: the replicas have %d and %d customers", variant, a.count("customers"), b.count("customers"))
		}
	}
}

// An older version gives tombstones the stamp of a truncation, and a location that has heard of none must not follow it.
func TestTruncationSparesTombstonesBeforeMembersAreHeard(t *testing.T) {
	t.Parallel()
	for level, sample := range map[uint32]string{feature.Layouts - 1: "0000000100000002", feature.Layouts: "000000010000000200000000"} {
		synctest.Test(t, func(t *testing.T) {
			db, cfg, keys := memory.New(memory.Options{}), configOf(1), layout.NewKeys(1)
			stored := func(key []byte) string {
				record, _, err := db.Get(key)
				noError(t, err)
				return hex.EncodeToString(record)
			}
			cfg.Feature = func() uint32 { return level }
			f := openRunning(t, db, cfg)
			noError(t, f.AppendMember(t.Context(), secondMember))
			commit(t, f, insertion("a"))
			commit(t, f, remove("c", "a"))
			time.Sleep(time.Minute)
			noError(t, f.Close())
			if got := stored(keys.State(layout.StateUpgraded)); got != sample {
				t.Errorf("level %d is stored as %s", level, got)
			}
			cfg.Feature = func() uint32 { return 0 }
			f = openRunning(t, db, cfg)
			coll, _ := f.Collection("c")
			dkey := keys.Document(nil, coll.Number, "a")
			before := stored(dkey)
			noError(t, f.Truncate(t.Context(), "c"))
			if spared := stored(dkey) == before; spared != (level == feature.Layouts) {
				t.Errorf("level %d: the tombstone is spared: %v", level, spared)
			}
		})
	}
}

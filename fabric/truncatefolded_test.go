package fabric_test

import (
	"encoding/hex"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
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

// An older version gives tombstones the stamp of a truncation, and a location that has heard of no member must not follow it.
func TestTruncationSparesTombstonesBeforeMembersAreHeard(t *testing.T) {
	t.Parallel()
	db, cfg := memory.New(memory.Options{}), configOf(1)
	cfg.Feature = func() uint32 { return 0 }
	f := openRunning(t, db, cfg)
	noError(t, f.AppendMember(t.Context(), secondMember))
	commit(t, f, insertion("a"))
	commit(t, f, remove("c", "a"))
	coll, _ := f.Collection("c")
	tombstone := func() string {
		record, _, err := db.Get(layout.NewKeys(1).Document(nil, coll.Number, "a"))
		noError(t, err)
		return hex.EncodeToString(record)
	}
	before := tombstone()
	noError(t, f.Truncate(t.Context(), "c"))
	if after := tombstone(); before == "" || after != before {
		t.Errorf("the tombstone was %s, and is %s", before, after)
	}
}

// Such an entry is never deferred, and rewrites the tombstones at every location.
func TestTruncationOfAnEarlierVersionIsApplied(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 3)
	a, b := all[0], all[1]
	b.deferTruncations()
	a.must(remove("customers", "0"))
	exchange(all)
	a.do(func() error { return fabric.TruncateWithoutData(a.core, "customers", a.wall) })
	exchange(all)
	for _, r := range all {
		v := r.core.NewView(r.wall)
		coll, _ := v.Collection("customers")
		keys := v.Ground().Keys
		noError(t, v.Close())
		var stamps []clock.Stamp
		for _, key := range []string{"0", "1", "2"} {
			record, _, err := r.db.Get(keys.Document(nil, coll.Number, key))
			noError(t, err)
			stamp, _ := codec.RecordRev(record)
			stamps = append(stamps, stamp)
		}
		if r.count("customers") != 0 || len(slices.Compact(stamps)) != 1 {
			t.Errorf("%s has %d customers, and tombstones with the stamps %v", r.name, r.count("customers"), stamps)
		}
	}
}

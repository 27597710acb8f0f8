package fabric_test

import (
	"testing"
)

// Only the first replica has folded the tombstones, so the second must not retain them for the dangling orders.
func TestTruncationDoesNotRestoreRemovedParents(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ deferred, twice bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		all, _ := newUnlinkedShop(t, 2)
		a, b := all[0], all[1]
		if c.deferred {
			b.deferTruncations()
		}
		if c.twice {
			a.truncateNow("customers")
		} else {
			a.must(remove("customers", "0"), remove("customers", "1"))
		}
		for range 3 {
			exchange(all)
			a.learn(all)
			a.upkeep()
		}
		b.mustSchema(setReferences("customer->customers"))
		a.wall += 10_000
		a.renew()
		a.truncateNow("customers")
		if replicateAndMaintain(all); a.count("customers")+b.count("customers") != 0 {
			t.Errorf("%+v: the replicas have %d and %d customers", c, a.count("customers"), b.count("customers"))
		}
	}
}

func TestTruncationRemovesAConcurrentUpdateOfATombstone(t *testing.T) {
	t.Parallel()
	all := withItems(t)
	a, b := all[0], all[1]
	a.must(remove("items", "0"))
	b.wall += 10_000
	b.must(put(t, "items", "0", `{"n":7}`))
	a.wall += 20_000
	a.truncateNow("items")
	exchange(all)
	for _, r := range all {
		if got := r.text("items", "0"); got != "" {
			t.Errorf("%s has %s", r.name, got)
		}
	}
}

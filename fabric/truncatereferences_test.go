package fabric_test

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv/memory"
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

func TestLinkedCollectionsAreEmptiedWithFewReads(t *testing.T) {
	t.Parallel()
	const orders = 200
	for _, c := range []struct {
		arrow string
		drops bool
	}{{"->", false}, {"->", true}, {"=>", false}} {
		all, reads := newUnlinkedShop(t, orders)
		a, b := all[0], all[1]
		for _, r := range all {
			r.round = 0
			r.deferTruncations()
		}
		a.mustSchema(setReferences("customer" + c.arrow + "customers"))
		replicateAndMaintain(all)
		a.must(remove("orders", "0"), remove("customers", "0"))
		b.must(put(t, "orders", "late", `{"customer":"0"}`))
		exchange(all)
		if *reads = 0; c.drops {
			a.mustSchema(fabric.DropCollection("orders"))
		} else {
			a.truncateNow("orders")
		}
		if a.text("customers", "0") != "" {
			t.Errorf("%+v: a removed customer outlives its orders", c)
		}
		a.truncateNow("customers")
		if exchange(all); *reads > orders/2 {
			t.Errorf("%+v: %d reads at both replicas", c, *reads)
		}
		if b.count("customers") != 0 || a.digest(a.wall).Hash != b.digest(a.wall).Hash {
			t.Errorf("%+v: %d customers are left: %s", c, b.count("customers"), differences(t, a, b, a.wall))
		}
	}
}

// The third replica rewrites all records at once, and folds nothing.
func TestDeferredTruncationsKeepReferences(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of[uint64](4, 8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := newReferenceWorkload(t, seed, [...]string{"->", "=>"}[seed%2])
			w.allowDangling = seed%4 >= 2
			w.all[0].deferTruncations()
			w.all[1].round = 1
			w.all[1].deferTruncations()
			mirror := keyMirror{token: "now", keys: map[string]bool{}}
			for range 150 {
				mirror.follow(w.all[0], "people")
				w.step()
				switch n, r := w.rng.IntN(30), w.all[w.rng.IntN(3)]; {
				case n < 3:
					for _, name := range []string{"orders", "people", "countries"}[:n+1] {
						r.truncateUnlessRefused(name)
					}
					w.check(r)
				case n < 5 && w.allowDangling:
					w.declareRandomReferences(r)
				}
			}
			exchange(w.all)
			for _, r := range w.all {
				r.upkeep()
			}
			w.finish()
			mirror.follow(w.all[0], "people")
			told := len(mirror.keys)
			maps.DeleteFunc(mirror.keys, func(key string, _ bool) bool { return w.all[0].text("people", key) != "" })
			if want := int(w.all[0].count("people")); told != want || len(mirror.keys) > 0 {
				t.Errorf("the feed gives %d people, want %d; it keeps the removed %v", told, want, mirror.keys)
			}
		})
	}
}

func (r *replica) truncateUnlessRefused(name string) {
	r.do(func() error {
		if _, err := r.core.Truncate(name, r.wall); fabric.CodeOf(err) == "" {
			return err
		}
		return nil
	})
}

func TestRetainedParentsAreFoundBesideCommitsAfterARestart(t *testing.T) {
	t.Parallel()
	for name, release := range map[string]func(*replica){
		"truncation": func(r *replica) { r.truncateNow("orders") },
		"drop":       func(r *replica) { r.mustSchema(fabric.DropCollection("orders")) },
		"withdrawal": func(r *replica) { r.mustSchema(setReferences()) },
	} {
		all := newShopReplicas(t, 2, "customer->customers")
		a, b := all[0], all[1]
		a.must(shopWrites(t, 2)...)
		exchange(all)
		a.must(remove("orders", "0"), remove("customers", "0"))
		b.must(put(t, "orders", "late", `{"customer":"0"}`))
		exchange(all)
		end := b.core.Progress(b.wall).Vector.At(a.self)
		past, err := b.core.Past(a.self, end)
		noError(t, err)
		cfg := configOf(3)
		cfg.Options.Limits.TruncateDocs = 1
		release(a)
		data, _, err := a.core.ReadLog(a.self, end, 4096)
		noError(t, err)
		batch, err := codec.DecodeBatch(data, past)
		noError(t, err)
		remote := openRunning(t, b.db, cfg)
		noError(t, errorOf(remote.ApplyRemote(batch.Entries)))
		v := remote.View()
		n, err := v.Count("customers")
		if noError(t, errors.Join(err, v.Close())); n != 1 || !fabric.KnowsOverruled(remote, "customers") {
			t.Errorf("%s: the merge has scanned the customers, or left %d instead of 1", name, n)
		}
	}
}

func TestOriginScansForRetainedParentsBesideCommits(t *testing.T) {
	t.Parallel()
	db, cfg := memory.New(memory.Options{}), configOf(1)
	cfg.Options.Limits.TruncateDocs = 1
	f := openRunning(t, db, cfg)
	create(t, f, "customers", nil)
	noError(t, f.SchemaUpdate(t.Context(), collectionOf("orders", "customer->customers")))
	commit(t, f, shopWrites(t, 2)...)
	for i, empty := range []func() error{
		func() error { return f.Truncate(t.Context(), "orders") },
		func() error { return f.SchemaUpdate(t.Context(), setReferences()) },
		func() error { return f.SchemaUpdate(t.Context(), fabric.DropCollection("orders")) },
	} {
		noError(t, f.SchemaUpdate(t.Context(), setReferences("customer->customers")))
		noError(t, f.Close())
		f = openRunning(t, db, cfg)
		if noError(t, empty()); !fabric.KnowsOverruled(f, "customers") {
			t.Errorf("step %d has scanned the customers on the sequencer", i)
		}
	}
}

package fabric_test

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

const expiryKeys = 12

// expiryWorkload lets documents of one collection expire while references to it or from it change. Only the first replica purges.
type expiryWorkload struct {
	*referenceWorkload
	expiring string
	// definers take the schema changes. For placed collections they are the parent fabric, from which each replica copies in its own time.
	definers []*replica
}

func newExpiryWorkload(t *testing.T, seed uint64, expiring string, placed bool) *expiryWorkload {
	w, extra := &expiryWorkload{referenceWorkload: newEmptyWorkload(t, seed, ""), expiring: expiring}, map[string]string{}
	if w.definers = w.all; placed {
		w.referenceWorkload, extra[schema.ExtraPlacement] = newEmptyWorkload(t, seed, "eu"), `{"here":["eu"]}`
	}
	for _, name := range []string{"countries", "orders"} {
		w.definers[0].mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: extra}, nil))
	}
	if w.definers[0].join(w.definers[1:]...); placed {
		w.copyDefinitions(0)
		w.all[0].join(w.all[1:]...)
	}
	return w
}

func (w *expiryWorkload) copyDefinitions(i int) {
	if parent := w.definers[i]; parent != w.all[i] {
		w.all[i].mustSchema(fabric.CopyDefinitions(slices.Collect(maps.Values(maps.Collect(parent.currentSchema().Definitions())))))
	}
}

func (w *expiryWorkload) define(i int, change fabric.SchemaChange) {
	w.definers[i].mustSchema(change)
	w.copyDefinitions(i)
}

func changeReferences(collection string, references ...string) fabric.SchemaChange {
	return fabric.SetProperties(collection, fabric.Properties{Extra: referenceOptions(references...)})
}

// shareDefinitions lets the definers agree. A region learns of that only when its replicas copy.
func (w *expiryWorkload) shareDefinitions() {
	exchange(w.definers)
	for _, r := range w.definers {
		r.learn(w.definers)
	}
}

// purge replicates, and lets the first replica purge what has expired.
func (w *expiryWorkload) purge() {
	now := max(w.all[0].wall, w.all[1].wall, w.all[2].wall) + 2000
	for range 2 {
		exchange(w.all)
		for _, r := range w.all {
			r.advance(now - r.wall)
		}
		w.all[0].learn(w.all)
		w.all[0].upkeep()
	}
}

// writeAt writes or removes a country or an order. Many of those that can expire do so soon.
func (w *expiryWorkload) writeAt(r *replica) {
	key := func() string { return fmt.Sprint("eu:", w.rng.IntN(expiryKeys)) }
	name, doc := "countries", value.Object().With("n", w.number())
	removes := w.rng.IntN(3) == 0
	if w.rng.IntN(2) == 0 {
		name, doc, removes = "orders", doc.With("country", value.String(key())), w.rng.IntN(8) == 0
	}
	if name == w.expiring && w.rng.IntN(3) > 0 {
		doc = doc.With("at", value.Int(r.wall/1000+int64(w.rng.IntN(3))))
	}
	if removes {
		r.write(remove(name, key()))
	} else {
		r.write(fabric.NewWrite(fabric.UpsertPatch, name, key(), doc))
	}
}

// run does random steps, in which no replica purges.
func (w *expiryWorkload) run(steps int) {
	for range steps {
		i := w.rng.IntN(3)
		r := w.all[i]
		r.wall += int64(w.rng.IntN(300))
		switch n := w.rng.IntN(100); {
		case n < 65:
			w.writeAt(r)
		case n < 87:
			if o := w.all[w.rng.IntN(3)]; o != r {
				r.pull(o, o.self, 1+w.rng.IntN(20))
			}
		case n < 91:
			w.copyDefinitions(i)
		case n < 96:
			r.learn(w.all)
			r.activate()
		case n < 97:
			r.truncateUnlessRefused(w.expiring)
		case n < 98:
			r.removeOrphans()
		default:
			r.crash()
		}
	}
}

// compare makes all replicas learn everything, and compares them.
func (w *expiryWorkload) compare() {
	w.shareDefinitions()
	for i := range w.all {
		w.copyDefinitions(i)
	}
	w.purge()
	at := w.all[0].core.Progress(w.all[0].wall).Vouched.Millis() + 10_000
	for _, r := range w.all[1:] {
		if w.all[0].digest(at).Hash != r.digest(at).Hash {
			w.t.Fatalf("%s differs:\n%s", r.name, differences(w.t, w.all[0], r, at))
		}
	}
}

// dropExpiry ends the contradiction, after which the references must become effective.
func (w *expiryWorkload) dropExpiry() {
	w.define(w.rng.IntN(3), fabric.DropIndex(w.expiring, "t", new(fabric.Index)))
	w.run(30)
	w.settle()
}

func (w *expiryWorkload) settle() {
	for range 3 {
		w.compare()
		w.all[0].activate()
	}
	for _, state := range w.all[0].definitionOf("orders").States() {
		if state.ConflictsWith != "" {
			w.t.Errorf("%s still conflicts with %s", state.Name, state.ConflictsWith)
		}
	}
	w.run(30)
	w.compare()
	w.finish()
}

func eachExpirySeed(t *testing.T, run func(t *testing.T, seed uint64)) {
	for seed := range testsize.Of[uint64](16, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			run(t, seed)
		})
	}
}

// A region gets a ttl index and a concurrent reference in either order. If the index comes first, it purges in between.
func TestReferenceThatMeetsExpiryInARegionConverges(t *testing.T) {
	t.Parallel()
	eachExpirySeed(t, func(t *testing.T, seed uint64) {
		w := newExpiryWorkload(t, seed, [...]string{"countries", "orders"}[seed%2], true)
		w.shareDefinitions()
		w.definers[1].mustSchema(changeReferences("orders", "country"+[...]string{"->", "=>"}[seed/2%2]+"countries"))
		w.define(0, expiryOf(w.expiring))
		late := w.definers[1]
		if seed%16 < 12 {
			w.definers[1] = w.definers[2]
		} else {
			w.copyDefinitions(1)
		}
		w.run(80)
		w.purge()
		w.definers[1] = late
		w.copyDefinitions(1)
		w.run(40)
		w.compare()
		w.all[0].activate()
		exchange(w.all)
		if since := w.all[2].definitionOf("orders").Extra["region:since:country"]; (since == "9223372036854775807") != (w.expiring == "countries") {
			t.Errorf("while %s expire, the reference holds since %s", w.expiring, since)
		}
		w.dropExpiry()
	})
}

// The parent fabric has the drop of a ttl index everywhere, but the replicas of the region copy it one by one, with the reference.
func TestReferenceThatFollowsATTLDropInARegionConverges(t *testing.T) {
	t.Parallel()
	eachExpirySeed(t, func(t *testing.T, seed uint64) {
		w := newExpiryWorkload(t, seed, "countries", true)
		w.define(0, expiryOf("countries"))
		w.run(80)
		w.purge()
		w.define(0, fabric.DropIndex("countries", "t", new(fabric.Index)))
		w.shareDefinitions()
		w.define(0, changeReferences("orders", "country->countries"))
		w.all[1].advance(1000)
		w.all[1].truncateUnlessRefused("countries")
		w.run(30)
		w.settle()
	})
}

// Two concurrent references form a chain with an older one, which then retains parents although its children expire.
func TestExpiringChildrenOfReferencesThatDisagreeConverge(t *testing.T) {
	t.Parallel()
	eachExpirySeed(t, func(t *testing.T, seed uint64) {
		w := newExpiryWorkload(t, seed, "orders", false)
		w.definers[0].mustSchema(collectionOf("notes"))
		w.define(0, changeReferences("orders", "country=>countries"))
		w.define(0, expiryOf("orders"))
		w.purge()
		w.run(120)
		w.purge()
		for i := range expiryKeys {
			w.all[w.rng.IntN(3)].write(remove("countries", fmt.Sprint("eu:", i))) // refused unless its orders have expired
		}
		w.run(10)
		if seed%2 == 0 { // otherwise only expired orphans meet the drop
			w.definers[0].mustSchema(collectionOf("towns"))
			exchange(w.all)
			w.define(0, changeReferences("countries", "town=>towns"))
			w.define(1, changeReferences("notes", "town->towns"))
			w.run(30)
		}
		w.compare()
		w.dropExpiry()
	})
}

// Upgraded members need the suspension also while one of them has not been heard.
func TestOnlyAKnownOlderMemberEndsASuspension(t *testing.T) {
	t.Parallel()
	w := newExpiryWorkload(t, 0, "countries", true)
	w.shareDefinitions()
	w.definers[1].mustSchema(changeReferences("orders", "country->countries"))
	w.definers[0].mustSchema(expiryOf("countries"))
	definitions := func() fabric.SchemaChange {
		return fabric.CopyDefinitions(slices.Collect(maps.Values(maps.Collect(w.definers[0].currentSchema().Definitions()))))
	}
	withIndex := definitions()
	w.shareDefinitions()
	withReference := definitions()
	synctest.Test(t, func(t *testing.T) {
		var level atomic.Uint32
		cfg := configOf(1)
		cfg.DB, cfg.Scope.Region, cfg.Feature = autoSyncDB{memory.New(memory.Options{})}, "eu", level.Load
		f, err := fabric.Open(cfg)
		noError(t, err)
		defer func() { noError(t, f.Close()) }()
		noError(t, f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "test", Name: "here"}))
		expect := func(when string, suspended bool) {
			t.Helper()
			orders, _ := f.Collection("orders")
			if since := orders.Promises.Reference[0].Since; (since == schema.Suspended) != suspended {
				t.Errorf("%s, the reference holds since %d", when, since)
			}
		}
		noError(t, f.SchemaUpdate(t.Context(), withIndex))
		noError(t, f.SchemaUpdate(t.Context(), withReference))
		expect("before the level is known", true)
		level.Store(feature.Repairs)
		time.Sleep(10 * time.Second)
		expect("once it is known", true)
		level.Store(0)
		time.Sleep(10 * time.Second)
		expect("when it is unknown again", true)
		level.Store(feature.Repairs - 1)
		time.Sleep(time.Hour) // the fabric is idle by now
		expect("beside an older version", false)
	})
}

func TestTTLDropThatBeginsWithAnOrphanMarksItsExpiries(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a, b := all[0], all[1]
	a.mustSchema(setReferences("customer=>customers"))
	a.mustSchema(expiryOf("orders"))
	a.must(put(t, "customers", "gone", `{}`))
	healAndActivate(all)
	a.must(remove("customers", "gone"))
	soon := a.wall/1000 + 5
	b.must(put(t, "orders", "a", fmt.Sprintf(`{"customer":"gone","at":%d}`, soon)), put(t, "orders", "b", fmt.Sprintf(`{"at":%d}`, soon)))
	exchange(all)
	a.advance(10_000)
	a.mustSchema(fabric.DropIndex("orders", "t", new(fabric.Index)))
	if a.text("orders", "b") != "" || a.definitionOf("orders").Extra[schema.ExtraExpelled] == "" {
		t.Errorf("the expired order is %q, and the options are %v", a.text("orders", "b"), a.definitionOf("orders").Extra)
	}
}

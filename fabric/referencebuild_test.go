package fabric_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/store/kv"
)

// readCounter counts the lookups of a store and the steps of its scans.
type readCounter struct {
	kv.DB
	reads *int
}

func (c readCounter) Get(key []byte) ([]byte, bool, error) {
	*c.reads++
	return c.DB.Get(key)
}

func (c readCounter) Scan(lower, upper []byte) (kv.Iterator, error) {
	it, err := c.DB.Scan(lower, upper)
	return stepCounter{it, c.reads}, err
}

type stepCounter struct {
	kv.Iterator
	reads *int
}

func (c stepCounter) Next() bool {
	*c.reads++
	return c.Iterator.Next()
}

// buildInRoundsOf restarts the replica with a small Options.BuildRound.
func (r *replica) buildInRoundsOf(documents int) {
	r.round = documents
	r.open()
	r.renew()
}

func (r *replica) upkeepOnce() {
	r.do(func() error { _, err := r.core.Upkeep(r.wall); return err })
}

// shopWrites returns n customers, each with one order of the same key.
func shopWrites(t testing.TB, n int) (writes []fabric.Write) {
	for i := range n {
		writes = append(writes, put(t, "customers", fmt.Sprint(i), `{}`), put(t, "orders", fmt.Sprint(i), fmt.Sprintf(`{"customer":"%d"}`, i)))
	}
	return writes
}

// newUnlinkedShop returns two replicas with shopWrites and no reference, and the count of their reads outside snapshots.
func newUnlinkedShop(t *testing.T, n int) (all []*replica, reads *int) {
	all, reads = []*replica{newReplica(t, "a", 1), newReplica(t, "b", 2)}, new(int)
	all[0].found()
	all[0].mustSchema(collectionOf("customers"))
	all[0].mustSchema(collectionOf("orders"))
	all[0].must(shopWrites(t, n)...)
	all[0].join(all[1])
	for _, r := range all {
		r.wrap = func(db kv.DB) kv.DB { return readCounter{db, reads} }
		r.buildInRoundsOf(2)
	}
	return all, reads
}

func setReferences(references ...string) fabric.SchemaChange {
	return fabric.SetProperties("orders", fabric.Properties{Extra: referenceOptions(references...)})
}

func TestDeclaringAndWithdrawingReadFewDocuments(t *testing.T) {
	t.Parallel()
	const orders = 300
	all, reads := newUnlinkedShop(t, orders)
	a := all[0]
	declare := func(invariants string) {
		t.Helper()
		*reads = 0
		if err := a.declare("orders", "false", invariants); err != nil {
			t.Fatal(err)
		}
		if exchange(all); *reads > orders/3 {
			t.Errorf("%s: %d reads at both replicas", invariants, *reads)
		}
	}
	const both = `{"reference":{"customer":"customers"},"unique":[["customer"]]}`
	declare(both)
	a.upkeepOnce()
	a.expectRefusal(fabric.Overloaded, "new reference orders.customer", remove("customers", "99"))
	declare(`{"reference":{},"unique":[]}`)
	declare(both)
	replicateAndMaintain(all)
	a.expectRefusal(fabric.StillReferenced, "orders/99", remove("customers", "99"))
	*reads = 0
	a.activate()
	if active, _ := a.promiseStates("orders"); len(active) != 2 || *reads > orders/3 {
		t.Errorf("active: %v, after %d reads besides those of the indexes", active, *reads)
	}
}

// The merge of the removal cannot find the order. The sweep must, also after a crash or a snapshot.
func TestSweepRepairsAMergeDuringTheBuild(t *testing.T) {
	t.Parallel()
	for arrow, change := range map[string]string{"->": "write customers/9", "=>": "remove orders/9"} {
		all, _ := newUnlinkedShop(t, 30)
		a, b := all[0], all[1]
		a.mustSchema(setReferences("customer" + arrow + "customers"))
		a.expectRefusal(fabric.ReferenceMissing, "", put(t, "orders", "late", `{"customer":"nobody"}`))
		b.wall += 10_000
		b.renew()
		b.must(remove("customers", "9"))
		exchange(all)
		a.upkeepOnce()
		a.crash()
		late := newReplica(t, "late", 3)
		a.join(late)
		all = append(all, late)
		_, token := a.changesSince("now", "")
		replicateAndMaintain(all)
		for _, r := range all {
			customer, order := r.text("customers", "9") != "", r.text("orders", "9") != ""
			if customer != order || order != (arrow == "->") {
				t.Errorf("%s at %s: the customer is visible: %v, the order: %v", arrow, r.name, customer, order)
			}
			r.digest(b.wall)
		}
		if changes, _ := a.changesSince(token, ""); !slices.Equal(changes, []string{change}) {
			t.Errorf("%s: the feed has %q, want %q", arrow, changes, change)
		}
	}
}

// Two replicas build references in rounds, between writes, merges, deferred truncations, snapshots and crashes. They must end like
// the third, which does all at once.
func TestBackgroundBuildsConverge(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of[uint64](4, 10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := newReferenceWorkload(t, seed, [...]string{"->", "=>"}[seed%2])
			w.allowDangling = true
			for _, r := range w.all[:2] {
				r.round = 1
				r.deferTruncations()
			}
			for range 150 {
				w.step()
				switch n, r := w.rng.IntN(50), w.all[w.rng.IntN(3)]; {
				case n < 5:
					w.declareRandomReferences(r)
				case n == 5: // a collection that others refer to refuses its truncation
					for _, name := range []string{"orders", "people"} {
						r.mustSchema(fabric.SetProperties(name, fabric.Properties{Extra: referenceOptions()}))
					}
					r.truncateNow([...]string{"countries", "people", "orders"}[w.rng.IntN(3)])
					w.declareRandomReferences(w.all[w.rng.IntN(3)])
				case n == 6:
					exchange(w.all)
					w.all[0].take(w.all[1])
				}
				if r := w.rng.IntN(4); r < 2 {
					w.all[r].upkeepOnce()
				}
			}
			exchange(w.all)
			for _, r := range w.all {
				r.upkeep()
			}
			w.finish()
		})
	}
}

func TestRunLeavesOutEntriesDeletedSinceItWasRead(t *testing.T) {
	t.Parallel()
	for _, truncates := range []bool{false, true} {
		all, _ := newUnlinkedShop(t, 10)
		r := all[0]
		r.mustSchema(fabric.CreateIndex("orders", fabric.IndexSpec{Name: "x", Type: "persistent", Fields: []string{"customer"}}, new(fabric.Index)))
		r.upkeepOnce()
		r.upkeepOnce() // reads the run
		if truncates {
			r.do(func() error { _, err := r.core.Truncate("orders", r.wall); return err })
		}
		r.must(put(t, "orders", "5", `{"customer":"a"}`), put(t, "orders", "6", `{"customer":"b"}`), put(t, "orders", "7", `{"customer":"7","n":1}`))
		r.must(put(t, "orders", "6", `{"customer":"6"}`))
		exchange(all)
		r.upkeep()
		if all[1].upkeep(); r.digest(r.wall).Hash != all[1].digest(r.wall).Hash {
			t.Errorf("truncates %v: the index differs from one that was built after the writes", truncates)
		}
	}
}

func TestRemovalOfAParentWaitsForTheBuild(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	create(t, f, "customers", nil)
	create(t, f, "orders", nil)
	commit(t, f, shopWrites(t, 300)...)
	if err := f.SchemaUpdate(t.Context(), setReferences("customer->customers")); err != nil {
		t.Fatal(err)
	}
	orders, _ := f.Collection("orders")
	promise := orders.States()[0].Name
	if percent, ok := f.Promises().Progress(orders, promise, 300); orders.Building(promise) && (!ok || percent > 50) {
		t.Errorf("progress during the build: %d, %v", percent, ok)
	}
	if _, err := f.Commit(t.Context(), fabric.Transaction{Writes: []fabric.Write{remove("customers", "99")}}); fabric.CodeOf(err) != fabric.StillReferenced {
		t.Errorf("removing a customer with an order: %v", err)
	}
	declareAndAwait(t, f, "orders", `{"reference":{}}`)
	declareAndAwait(t, f, "orders", `{"reference":{"customer":{"collection":"customers","onConflict":"child"}}}`)
}

func TestDeclarationCountsASelfReferringOrphanOnce(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	all[0].mustSchema(setReferences("customer=>customers", "first=>orders"))
	all[1].must(put(t, "orders", "x", `{"customer":"nobody","first":"x"}`))
	if exchange(all); all[1].count("orders") != 1 {
		t.Errorf("%d orders are counted, want 1", all[1].count("orders"))
	}
}

// The reference has not arrived where the collection is truncated. A follower is compared after every round.
func TestBuildMeetsDeferredTruncation(t *testing.T) {
	t.Parallel()
	for arrow, want := range map[string]string{"->": "12 12", "=>": "0 0"} {
		all, _ := newUnlinkedShop(t, 12)
		a, b := all[0], followReplica(all[1])
		b.deferTruncations()
		a.mustSchema(setReferences("customer" + arrow + "customers"))
		b.wall += 10_000
		b.renew()
		b.truncateNow("customers")
		exchange(all)
		for i := range 20 {
			if b.upkeepOnce(); i == 3 {
				b.crash()
			}
			b.compareRunning()
		}
		replicateAndMaintain(all)
		for _, r := range all {
			if got := fmt.Sprint(r.count("customers"), r.count("orders")); got != want || r.digest(b.wall).Hash != a.digest(b.wall).Hash {
				t.Errorf("%s at %s: %s customers and orders, want %s and equal digests", arrow, r.name, got, want)
			}
		}
	}
}

func TestSampleOfReportedProgress(t *testing.T) {
	t.Parallel()
	_, running, followed := runAndFollow(t)
	create(t, running, "orders", nil)
	orders, _ := running.Collection("orders")
	for sample, want := range map[string]int64{fmt.Sprintf(`"Filled":{},"Checked":{"%d":50},`, orders.Number): 25, `"Filled":{},`: 0} {
		sample += `"AwaitsWatermark":false`
		var r fabric.Report
		noError(t, json.Unmarshal([]byte("{"+sample+"}"), &r))
		fabric.Mirror(followed, r)
		if percent, ok := followed.Promises().Progress(orders, "check", 200); percent != want || ok != (want > 0) {
			t.Errorf("%s: progress %d, %v", sample, percent, ok)
		}
		if data, err := json.Marshal(fabric.ReportOf(followed)); err != nil || !strings.Contains(string(data), sample) {
			t.Errorf("%s lacks %s: %v", data, sample, err)
		}
	}
}

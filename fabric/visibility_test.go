package fabric_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/testrace"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// These tests remove a parent document while another location adds a reference to it. With "->" the parent stays visible while
// it is referenced. With "=>" the child becomes an orphan, which is hidden and later removed.
func TestARemovedDocumentStaysWhileOthersReferToIt(t *testing.T) {
	t.Parallel()
	all := newShopReplicas(t, 3, "customer->customers")
	a, b := all[0], all[1]
	a.must(put(t, "customers", "1", `{"name":"x"}`))
	exchange(all)
	a.must(remove("customers", "1"))
	b.must(put(t, "orders", "o", `{"customer":"customers/1"}`))
	if got := a.text("customers", "1"); got != "" {
		t.Fatalf("removed, and shown before anything refers to it: %s", got)
	}
	replicateAndMaintain(all)
	for _, r := range all {
		if got := r.text("customers", "1"); got != `{"name":"x"}` {
			t.Errorf("%s shows %q of a customer that an order refers to", r.name, got)
		}
		r.digest(r.wall) // checks the counts and indexes against the documents
		r.crash()
	}
	all[2].expectRefusal(fabric.StillReferenced, "", remove("customers", "1"))
	all[2].must(put(t, "orders", "o", `{"customer":null}`))
	if got := all[2].text("customers", "1"); got != "" {
		t.Errorf("the last reference is gone, and the customer is %s", got)
	}
	replicateAndMaintain(all)
	replicateAndMaintain(all)
	for _, r := range all {
		if got := r.text("customers", "1"); got != "" {
			t.Errorf("%s shows a customer without orders that was removed: %s", r.name, got)
		}
		r.digest(r.wall)
	}
	b.expectRefusal(fabric.ReferenceMissing, "", put(t, "orders", "p", `{"customer":"1"}`))
	b.must(put(t, "customers", "1", `{"name":"new"}`), put(t, "orders", "p", `{"customer":"1"}`))
}

// replicateAndMaintain delivers all entries, and lets each replica discard the merge metadata of the writes that all replicas have.
func replicateAndMaintain(all []*replica) {
	exchange(all)
	for _, r := range all {
		r.renew() // raises the durable upper bound of r's timestamps
	}
	for _, r := range all {
		r.learn(all) // tells r which writes all replicas have
		r.upkeep()
	}
}

// A removed customer that an order kept visible stays stored until no further order can arrive, even if all replicas have the removal.
func TestRemovedParentIsStoredWhileReferencesCanArrive(t *testing.T) {
	t.Parallel()
	all := newShopReplicas(t, 2, "customer->customers")
	a, b := all[0], all[1]
	runMaintenance := func() {
		for range 2 {
			a.renew()
			a.learn(all)
			a.upkeep()
		}
	}
	expectCustomer := func(want string) {
		t.Helper()
		if got := a.text("customers", "1"); got != want {
			t.Fatalf("the customer is %q, want %q", got, want)
		}
	}
	a.must(put(t, "customers", "1", `{"name":"x"}`))
	exchange(all)
	a.must(remove("customers", "1"))
	b.must(put(t, "orders", "first", `{"customer":"1"}`))
	replicateAndMaintain(all)
	replicateAndMaintain(all)
	b.must(put(t, "orders", "second", `{"customer":"1"}`))
	a.must(remove("orders", "first"))
	runMaintenance()
	expectCustomer("")
	exchange(all)
	expectCustomer(`{"name":"x"}`)
	// The customer is hidden again while another order is in flight. The wait for late orders must start over.
	b.must(put(t, "orders", "third", `{"customer":"1"}`))
	a.must(remove("orders", "second"))
	runMaintenance()
	expectCustomer("")
	exchange(all)
	expectCustomer(`{"name":"x"}`)
	// Replica b updates the customer while it is still visible there.
	a.must(remove("orders", "third"))
	b.must(fabric.NewWrite(fabric.Update, "customers", "1", parse(t, `{"n":1}`)))
	runMaintenance()
	exchange(all)
	expectCustomer(`{"n":1,"name":"x"}`)
	a.must(remove("customers", "1"))
	purges := a.core.Counters().Purges
	replicateAndMaintain(all)
	replicateAndMaintain(all)
	replicateAndMaintain(all)
	if a.core.Counters().Purges == purges {
		t.Error("a removed customer without orders is remembered for ever")
	}
}

func TestOrphanIsHiddenUntilItsParentReturns(t *testing.T) {
	t.Parallel()
	all := newShopReplicas(t, 2, "customer=>customers")
	a, b := all[0], all[1]
	a.must(put(t, "customers", "1", `{"name":"x"}`))
	exchange(all)
	a.must(remove("customers", "1"))
	b.must(put(t, "orders", "o", `{"customer":"1"}`))
	exchange(all)
	for _, r := range all {
		if got := r.text("orders", "o"); got != "" {
			t.Errorf("%s shows an order of a removed customer: %s", r.name, got)
		}
		r.digest(r.wall)
		r.crash()
	}
	// The customer comes back before anybody has removed the order for good.
	b.must(put(t, "customers", "1", `{"name":"again"}`))
	exchange(all)
	for _, r := range all {
		if got := r.text("orders", "o"); got != `{"customer":"1"}` {
			t.Errorf("%s shows %q of an order whose customer is back", r.name, got)
		}
		r.digest(r.wall)
	}
}

// removeOrphans removes the orphans for which this replica is responsible.
func (r *replica) removeOrphans() (removed int) {
	r.t.Helper()
	for more := true; more; {
		var writes []fabric.Write
		var err error
		if writes, more, err = r.core.Promises().OrphanRemovals(); err != nil {
			r.t.Fatal(err)
		}
		if len(writes) > 0 {
			r.must(writes...)
		}
		removed += len(writes)
	}
	return removed
}

func TestLocationThatRemovedParentRemovesOrphans(t *testing.T) {
	t.Parallel()
	all := newShopReplicas(t, 2, "customer=>customers")
	a, b := all[0], all[1]
	a.mustSchema(collectionOf("items", "order=>orders"))
	a.must(put(t, "customers", "1", `{"name":"x"}`))
	exchange(all)
	a.must(remove("customers", "1"))
	b.must(put(t, "orders", "o", `{"customer":"1"}`), put(t, "items", "i", `{"order":"o"}`))
	replicateAndMaintain(all)
	replicateAndMaintain(all)
	if n := b.removeOrphans(); n != 0 {
		t.Errorf("%d orphans were removed by the replica that did not remove their customer", n)
	}
	if first, second := a.removeOrphans(), a.removeOrphans(); first != 1 || second != 1 {
		t.Errorf("%d and %d orphans were removed, want the order and then its item", first, second)
	}
	replicateAndMaintain(all)
	b.must(put(t, "customers", "1", `{"name":"again"}`), put(t, "orders", "p", `{"customer":"1"}`))
	replicateAndMaintain(all)
	for _, r := range all {
		if o, i, p := r.text("orders", "o"), r.text("items", "i"), r.text("orders", "p"); o != "" || i != "" || p == "" {
			t.Errorf("%s shows the orders %q and %q, and the item %q", r.name, o, p, i)
		}
	}
	a.must(remove("orders", "p"))
	a.must(remove("customers", "1"))
	for range 3 {
		replicateAndMaintain(all)
	}
	if n := a.core.Counters().Purges; n != 5 {
		t.Errorf("%d removed documents are forgotten, want 3 and the customer twice", n)
	}
}

// referenceWorkload runs random operations on collections that refer to one another.
type referenceWorkload struct {
	*planet
	collections   map[string][]string // each collection with the targets of its references
	allowDangling bool                // references may be broken: they are declared late
	emails        *emailWorkload      // nil unless people have a unique key
}

// newEmptyWorkload returns a workload whose first replica has created the fabric or region. The others have not joined yet.
func newEmptyWorkload(t *testing.T, seed uint64, region string) *referenceWorkload {
	p := &planet{t: t, rng: rand.New(rand.NewPCG(seed, 2))}
	for i := range 3 {
		r := newReplica(t, fmt.Sprint("r", i+1), seed*100+uint64(i))
		r.region = region
		r.open()
		p.all = append(p.all, r)
	}
	p.all[0].found()
	return &referenceWorkload{planet: p, collections: map[string][]string{"countries": nil, "people": {"people", "countries"}, "orders": {"people", "countries"}}}
}

func newReferenceWorkload(t *testing.T, seed uint64, arrow string) *referenceWorkload {
	w := newEmptyWorkload(t, seed, "")
	first := w.all[0]
	for _, name := range []string{"countries", "people", "orders"} {
		var references []string
		for _, to := range w.collections[name] {
			references = append(references, to+arrow+to)
		}
		first.mustSchema(collectionOf(name, references...))
	}
	first.upkeep()
	first.join(w.all[1:]...)
	return w
}

func (w *referenceWorkload) step() {
	r := w.all[w.rng.IntN(len(w.all))]
	r.wall += int64(w.rng.IntN(300))
	switch n := w.rng.IntN(100); {
	case n < 55:
		r.write(w.emails.complete(r, w.randomWrites())...)
	case n < 84:
		if o := w.all[w.rng.IntN(len(w.all))]; r != o {
			r.pull(o, w.all[w.rng.IntN(len(w.all))].self, 1+w.rng.IntN(20))
		}
	case n < 96:
		if r != w.all[2] { // the last replica never discards merge metadata
			r.learn(w.all)
		}
		r.upkeep()
		r.removeOrphans()
	case n < 97:
		r.truncateUnlessRefused([...]string{"countries", "people", "orders"}[w.rng.IntN(3)])
	default:
		r.crash()
	}
	w.check(r)
	w.emails.check(r)
}

// randomWrites returns up to three writes for one transaction.
func (w *referenceWorkload) randomWrites() (out []fabric.Write) {
	names := []string{"countries", "people", "orders"}
	for range 1 + w.rng.IntN(3) {
		name := names[w.rng.IntN(3)]
		if w.rng.IntN(5) < 2 {
			write := remove(name, w.key())
			write.IgnoreAbsent = true
			out = append(out, write)
			continue
		}
		members := []value.Member{{Name: "n", Value: w.number()}}
		for _, to := range w.collections[name] {
			id := [...]value.Value{value.Null(), value.String(w.key()), value.String(to + "/" + w.key())}[w.rng.IntN(3)]
			if w.rng.IntN(3) > 0 {
				members = append(members, value.Member{Name: to, Value: id})
			}
		}
		op := [...]fabric.WriteOp{fabric.Upsert, fabric.UpsertPatch}[w.rng.IntN(2)]
		out = append(out, fabric.NewWrite(op, name, w.key(), value.Object(members...)))
	}
	return out
}

// check fails when a replica shows a document that refers to one that it does not show.
func (w *referenceWorkload) check(r *replica) {
	w.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	for name, fields := range w.collections {
		if err := v.Each(name, "", false, func(d fabric.Document) bool {
			doc, err := d.Value()
			if err != nil {
				w.t.Fatal(err)
			}
			for _, to := range fields {
				id, _ := doc.Get(to)
				if id.IsNull() || w.allowDangling {
					continue
				}
				if _, found, err := v.Get(to, strings.TrimPrefix(id.Str(), to+"/")); !found || err != nil {
					w.t.Fatalf("%s shows %s/%s %s, and not what it refers to in %s: %v", r.name, name, d.Key, d.Text, to, err)
				}
			}
			return true
		}); err != nil {
			w.t.Fatal(err)
		}
	}
}

func TestReferencesNeverDangle(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for _, arrow := range []string{"->", "=>"} {
		for seed := range testsize.Of[uint64](15, 40) {
			t.Run(fmt.Sprint(arrow, seed), func(t *testing.T) {
				t.Parallel()
				w := newReferenceWorkload(t, seed, arrow)
				for range 150 {
					w.step()
				}
				w.finish()
				for _, r := range w.all {
					w.check(r)
				}
			})
		}
	}
}

// declareRandomReferences replaces the references of a random collection.
func (w *referenceWorkload) declareRandomReferences(r *replica) {
	name := [...]string{"people", "orders"}[w.rng.IntN(2)]
	arrow := [...]string{"->", "=>"}[w.rng.IntN(2)]
	var references []string
	for _, to := range w.collections[name] {
		if w.rng.IntN(2) == 0 {
			references = append(references, to+arrow+to)
		}
	}
	if err := r.schema(fabric.SetProperties(name, fabric.Properties{Extra: referenceOptions(references...)})); err != nil && fabric.CodeOf(err) == "" {
		w.t.Fatal(err)
	}
}

// Replicas converge even if they concurrently declare references that existing documents violate.
func TestLateDeclarationsConverge(t *testing.T) {
	t.Parallel()
	testrace.Exclude(t, "it compares many random runs, which takes too long")
	for seed := range testsize.Of[uint64](20, 60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := newReferenceWorkload(t, seed, "->")
			w.allowDangling = true
			for range 150 {
				if w.step(); w.rng.IntN(20) == 0 {
					w.declareRandomReferences(w.all[w.rng.IntN(3)])
				}
			}
			w.finish()
		})
	}
}

// changesSince returns the available changes after a feed token and the next token, or the error code if the feed cannot be opened.
func (r *replica) changesSince(since string, collection string) (out []string, token string) {
	r.t.Helper()
	at, err := fabric.ParseToken(since)
	if err != nil {
		r.t.Fatal(err)
	}
	feed, err := r.core.Changes(at, collection)
	if err != nil {
		return []string{string(fabric.CodeOf(err))}, ""
	}
	token = feed.Opened().String()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	for {
		m, err := feed.Next(ctx)
		if err != nil {
			return out, token
		}
		token = m.Token.String()
		for _, ch := range m.Changes {
			out = append(out, ch.Type+" "+ch.Collection+"/"+ch.Key)
		}
	}
}

func TestFeedsReportVisibilityChanges(t *testing.T) {
	t.Parallel()
	all := newShopReplicas(t, 2, "customer->customers")
	a, b := all[0], all[1]
	a.must(put(t, "customers", "1", `{"name":"x"}`))
	exchange(all)
	_, token := b.changesSince("now", "")
	a.must(remove("customers", "1"))
	b.must(put(t, "orders", "o", `{"customer":"1"}`))
	exchange(all)
	changes, token := b.changesSince(token, "")
	if got := fmt.Sprint(changes); got != "[write orders/o write customers/1]" {
		t.Errorf("a customer that is retained: %s", got)
	}
	a.must(remove("orders", "o"))
	exchange(all)
	changes, token = b.changesSince(token, "")
	if got := fmt.Sprint(changes); got != "[remove orders/o remove customers/1]" {
		t.Errorf("the last order goes: %s", got)
	}
	if changes, _ := a.changesSince(token, ""); fmt.Sprint(changes) != "[history-gone]" {
		t.Errorf("a reader from another location goes on with %s", changes)
	}
}

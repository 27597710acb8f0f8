package fabric_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/testsize"
	"github.com/selvedge-db/selvedge/value"
)

// lostFor lists the conflicts of a collection that have a reason, each as key, path, lost value and the origins of both sides.
func (r *replica) lostFor(collection, reason string) (lost []string) {
	conflicts, _, err := r.core.Conflicts(collection, "", 100)
	noError(r.t, err)
	for _, c := range conflicts {
		if c.Reason == reason {
			lost = append(lost, fmt.Sprintf("%s.%s=%s of %d to %d", c.Key, c.Path, c.Lost.Value, c.Lost.Stamp.Origin, c.Kept.Stamp.Origin))
		}
	}
	return lost
}

func (r *replica) advance(ms int64) {
	r.wall += ms
	r.renew()
}

func TestRevivedDocumentReportsItsUniqueValues(t *testing.T) {
	t.Parallel()
	for name, revive := range map[string]fabric.Write{"child": put(t, "orders", "o", `{"user":"1"}`), "update": write(t, fabric.Update, "users", "1", `{"n":0.5}`)} {
		for _, truncates := range []bool{false, true} {
			all := uniqueUsers(t, 3)
			a, b := all[0], all[1]
			a.mustSchema(collectionOf("orders", "user->users"))
			replicateAndMaintain(all)
			if a.advance(10_000); truncates {
				a.truncateNow("users")
			} else {
				a.must(remove("users", "1"), remove("users", "2"))
			}
			b.advance(20_000)
			b.must(revive)
			exchange(all)
			for _, r := range all {
				if got := r.lostFor("users", "revived"); len(got) != 1 || got[0][:9] != "1.email=1" || r.text("users", "1") == "" {
					t.Errorf("%s, truncation %v: %s has the user %s, and the conflicts %q", name, truncates, r.name, r.text("users", "1"), got)
				}
			}
			(&planet{t: t, all: all}).finish()
		}
	}
}

// emailWorkload gives each person of a referenceWorkload an email: a unique value that is higher than all earlier ones.
type emailWorkload struct {
	owner    *replica // of the unique values
	last     int64
	shown    map[string]int64 // the latest email that was seen, by replica and key
	revivals int
}

// complete lets only the owner insert people, and no write clear an email.
func (e *emailWorkload) complete(r *replica, writes []fabric.Write) []fabric.Write {
	for i := range writes {
		switch w := &writes[i]; {
		case e == nil || w.Collection != "people" || w.Op == fabric.Remove:
		case r == e.owner && r.text("people", w.Key) == "" || r == e.owner && w.Op == fabric.Upsert:
			e.last++
			w.Document = w.Document.With("email", value.Int(e.last))
		default:
			w.Op = fabric.Update
		}
	}
	return writes
}

// check fails if a replica shows a person without an email, and has no conflict record with the latest one.
func (e *emailWorkload) check(r *replica) {
	if e == nil {
		return
	}
	conflicts, _, err := r.core.Conflicts("people", "", 1000)
	noError(r.t, err)
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	noError(r.t, v.Each("people", "", false, func(d fabric.Document) bool {
		if email, has := value.Lazy(d.Text).Get("email"); has {
			e.shown[r.name+d.Key], _ = email.Int64()
			return true
		}
		e.revivals++
		if !slices.ContainsFunc(conflicts, func(c fabric.ConflictRecord) bool {
			lost, _ := c.Lost.Value.Int64()
			return c.Key == d.Key && c.Path == "email" && lost >= max(e.shown[r.name+d.Key], 1)
		}) {
			r.t.Fatalf("%s shows people/%s as %s, and no conflict record has the email %d or a later one", r.name, d.Key, d.Text, e.shown[r.name+d.Key])
		}
		return true
	}))
}

func TestEveryLocationReportsTheUniqueValuesOfRevivedDocuments(t *testing.T) {
	t.Parallel()
	revivals := 0
	for seed := range testsize.Of[uint64](12, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newReferenceWorkload(t, seed, "->")
			a := w.all[0]
			promises := a.definitionOf("people").Promises
			promises.Owner, promises.Unique = a.self, [][]string{{"email"}}
			a.mustSchema(fabric.SetProperties("people", fabric.Properties{Extra: map[string]string{schema.ExtraPromises: promises.Text()}}))
			replicateAndMaintain(w.all)
			a.deferTruncations()
			w.all[2].deferTruncations()
			w.emails = &emailWorkload{owner: a, shown: map[string]int64{}}
			for range 300 {
				switch w.step(); w.rng.IntN(30) {
				case 0, 1:
					exchange(w.all)
				case 2:
					r := w.all[w.rng.IntN(3)]
					r.truncateUnlessRefused("orders")
					r.truncateUnlessRefused("people")
				}
			}
			w.finish()
			for _, r := range w.all {
				w.emails.check(r)
			}
			revivals += w.emails.revivals
		})
	}
	if revivals == 0 {
		t.Error("no person has returned without an email")
	}
}

// The order is older than the reference, which the removal of its customer has not seen.
func TestRemovalThatAReferenceUndoesIsAConflictEverywhere(t *testing.T) {
	t.Parallel()
	for _, orders := range []int{1, 30} { // the reference is built at once, or in the background
		all, _ := newUnlinkedShop(t, orders)
		a, b := all[0], all[1]
		a.mustSchema(setReferences("customer->customers"))
		b.advance(10_000)
		b.must(remove("customers", "0"))
		replicateAndMaintain(all)
		a.must(put(t, "orders", "second", `{"customer":"0"}`))
		replicateAndMaintain(all)
		for _, r := range all {
			if got := r.lostFor("customers", "referenced"); !slices.Equal(got, []string{"0.=null of 2 to 1"}) {
				t.Errorf("%d orders: %s has the conflicts %q", orders, r.name, got)
			}
		}
	}
}

func expiryOf(collection string) fabric.SchemaChange {
	return fabric.CreateIndex(collection, fabric.IndexSpec{Name: "t", Type: schema.TTL, Fields: []string{"at"}}, new(fabric.Index))
}

// Only the first replica could purge the expired customer before it merges the order.
func TestExpiredParentOfAConcurrentReferenceConverges(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a, b := all[0], all[1]
	a.must(put(t, "customers", "0", `{"at":1}`))
	exchange(all)
	a.mustSchema(expiryOf("customers"))
	b.mustSchema(setReferences("customer=>customers"))
	for range 3 {
		a.advance(10_000)
		b.advance(10_000)
		exchange(all)
		a.learn(all)
		a.upkeep()
		b.upkeep()
	}
	b.must(put(t, "orders", "late", `{"customer":"0"}`))
	(&planet{t: t, all: all}).finish()
}

// The drop of the ttl index removes the customer, whose last write only the first replica has folded.
func TestParentThatATTLDropRemovesIsRetainedEverywhere(t *testing.T) {
	t.Parallel()
	all, _ := newUnlinkedShop(t, 1)
	a, b := all[0], all[1]
	a.mustSchema(expiryOf("customers"))
	b.mustSchema(setReferences("customer->customers"))
	exchange(all)
	a.advance(1000)
	a.must(put(t, "customers", "expired", `{"at":1}`))
	a.must(put(t, "customers", "expired", `{"at":2}`))
	exchange(all)
	a.learn(all)
	a.upkeep()
	b.must(put(t, "orders", "late", `{"customer":"expired"}`))
	a.mustSchema(fabric.DropIndex("customers", "t", new(fabric.Index)))
	if (&planet{t: t, all: all}).finish(); a.text("customers", "expired") == "" {
		t.Error("the order has no customer")
	}
}

// Two replicas declare a reference and a ttl index that contradict each other. The last one never purges.
func TestReferencesAndExpiryConverge(t *testing.T) {
	t.Parallel()
	for seed := range testsize.Of[uint64](8, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			w := newReferenceWorkload(t, seed, "->")
			w.allowDangling = true
			for _, name := range []string{"people", "orders"} {
				w.all[0].mustSchema(fabric.SetProperties(name, fabric.Properties{Extra: referenceOptions()}))
			}
			exchange(w.all)
			name, arrow := [...]string{"countries", "orders"}[seed%2], [...]string{"->", "=>"}[seed/2%2]
			w.all[0].mustSchema(expiryOf(name))
			w.all[1].mustSchema(fabric.SetProperties("orders", fabric.Properties{Extra: referenceOptions("countries" + arrow + "countries")}))
			for step := range 200 {
				w.step()
				switch r, n := w.all[w.rng.IntN(3)], w.rng.IntN(40); {
				case n < 1 && step > 120:
					w.declareRandomReferences(r)
				case n < 2 && step > 120:
					_ = r.schema(fabric.DropIndex(name, "t", new(fabric.Index))) // refused while an expired parent has children
				case n < 10:
					r.write(fabric.NewWrite(fabric.UpsertPatch, name, w.key(), value.Object().With("at", value.Int(r.wall/1000))))
				case n < 14:
					exchange(w.all)
				}
			}
			w.finish()
		})
	}
}

// A truncation that has missed a write gives the erased person's tombstone its stamp, and a concurrent reference can then show her again.
func TestErasureKeepsATombstoneThatATruncationCanRestamp(t *testing.T) {
	t.Parallel()
	g := newPurgeRegion(t, true)
	c := newReplica(t, "c", 3)
	c.region = "eu"
	g.a.join(c)
	g.all = append(g.all, c)
	g.closeSubject()
	g.advanceTime(1000)
	c.must(put(t, "people", "eu:other", `{}`))
	g.a.advance(1000)
	v := g.a.core.NewView(g.a.wall)
	writes, err := g.erasure.Removals(v, 100)
	noError(t, err)
	noError(t, v.Close())
	g.commit(g.a, fabric.Transaction{Writes: writes, IgnoreSubjects: true})
	g.b.pull(g.a, g.a.self, 1<<30)
	c.pull(g.a, g.a.self, 1<<30)
	g.a.pull(c, c.self, 1<<30)
	g.a.learn(g.all)
	if fabric.MayEraseTombstone(g.a.core, "people", "eu:canary") {
		t.Error("the tombstone may go while the second replica lacks an earlier write")
	}
	exchange(g.all)
	if g.a.learn(g.all); !fabric.MayEraseTombstone(g.a.core, "people", "eu:canary") {
		t.Error("the tombstone stays although all replicas have everything")
	}
}

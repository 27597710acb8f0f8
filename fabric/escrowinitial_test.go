package fabric_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// patchSchemaDocument updates a schema document directly, to reach states that no single request can produce.
func (r *replica) patchSchemaDocument(collection, patch string) {
	r.t.Helper()
	r.mustSchema(func(*schema.Schema) ([]fabric.Write, error) {
		return []fabric.Write{fabric.NewWrite(fabric.Update, schema.Replicated, schema.Key(collection, 1), parse(r.t, patch))}, nil
	})
}

// counter returns the value of a bounded counter in document a, and this replica's escrow share (its rights): how much it can
// add without asking other locations.
func (r *replica) counter(collection, field string) (sum, up int64) {
	r.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	got, _, err := v.CounterRights(collection, "a", value.Path{field})
	if err != nil {
		r.t.Fatal(err)
	}
	sum, _ = got.Value.Int64()
	up, _ = got.Here.Up.Int64()
	return sum, up
}

// addWithinEscrow adds to a counter if the replica's own escrow share covers the change.
func (r *replica) addWithinEscrow(field string, by int64) {
	r.t.Helper()
	sum, _ := r.counter("items", field)
	w := write(r.t, fabric.UpsertPatch, "items", "a", fmt.Sprintf(`{%q:%d}`, field, sum+by))
	p, err := r.core.Prepare(fabric.Transaction{Writes: []fabric.Write{w}}, r.wall)
	if err != nil {
		r.t.Fatal(err)
	}
	if !p.Lacks() { // it needs no escrow from another location
		r.must(w)
	}
}

// A counter's initial escrow is granted only once, even if several locations declare its bounds concurrently.
func TestConcurrentDeclarationsGrantEscrowOnce(t *testing.T) {
	t.Parallel()
	fra, syd, tok := newReplica(t, "fra", 1), newReplica(t, "syd", 2), newReplica(t, "tok", 3)
	all := []*replica{fra, syd, tok}
	fra.found()
	fra.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "items", Type: 2}, nil))
	fra.join(syd, tok)
	ceiling, floor := parse(t, `{"type":"counter","max":10}`), parse(t, `{"type":"counter","min":-10}`)
	fra.mustSchema(fabric.SetProperties("items", fabric.Properties{CRDT: map[string]value.Value{"a": ceiling, "both": ceiling, "low": floor}}))
	syd.mustSchema(fabric.SetProperties("items", fabric.Properties{CRDT: map[string]value.Value{"b": ceiling, "both": ceiling, "low": floor}}))
	spendEscrow := func(by ...*replica) {
		for _, r := range by {
			v := r.core.NewView(r.wall)
			in, _ := v.Collection("items")
			_ = v.Close()
			for field, by := range map[string]int64{"a": 10, "b": 10, "both": 10, "low": -10} {
				if in.CRDT.At(value.Path{field}).Sides != 0 { // this replica knows the counter's bound
					r.addWithinEscrow(field, by)
				}
			}
		}
	}
	replicate := func(among ...*replica) {
		for range 4 {
			exchange(among)
			for _, r := range among {
				r.learn(all) // finds out which writes all replicas have
				r.activate() // advances the activation of new constraints
			}
		}
	}
	expectCounters := func(when string, want int64) {
		t.Helper()
		for field, want := range map[string]int64{"a": want, "b": want, "both": want, "low": -want} {
			if got, _ := fra.counter("items", field); got != want {
				t.Errorf("%s, %s is %d, want %d", when, field, got, want)
			}
		}
	}
	spendEscrow(fra, syd)
	replicate(fra, syd)
	spendEscrow(fra, syd)
	replicate(fra, syd)
	expectCounters("before all know the declarations", 0)
	replicate(all...)
	spendEscrow(all...)
	replicate(all...)
	spendEscrow(all...)
	replicate(all...)
	expectCounters("in the end", 10)
	if err := tok.schema(fabric.SetProperties("items", fabric.Properties{CRDT: map[string]value.Value{"a": ceiling}})); err != nil {
		t.Errorf("the same declaration again: %v", err)
	}
	replicate(all...)
	spendEscrow(all...)
	replicate(all...)
	expectCounters("after one was declared again", 10)
}

// TestInitialEscrowInOldFormat covers the old format, in which one setting (rightsFrom) names the initial escrow holder for the whole collection.
func TestInitialEscrowInOldFormat(t *testing.T) {
	t.Parallel()
	fra, syd := newReplica(t, "fra", 1), newReplica(t, "syd", 2)
	fra.found()
	fra.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "items", Type: 2}, map[string]value.Value{"old": parse(t, `{"type":"counter","max":10}`)}))
	fra.patchSchemaDocument("items", `{"extra":{"rightsFrom":"1","rights:old":""}}`)
	fra.join(syd)
	syd.mustSchema(fabric.SetProperties("items", fabric.Properties{CRDT: map[string]value.Value{"new": parse(t, `{"type":"counter","max":5}`)}}))
	exchange([]*replica{fra, syd})
	_, atFra := fra.counter("items", "old")
	_, atSyd := syd.counter("items", "old")
	if atFra != 10 || atSyd != 0 {
		t.Errorf("fra can add %d and syd %d, want 10 and 0", atFra, atSyd)
	}
}

// A write to a new bounded counter waits, with a timeout, until every location has the declaration. A counter with min 0 needs no wait.
func TestInitialEscrowWaitsForAllLocations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		all := startLocations(t, schema.Promises{}, "fra", "syd")
		fra, syd := all[0], all[1]
		create(t, fra.Fabric, "items", map[string]value.Value{"seats": parse(t, `{"type":"counter","max":10}`), "stock": parse(t, `{"type":"counter","min":0}`)})
		timedCommit(t, fra, fabric.NewWrite(fabric.Insert, "items", "a", parse(t, `{"stock":5}`)))
		setSeats := func(n string) fabric.Write {
			return fabric.NewWrite(fabric.Update, "items", "a", parse(t, `{"seats":`+n+`}`))
		}
		expectCommitError(t, fra.Fabric, fabric.RightsUnreachable, "has not reached every location yet", setSeats("4"))
		for _, p := range all {
			time.AfterFunc(2*time.Second, func() { p.SetStable(p.Seen()) })
		}
		began := time.Now()
		timedCommit(t, syd, setSeats("4"))
		if d := time.Since(began); d < 2*time.Second || d > 4*time.Second {
			t.Errorf("the change took %v", d)
		}
	})
}

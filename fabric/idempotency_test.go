package fabric_test

import (
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// What a request asked travels with the memory of it: another location answers its repeat and refuses another one.
func TestRepeatsAreTheSameRequestEverywhere(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	a.join(b)
	exchange([]*replica{a, b})
	ask := func(r *replica, w ...fabric.Write) (fabric.Receipt, error) {
		return r.try(fabric.Transaction{Idempotency: "once", Writes: w})
	}
	first, err := ask(a, write(t, fabric.Insert, "c", "k", `{"n":1}`))
	if err != nil {
		t.Fatal(err)
	}
	a.seal()
	a.sync()
	exchange([]*replica{a, b})
	for _, r := range []*replica{a, b} {
		again, err := ask(r, write(t, fabric.Insert, "c", "k", `{"n":1}`))
		if err != nil || !again.Replayed || again.Stamp != first.Stamp {
			t.Errorf("%s: %+v %v, the first was %+v", r.name, again, err, first)
		}
		told := write(t, fabric.Insert, "c", "k", `{"n":1}`)
		told.ReturnNew = true
		if _, err := ask(r, told); err != nil {
			t.Errorf("%s: what is told is no part of the request: %v", r.name, err)
		}
		patch := write(t, fabric.Update, "c", "k", `{"n":1}`)
		removal := fabric.Write{Op: fabric.Remove, Collection: "c", Key: "k"}
		for _, other := range [][]fabric.Write{{write(t, fabric.Insert, "c", "k", `{"n":2}`)}, {write(t, fabric.Insert, "c", "l", `{"n":1}`)},
			{patch}, {removal}, {write(t, fabric.Insert, "c", "k", `{"n":1}`), patch}} {
			if _, err := ask(r, other...); fabric.CodeOf(err) != fabric.IdempotencyReused {
				t.Errorf("%s: %+v under the same key: %v", r.name, other, err)
			}
		}
		if got := r.text("c", "k"); got != `{"n":1}` {
			t.Errorf("%s: %s", r.name, got)
		}
	}
}

// TestOneAnswerAfterACut has two locations do one request before they hear of each other. Afterwards every location gives
// the answer of the later one, whichever it heard of first, and both writes are merged.
func TestOneAnswerAfterACut(t *testing.T) {
	t.Parallel()
	a, b, c := newReplica(t, "a", 1), newReplica(t, "b", 2), newReplica(t, "c", 3)
	all := []*replica{a, b, c}
	a.found()
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2}, nil))
	a.join(b, c)
	exchange(all)
	ask := func(r *replica, key string) fabric.Receipt {
		t.Helper()
		receipt, err := r.try(fabric.Transaction{Idempotency: key, Writes: []fabric.Write{
			write(t, fabric.Upsert, "c", key, `{"n":1}`), write(t, fabric.Insert, "c", "", `{"n":2}`)}})
		if err != nil {
			t.Fatalf("%s: %v", r.name, err)
		}
		r.seal()
		r.sync()
		return receipt
	}
	agree := func(key string, want fabric.Receipt) {
		t.Helper()
		for _, r := range all {
			if got := ask(r, key); !got.Replayed || got.Stamp != want.Stamp || got.Results[0].Rev != want.Results[0].Rev || got.Results[1].Key != want.Results[1].Key {
				t.Errorf("%s: %s is answered with %+v, want %+v", r.name, key, got, want)
			}
		}
	}
	lost := ask(a, "late-at-b")
	b.wall += 1000
	last := ask(b, "late-at-b")
	early := ask(b, "late-at-a")
	a.wall += 2000
	latest := ask(a, "late-at-a")
	exchange(all)
	agree("late-at-b", last)
	agree("late-at-a", latest)
	for _, r := range all {
		for _, receipt := range []fabric.Receipt{lost, last, early, latest} {
			if r.text("c", receipt.Results[1].Key) != `{"n":2}` {
				t.Errorf("%s has no %s", r.name, receipt.Results[1].Key)
			}
		}
		if got := r.digest(r.wall); got.Hash != a.digest(r.wall).Hash {
			t.Errorf("%s shows something else than a", r.name)
		}
		r.wall = last.Stamp.Time.Millis() + fabric.IdempotencyWindowMs
		r.upkeep()
	}
	agree("late-at-a", latest) // which is remembered for a second longer
	later := ask(c, "late-at-b")
	if later.Replayed {
		t.Errorf("a key is remembered beyond its time: %+v", later)
	}
	exchange(all)
	agree("late-at-b", later)
}

// One attempt commits after the other has looked for its record, and before it reads the document.
func TestRepeatThatOvertakesATransactionCausesNoRefusal(t *testing.T) {
	t.Parallel()
	var once atomic.Pointer[func()]
	var next atomic.Uint64
	random := func() uint64 { // runs for the generated key of the first write
		if do := once.Swap(nil); do != nil {
			(*do)()
		}
		return next.Add(1)
	}
	f := openBulk(t, memory.New(memory.Options{}), fabric.Config{Options: fabric.Options{Random: random}})
	request := fabric.Transaction{Idempotency: "k", Writes: []fabric.Write{bulkInsert(t, "", `{}`), bulkInsert(t, "a", `{}`)}}
	overtake := func() {
		if _, err := f.Commit(t.Context(), request); err != nil {
			t.Error(err)
		}
	}
	once.Store(&overtake)
	if receipt, err := f.Commit(t.Context(), request); err != nil || !receipt.Replayed {
		t.Errorf("%+v, %v; want the answer of the other attempt", receipt, err)
	}
}

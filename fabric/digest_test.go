package fabric_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// TestDigestDetectsIndexCorruption checks the digest (state checksum). It must not depend on whether an index is built or expired
// documents are deleted yet, but must change with a missing or extra index entry.
func TestDigestDetectsIndexCorruption(t *testing.T) {
	t.Parallel()
	a, b := newReplica(t, "a", 1), newReplica(t, "b", 2)
	all := []*replica{a, b}
	a.found() // creates the fabric, with a as its first member
	a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Expires: true}, nil))
	a.join(b)
	for i := range 10 {
		text := fmt.Sprintf(`{"n":%d,"tags":["x","y","x"]}`, i)
		if i%2 == 0 {
			text = fmt.Sprintf(`{"n":%d,"tags":["x","x"],"expireAt":%d}`, i, wallBase/1000+10)
		}
		a.must(write(t, fabric.Insert, "c", fmt.Sprint("k", i), text))
	}
	var x fabric.Index
	a.mustSchema(fabric.CreateIndex("c", fabric.IndexSpec{Type: "persistent", Fields: []string{"tags[*]", "n"}, Name: "x"}, &x))
	a.upkeep() // background maintenance builds the index; b never runs it
	exchange(all)
	digest := func(r *replica, wall int64) string {
		t.Helper()
		v := r.core.NewView(wall)
		defer func() { _ = v.Close() }()
		d, err := v.Digest(clock.TimeOf(wall))
		if err != nil {
			t.Fatal(err)
		}
		return d.Hash
	}
	for _, wall := range []int64{wallBase, wallBase + 20_000} {
		if one, other := digest(a, wall), digest(b, wall); one != other {
			t.Errorf("%d ms on: %s where the index is built, %s where it is not", wall-wallBase, one, other)
		}
	}
	if digest(a, wallBase) == digest(a, wallBase+20_000) {
		t.Error("documents that have expired still count")
	}
	pass(all, 60_000) // advances all clocks
	exchange(all)
	for _, r := range all {
		r.learn(all) // r learns which writes all replicas have
	}
	a.upkeep() // deletes the expired documents, at a only
	a.upkeep()
	if n := a.core.Counters().Purges; n != 5 {
		t.Fatalf("%d documents deleted, want 5", n)
	}
	want := digest(b, b.wall)
	if got := digest(a, b.wall); got != want {
		t.Errorf("%s where expired documents are deleted, %s where they are not", got, want)
	}

	v := a.core.NewView(a.wall)
	c, _ := v.Collection("c")
	at, _ := c.IndexNamed("x")
	_ = v.Close()
	space := layout.NewKeys(3).IndexSpace(nil, at.Number)
	it, err := a.db.Scan(space, layout.End(space))
	if err != nil || !it.Next() {
		t.Fatal("the index is empty", err)
	}
	entry := append([]byte(nil), it.Key()...)
	_ = it.Close()
	change := func(what string, set bool, key []byte) {
		t.Helper()
		batch := a.db.NewBatch()
		if set {
			batch.Set(key, nil)
		} else {
			batch.Delete(key)
		}
		if _, err := a.db.Apply(batch); err != nil {
			t.Fatal(err)
		}
		if what != "" && digest(a, a.wall) == want {
			t.Errorf("%s does not show", what)
		}
	}
	change("a missing entry", false, entry)
	change("", true, entry)
	if digest(a, a.wall) != want {
		t.Fatal("the index is not as it was")
	}
	change("a needless entry", true, append(entry, '1'))
}

// A digest reads the whole fabric, so it must stop when its context is cancelled.
func TestDigestStopsOnCancellation(t *testing.T) {
	t.Parallel()
	f := inMemory(t, fabric.Limits{})
	create(t, f, "c", nil)
	writes := make([]fabric.Write, 5000)
	for i := range writes {
		writes[i] = write(t, fabric.Insert, "c", fmt.Sprint(i), `{}`)
	}
	commit(t, f, writes...)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if d, err := f.Digest(ctx, 0); !errors.Is(err, context.Canceled) && fabric.CodeOf(err) != fabric.Timeout {
		t.Errorf("%v, %v", d, err)
	}
}

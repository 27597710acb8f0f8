package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// storeExpiredDocument creates a local collection whose only document, with u = 1, has just expired but is still stored. If
// indexed is set, u has a unique index.
func storeExpiredDocument(t *testing.T, r *replica, indexed bool) {
	t.Helper()
	r.found() // creates the fabric
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "c", Type: 2, Local: true, Expires: true}, nil))
	var x fabric.Index
	unique := fabric.CreateIndex("c", fabric.IndexSpec{Name: "u", Type: "persistent", Fields: []string{"u"}, Unique: true, Sparse: true}, &x)
	if indexed {
		r.mustSchema(unique)
	}
	at := wallBase/1000 + 10
	r.must(write(t, fabric.Insert, "c", "old", `{"u":1,"expireAt":`+itoa(at)+`}`))
	r.wall = at*1000 - 1
	r.renew() // raises the persisted upper bound of timestamps, after the clock has moved
	if indexed {
		if _, err := r.try(fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Insert, "c", "new", `{"u":1}`)}}); fabric.CodeOf(err) != fabric.UniqueViolated {
			t.Fatalf("the value of a living document: %v", err)
		}
	}
	r.wall = at * 1000
	r.renew()
}

// expectUniqueHolder checks that the unique index maps the value 1 to key alone.
func (r *replica) expectUniqueHolder(key string) {
	r.t.Helper()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	docs, err := v.Lookup("c", "u", []value.Value{value.Int(1)}, 10)
	if err != nil || len(docs) != 1 || docs[0].Key != key {
		r.t.Fatalf("the index has %v, %v; want %s", docs, err, key)
	}
}

func TestExpiryFreesUniqueValue(t *testing.T) {
	t.Parallel()
	for _, afterUpkeep := range []bool{false, true} {
		r := newReplica(t, "one", 1)
		storeExpiredDocument(t, r, true)
		if afterUpkeep {
			r.upkeep() // runs background maintenance
		}
		r.must(write(t, fabric.Insert, "c", "new", `{"u":1}`))
		r.expectUniqueHolder("new")
		if _, err := r.try(fabric.Transaction{Writes: []fabric.Write{write(t, fabric.Insert, "c", "third", `{"u":1}`)}}); fabric.CodeOf(err) != fabric.UniqueViolated {
			t.Fatalf("the value of the new one: %v", err)
		}
		for range 3 { // deleting the expired document must keep the new one's index entry
			r.wall += 60_000
			r.renew()
			r.alone() // marks all writes stable and runs background maintenance
		}
		r.expectUniqueHolder("new")
		r.must(write(t, fabric.Insert, "c", "old", `{"u":2}`))
		r.expectUniqueHolder("new")
		r.digest(r.wall) // checks that counts and indexes match the documents
	}
}

// One interactive transaction reuses the expired document's unique value, and reinserts its key with another value.
func TestExpiryFreesUniqueValueInTransaction(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "one", 1)
	storeExpiredDocument(t, r, true)
	tx := r.core.BeginTx(r.wall, fabric.TxOptions{})
	for _, w := range []fabric.Write{write(t, fabric.Insert, "c", "new", `{"u":1}`), write(t, fabric.Insert, "c", "old", `{"u":2}`)} {
		if _, err := tx.Write(w); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := tx.Write(write(t, fabric.Insert, "c", "third", `{"u":1}`)); fabric.CodeOf(err) != fabric.UniqueViolated {
		t.Fatalf("the value of the new one: %v", err)
	}
	p, err := tx.Prepare(r.core, r.wall)
	if err != nil {
		t.Fatal(err)
	}
	r.do(func() error { _, err := r.core.Sequence(p, r.wall); return err })
	if err := tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	r.expectUniqueHolder("new")
	r.digest(r.wall)
}

// A unique index can be created while an expired document has the same value as a live one.
func TestUniqueIndexBuildIgnoresExpiredDuplicate(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "one", 1)
	storeExpiredDocument(t, r, false)
	r.must(write(t, fabric.Insert, "c", "a-new", `{"u":1}`)) // sorts first, so the expired document is indexed last
	spec := fabric.IndexSpec{Name: "u", Type: "persistent", Fields: []string{"u"}, Unique: true, Sparse: true}
	if err := r.core.CheckUnique("c", spec, r.wall); err != nil {
		t.Fatal(err)
	}
	var x fabric.Index
	r.mustSchema(fabric.CreateIndex("c", spec, &x))
	r.upkeep()
	r.expectUniqueHolder("a-new")
	for range 3 {
		r.wall += 60_000
		r.renew()
		r.alone()
	}
	r.expectUniqueHolder("a-new")
	r.digest(r.wall)
}

package fabric_test

import (
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// The accessors for constraints (Promises) and streams must use the new Core after the fabric is reopened.
func TestPromisesAndStreamsWorkOnAReplacedCore(t *testing.T) {
	t.Parallel()
	f := open(t, t.TempDir())
	spec := fabric.CollectionSpec{Name: "s", Type: fabric.DocumentCollection, Model: "DOC", Stream: &fabric.StreamSpec{}}
	if _, err := f.CreateCollection(t.Context(), spec, nil); err != nil {
		t.Fatal(err)
	}
	if err := fabric.Reopen(f); err != nil {
		t.Fatal(err)
	}
	self, _ := f.Membership()
	strong := parse(t, `true`)
	if d, err := f.Promises().Declare(&strong, nil); err != nil || d.By != self {
		t.Errorf("declared by %v, want %v: %v", d.By, self, err)
	}
	retention := time.Hour
	if err := f.Streams().Alter(t.Context(), "s", fabric.StreamChange{Retention: &retention}); err != nil {
		t.Fatal(err)
	}
	if in, _ := f.Collection("s"); in.Stream.Retention != retention {
		t.Errorf("the retention is %v, want %v", in.Stream.Retention, retention)
	}
}

func TestUnchangedDocumentKeepsItsConstraints(t *testing.T) {
	t.Parallel()
	r := newShopReplicas(t, 1, "customer->customers")[0]
	if err := r.declare("customers", "false", `{"unique":[["email"]]}`); err != nil {
		t.Fatal(err)
	}
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "indexed", Type: 2, Local: true}, nil))
	r.mustSchema(fabric.CreateIndex("indexed", fabric.IndexSpec{Type: schema.Persistent, Fields: []string{"email"}, Unique: true}, new(fabric.Index)))
	r.upkeep()
	for _, name := range []string{"customers", "indexed"} {
		holder, taker := put(t, name, "a", `{"email":"x"}`), put(t, name, "b", `{"email":"x"}`)
		r.must(holder)
		r.expectRefusal(fabric.UniqueViolated, `"a"`, write(t, fabric.Update, name, "a", `{"email":"x"}`), taker)
		r.expectRefusal(fabric.UniqueViolated, `"a"`, taker, holder)
		r.must(taker, put(t, name, "a", `{"email":"y"}`))
	}
	order := put(t, "orders", "o", `{"customer":"a"}`)
	r.must(order)
	r.expectRefusal(fabric.StillReferenced, "orders/o", order, remove("customers", "a"))
}

package fabric_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// referenceOptions returns the collection options that declare references (foreign keys). Each is written as field->collection,
// or as field=>collection if a concurrent removal of the parent hides the child (onConflict child).
func referenceOptions(references ...string) map[string]string {
	var p schema.Promises
	for _, text := range references {
		field, to, hideChild := strings.Cut(text, "=>")
		if !hideChild {
			field, to, _ = strings.Cut(text, "->")
		}
		p.Reference = append(p.Reference, schema.Reference{Field: field, Collection: to, HideChild: hideChild})
	}
	return map[string]string{schema.ExtraPromises: p.Text()}
}

func collectionOf(name string, references ...string) fabric.SchemaChange {
	return fabric.CreateCollection(fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: referenceOptions(references...)}, nil)
}

func put(t testing.TB, collection, key, text string) fabric.Write {
	return fabric.NewWrite(fabric.Upsert, collection, key, parse(t, text))
}

func remove(collection, key string) fabric.Write {
	return fabric.NewWrite(fabric.Remove, collection, key, value.Null())
}

// expectRefusal commits writes that must fail with a code and a text.
func (r *replica) expectRefusal(code fabric.Code, text string, w ...fabric.Write) {
	r.t.Helper()
	_, err := r.try(fabric.Transaction{Writes: w})
	if fabric.CodeOf(err) != code || !strings.Contains(fmt.Sprint(err), text) {
		r.t.Errorf("%s: %v, want %s with %q", r.name, err, code, text)
	}
}

// newShopReplicas returns n replicas with the collections customers and orders. Orders declares the given reference.
func newShopReplicas(t testing.TB, n int, reference string) []*replica {
	all := make([]*replica, n)
	for i := range all {
		all[i] = newReplica(t, fmt.Sprint("r", i+1), uint64(i+1))
	}
	all[0].found()
	all[0].mustSchema(collectionOf("customers"))
	all[0].mustSchema(collectionOf("orders", reference))
	all[0].join(all[1:]...)
	return all
}

func TestLocalCommitsEnforceReferences(t *testing.T) {
	t.Parallel()
	r := newShopReplicas(t, 1, "customer->customers")[0]
	r.expectRefusal(fabric.ReferenceMissing, "orders.customer refers to customers/1, which does not exist", put(t, "orders", "a", `{"customer":"1"}`))
	r.expectRefusal(fabric.ReferenceMissing, "orders.customer is 1: want the _key", put(t, "orders", "a", `{"customer":1}`))
	r.expectRefusal(fabric.ReferenceMissing, "want the _key", put(t, "orders", "a", `{"customer":"orders/1"}`))
	r.must(put(t, "orders", "free", `{"customer":null}`), put(t, "orders", "none", `{}`))
	r.must(put(t, "orders", "a", `{"customer":"customers/1"}`), put(t, "customers", "1", `{"name":"x"}`))
	r.must(put(t, "orders", "b", `{"customer":"1"}`))
	r.expectRefusal(fabric.StillReferenced, "refer to it by orders.customer", remove("customers", "1"))
	r.expectRefusal(fabric.StillReferenced, "2 in all", remove("customers", "1"))
	r.expectRefusal(fabric.StillReferenced, "", remove("customers", "1"), remove("orders", "a"))
	r.expectRefusal(fabric.ReferenceMissing, "", remove("customers", "1"), remove("orders", "a"), put(t, "orders", "b", `{"customer":"2"}`))
	r.expectRefusal(fabric.ReferenceMissing, "", put(t, "customers", "3", `{}`), put(t, "orders", "c", `{"customer":"3"}`), remove("customers", "3"))
	r.do(func() error {
		if _, err := r.core.Truncate("customers", r.wall); fabric.CodeOf(err) != fabric.StillReferenced {
			t.Errorf("customers were truncated: %v", err)
		}
		return nil
	})
	if err := r.schema(fabric.DropCollection("customers")); fabric.CodeOf(err) != fabric.StillReferenced {
		t.Errorf("customers were dropped: %v", err)
	}
	r.must(remove("customers", "1"), remove("orders", "a"), put(t, "orders", "b", `{}`))
	r.do(func() error { _, err := r.core.Truncate("customers", r.wall); return err })
	r.mustSchema(fabric.DropCollection("orders"))
	r.mustSchema(fabric.DropCollection("customers"))
}

// A transaction that removes a document and one that refers to it are prepared at once: one of them must fail.
func TestNewReferenceConflictsWithParentRemoval(t *testing.T) {
	t.Parallel()
	for _, first := range []int{0, 1} {
		r := newShopReplicas(t, 1, "customer->customers")[0]
		r.must(put(t, "customers", "1", `{}`))
		both := [2]fabric.Transaction{{Writes: []fabric.Write{remove("customers", "1")}}, {Writes: []fabric.Write{put(t, "orders", "a", `{"customer":"1"}`)}}}
		var prepared [2]*fabric.Prepared
		for i := range both {
			var err error
			if prepared[i], err = r.core.Prepare(both[i], r.wall); err != nil {
				t.Fatal(err)
			}
		}
		r.core.Begin()
		if _, err := r.core.Sequence(prepared[first], r.wall); err != nil {
			t.Fatal(err)
		}
		if _, err := r.core.Sequence(prepared[1-first], r.wall); err == nil {
			t.Errorf("both were committed, number %d first", first)
		}
	}
}

func TestContradictoryReferencesAreRefused(t *testing.T) {
	t.Parallel()
	r := newShopReplicas(t, 1, "customer->customers")[0]
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "kv", Type: 2, Model: "KV", Expires: true}, nil))
	r.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "here", Type: 2, Local: true}, nil))
	r.mustSchema(collectionOf("things"))
	var x fabric.Index
	r.mustSchema(fabric.CreateIndex("kv", fabric.IndexSpec{Name: "reference_b", Type: "persistent", Fields: []string{"b"}}, &x))
	for text, change := range map[string]fabric.SchemaChange{
		"does not exist":          collectionOf("a", "b->nobody"),
		"form a chain":            collectionOf("items", "order=>orders"),
		"both refer to customers": collectionOf("items", "customer=>customers"),
		"must not expire":         collectionOf("a", "b=>kv"),
		"which is local":          collectionOf("a", "b->here"),
		"drop it first":           fabric.SetProperties("kv", fabric.Properties{Extra: referenceOptions("b=>things")}),
	} {
		if err := r.schema(change); fabric.CodeOf(err) != fabric.BadArgument || !strings.Contains(err.Error(), text) {
			t.Errorf("%v, want %q", err, text)
		}
	}
	if err := r.schema(fabric.CreateIndex("customers", fabric.IndexSpec{Type: "ttl", Fields: []string{"at"}}, &x)); fabric.CodeOf(err) != fabric.BadArgument {
		t.Errorf("customers may expire: %v", err)
	}
	if err := r.schema(fabric.DropIndex("orders", "reference_customer", &x)); fabric.CodeOf(err) != fabric.BadArgument {
		t.Errorf("the index of a reference was dropped: %v", err)
	}
	r.mustSchema(collectionOf("shops"))
	r.mustSchema(collectionOf("visits"))
	r.must(put(t, "visits", "a", `{"shop":"s"}`))
	if err := r.schema(fabric.SetProperties("visits", fabric.Properties{Extra: referenceOptions("shop=>shops")})); fabric.CodeOf(err) != fabric.ReferenceMissing {
		t.Errorf("a reference was declared that hides a document: %v", err)
	}
	r.must(put(t, "shops", "s", `{}`))
	r.mustSchema(fabric.SetProperties("visits", fabric.Properties{Extra: referenceOptions("shop=>shops")}))
	r.expectRefusal(fabric.StillReferenced, "visits.shop", remove("shops", "s"))
}

// A reference that existing documents violate is enforced for new writes at once, and becomes active when those documents are corrected.
func TestViolatedReferenceStaysPending(t *testing.T) {
	t.Parallel()
	r := newReplica(t, "r", 1)
	r.found()
	r.mustSchema(collectionOf("customers"))
	r.mustSchema(collectionOf("orders"))
	r.must(put(t, "customers", "1", `{}`), put(t, "orders", "a", `{"customer":"1"}`), put(t, "orders", "b", `{"customer":"2"}`))
	if err := r.declare("orders", `false`, `{"reference":{"customer":"customers"}}`); err != nil {
		t.Fatal(err)
	}
	r.expectRefusal(fabric.StillReferenced, "orders/a refer", remove("customers", "1"))
	r.expectRefusal(fabric.ReferenceMissing, "", put(t, "orders", "c", `{"customer":"2"}`))
	r.must(fabric.NewWrite(fabric.Update, "orders", "b", parse(t, `{"n":1}`)))
	replicateAndMaintain([]*replica{r})
	for r.activate() {
	}
	if active, broken := r.promiseStates("orders"); len(active) > 0 || broken != 1 {
		t.Errorf("active %v, %d broken", active, broken)
	}
	r.must(put(t, "customers", "2", `{}`))
	replicateAndMaintain([]*replica{r})
	for r.activate() {
	}
	if active, broken := r.promiseStates("orders"); len(active) != 1 || broken != 0 {
		t.Errorf("after the missing customer came: active %v, %d broken", active, broken)
	}
	if err := r.declare("orders", `false`, `{"reference":{"customer":"customers"}}`); err != nil {
		t.Errorf("the same again: %v", err)
	}
}

func TestReferencesDoNotShareAnIndex(t *testing.T) {
	t.Parallel()
	r := newShopReplicas(t, 1, "a.b->customers")[0]
	r.must(put(t, "customers", "1", `{}`), put(t, "orders", "x", `{"a_b":"1"}`))
	for name, change := range map[string]fabric.SchemaChange{
		"created": collectionOf("visits", "a.b->customers", "a_b->customers"),
		"quoted":  collectionOf("calls", "a.b->customers", "`a.b`->customers"),
		"added":   fabric.SetProperties("orders", fabric.Properties{Extra: referenceOptions("a.b->customers", "a_b->customers")}),
	} {
		if err := r.schema(change); fabric.CodeOf(err) != fabric.BadArgument || !strings.Contains(err.Error(), "reference_a_b") {
			t.Errorf("%s: %v, want a refusal that names the index", name, err)
		}
	}
	// One reference may replace the other, which rebuilds the index.
	r.mustSchema(fabric.SetProperties("orders", fabric.Properties{Extra: referenceOptions("a_b->customers")}))
	r.expectRefusal(fabric.StillReferenced, "orders.a_b", remove("customers", "1"))
}

// storeClashingPair adds a reference on a_b beside that on a.b, as older versions allowed.
func storeClashingPair(r *replica, arrow string) {
	r.oldForms = true
	defer func() { r.oldForms = false }()
	pair := referenceOptions("a.b"+arrow+"customers", "a_b"+arrow+"guests")
	promises := schema.PromisesOf(pair)
	promises.Owner = r.self
	pair[schema.ExtraPromises] = promises.Text()
	v := r.core.NewView(r.wall)
	defer func() { _ = v.Close() }()
	orders, _ := v.Collection("orders")
	orders.Promises.Reference = promises.Reference // only new references are validated
	r.mustSchema(fabric.SetProperties("orders", fabric.Properties{Extra: pair}))
}

func TestStoredReferenceWithoutIndexRefusesRemovals(t *testing.T) {
	t.Parallel()
	const reason = "orders.a_b has no index"
	for _, arrow := range []string{"->", "=>"} {
		r := newShopReplicas(t, 1, "a.b"+arrow+"customers")[0]
		r.mustSchema(collectionOf("guests"))
		storeClashingPair(r, arrow)
		r.must(put(t, "customers", "1", `{}`), put(t, "guests", "1", `{}`), put(t, "guests", "2", `{}`), put(t, "orders", "x", `{"a_b":"1"}`))
		r.expectRefusal(fabric.StillReferenced, reason, remove("guests", "1"))
		r.expectRefusal(fabric.StillReferenced, reason, remove("guests", "2")) // another location may be adding a reference to it
		r.do(func() error {
			if _, err := r.core.Truncate("guests", r.wall); !strings.Contains(fmt.Sprint(err), reason) {
				t.Errorf("truncation: %v, want %q", err, reason)
			}
			return nil
		})
		r.must(remove("customers", "1"), put(t, "guests", "1", `{"n":1}`))

		r.mustSchema(fabric.SetProperties("orders", fabric.Properties{Extra: referenceOptions("a_b" + arrow + "guests")}))
		r.expectRefusal(fabric.StillReferenced, "refer to it by orders.a_b", remove("guests", "1"))
		r.must(remove("guests", "2"))
	}
}

func TestOrphanRemovalsStayWithinLimits(t *testing.T) {
	t.Parallel()
	for name, limits := range map[string]fabric.Limits{"bytes": {BatchBytes: 4000}, "writes": {Writes: 7}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := newShopReplicas(t, 2, "customer=>customers")
			a, b := all[0], all[1]
			a.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "notes", Type: 2, Events: true, Extra: referenceOptions("customer=>customers")}, nil))
			a.must(put(t, "customers", "1", `{}`))
			exchange(all)
			a.must(remove("customers", "1"))
			for i := range 20 {
				b.must(put(t, "notes", fmt.Sprint(i), fmt.Sprintf(`{"customer":"1","text":%q}`, strings.Repeat("x", 400))))
			}
			exchange(all)
			a.sync()
			a.limits = limits
			a.crash()
			if n := a.removeOrphans(); n != 20 {
				t.Errorf("%d orphans were removed, want 20", n)
			}
		})
	}
}

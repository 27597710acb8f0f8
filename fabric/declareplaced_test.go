package fabric_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
)

// Salvaging the unreplicated commits of an evicted location recreates its placed (geo-partitioned) collections, unless a global
// collection has taken the name.
func TestSalvageRecreatesPlacedCollections(t *testing.T) {
	t.Parallel()
	w := newSalvageFixture(t)
	after := w.evicted.Seen().At(2)
	createPlaced := func(name string) error {
		spec := fabric.CollectionSpec{Name: name, Type: fabric.DocumentCollection, Extra: map[string]string{schema.ExtraPlacement: `{"by":"_key"}`}}
		return w.evicted.SchemaUpdate(t.Context(), fabric.CreateCollection(spec, nil))
	}
	if err := errors.Join(createPlaced("people"),
		w.evicted.SchemaUpdate(t.Context(), fabric.CreateIndex("people", fabric.IndexSpec{Name: "x", Type: schema.Persistent, Fields: []string{"x"}}, &fabric.Index{})),
		w.evicted.SchemaUpdate(t.Context(), fabric.SetProperties("people", fabric.Properties{WaitForSync: new(true)})),
		createPlaced("taken")); err != nil {
		t.Fatal(err)
	}
	create(t, w.survivor, "taken", nil)
	if got := w.recommitAfter(after); !slices.Equal(got, []fabric.RecommitOutcome{fabric.RecommitDone, fabric.RecommitDone, fabric.RecommitRefused, fabric.RecommitRefused}) {
		t.Errorf("the outcomes are %d", got)
	}
	if c, ok := w.survivor.Collection("people"); !ok || c.Placement == nil || len(c.Indexes) != 1 || c.WaitForSync {
		t.Errorf("people is %+v", c)
	}
	if c, _ := w.survivor.Collection("taken"); c.Placement != nil {
		t.Error("a global collection has become placed, which hides its rows")
	}
}

package fabric_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

func TestDerivedDataEndsWithTheReplica(t *testing.T) {
	t.Parallel()
	s := newSubscriptionFixture(t)
	view := fabric.CollectionSpec{Name: "view", Type: fabric.DocumentCollection, Local: true, Extra: map[string]string{schema.ExtraMaterialized: "q"}}
	s.b.mustSchema(fabric.CreateCollection(fabric.CollectionSpec{Name: "cache", Type: fabric.DocumentCollection, Local: true}, nil))
	s.b.mustSchema(fabric.CreateCollection(view, nil))
	s.b.must(fabric.NewWrite(fabric.Insert, "cache", "c", value.Object()))
	circuit, session := fabric.CollectionTable(s.b.collectionNamed("view"), "circuit"), fabric.CollectionTable(s.stream, "session")
	s.b.wantCommit(fabric.Transaction{Derived: true, Writes: []fabric.Write{fabric.NewWrite(fabric.Insert, "view", "ana", value.Object())},
		Cells: []fabric.CellsWrite{cellsOf(circuit, "ana=1"), cellsOf(session, "b=1")}}, "")
	s.converge()
	for range 2 { // as after a crash
		if _, err := fabric.DestroyReplicated(s.b.db, 3); err != nil {
			t.Fatal(err)
		}
	}
	s.b.open()
	s.b.take(s.a)
	if _, exists := s.b.currentSchema().Collection("view"); exists {
		t.Fatal("the materialized query was kept")
	}
	s.b.mustSchema(fabric.CreateCollection(view, nil))
	if rows, kept := s.b.count("view"), s.b.count("cache"); rows != 0 || kept != 1 || s.b.text("view", "ana") != "" {
		t.Errorf("the new materialized query has %d rows, and the local collection %d", rows, kept)
	}
	wantCells(t, s.b.core, circuit, "")
	wantCells(t, s.b.core, session, "b=1")
}

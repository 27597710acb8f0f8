package api

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/fabric/rowset"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/store/kv/memory"
)

// A deploy replaces the collection of a materialized query after a read has waited for it, and before the read's snapshot.
func TestSnapshotOfAReplacedMaterializedQueryIsNotRead(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	f, err := fabric.Open(fabric.Config{Name: "f", DB: memory.New(memory.Options{}), Env: env.Real(), Options: fabric.Options{Number: 1}})
	must(err)
	defer func() { must(f.Close()) }()
	must(f.Create(t.Context(), member.Change{Kind: member.Create, Origin: 1, Fabric: "f", Name: "fra"}))
	beginBuild := func() {
		_, err := f.CreateCollection(t.Context(), fabric.CollectionSpec{Name: "sums", Type: fabric.DocumentCollection, Local: true,
			Extra: map[string]string{schema.ExtraMaterialized: "query", matview.UnbuiltOption: "1"}}, nil)
		must(err)
	}
	finishBuild := func() {
		must(f.SchemaUpdate(t.Context(), fabric.SetProperties("sums", fabric.Properties{Extra: map[string]string{matview.UnbuiltOption: ""}})))
	}
	s, c, names := &Service{}, &Call{Fabric: f, level: level{session: true}}, []string{"sums"}
	beginBuild()
	finishBuild()
	early := newQueryReads(s, c)
	must(early.checkReads(names))

	must(f.SchemaUpdate(t.Context(), fabric.DropCollection("sums")))
	beginBuild()
	late := newQueryReads(s, c)
	if _, _, err := c.get(t.Context(), s, "sums", "a"); !hasCode(err, Overloaded) {
		t.Errorf("a read by key during the build: %v", err)
	}
	finishBuild() // after the snapshots of the queries, and before their checks
	for name, check := range map[string]func() error{
		"a query that began before the deploy": func() error { return early.checkReads(names) },
		"its DOCUMENT":                         func() error { return early.checkLateRead("sums", false) },
		"a query that began during the build":  func() error { return late.checkReads(names) },
	} {
		if err := check(); !errors.As(err, new(*staleSnapshotError)) {
			t.Errorf("%s keeps its snapshot: %v", name, err)
		}
	}
	must(early.await(t.Context(), &staleSnapshotError{views: names}))
	must(early.checkReads(names))

	must(matview.Define(t.Context(), f, "added", matview.Definition{Query: "RETURN 1"})) // nothing here creates its collection
	state, err := rowset.New(f, rowset.Options{}).BeginTx(t.Context(), fabric.TxOptions{})
	must(err)
	defer func() { must(state.Close()) }()
	tx := &transaction{state: state}
	must(tx.checkViewsBuilt("sums", "absent"))
	if err := tx.checkViewsBuilt("added"); !hasCode(err, Overloaded) {
		t.Errorf("a transaction reads a query that has no collection yet: %v", err)
	}
	if err := refuseUnbuiltViews(f, []string{"added"}); !hasCode(err, Overloaded) {
		t.Errorf("a wait for a query that has no collection yet: %v", err)
	}
}

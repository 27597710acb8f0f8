package matview_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
)

// Two locations concurrently use one name, for a collection and for a materialized query. Both end up with the collection under
// that name and the query under a new one.
func TestNameCollisionRenamesTheQuery(t *testing.T) {
	t.Parallel()
	for name, exchange := range map[string]func(here, there *location){
		"the collection comes to the query": func(here, there *location) { there.pull(here); awaitIdle(); here.pull(there) },
		"the query comes to the collection": func(here, there *location) { here.pull(there); awaitIdle(); there.pull(here) },
		"both at once": func(here, there *location) {
			here.pull(there)
			there.pull(here)
			awaitIdle()
			here.pull(there)
			there.pull(here)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const text = `FOR o IN orders RETURN o.n`
				here := newLocation(t)
				defer here.close()
				here.createCollection("orders")
				here.put("orders", "a", `{"n":1}`)
				here.define("other", text)
				there := here.addLocation()
				defer there.close()
				awaitIdle()
				here.createCollection("sums")
				here.put("sums", "mine", `{"sum":7}`)
				there.define("sums", text)
				there.check(matview.DefineIndex(t.Context(), there.fabric, "sums", fabric.IndexSpec{Name: "byValue", Type: "persistent", Fields: []string{"value"}}))
				awaitIdle()
				exchange(here, there)
				awaitIdle()
				for _, p := range []*location{here, there} {
					if documents, _ := p.rows("sums"); !slices.Equal(documents, []string{`{"sum":7}`}) {
						t.Errorf("%s: the collection has %q", p.name, documents)
					}
					p.wantUpToDate(map[string]string{"sums_query": text, "other": text}, "the exchange")
					if in, _ := p.fabric.Collection("sums_query"); in == nil || len(in.Indexes) != 1 {
						t.Errorf("%s: the query has lost its index: %+v", p.name, in)
					}
					if n := len(matview.Definitions(p.fabric)); n != 2 {
						t.Errorf("%s has %d materialized queries, want 2", p.name, n)
					}
				}
			})
		})
	}
}

func TestIndexThatArrivesAfterTheRenameFollowsTheQuery(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		here := newLocation(t)
		defer here.close()
		here.createCollection("orders")
		there := here.addLocation()
		defer there.close()
		here.createCollection("sums")
		there.define("sums", `FOR o IN orders RETURN o.n`)
		awaitIdle()
		here.pull(there)
		awaitIdle()
		there.check(matview.DefineIndex(t.Context(), there.fabric, "sums", fabric.IndexSpec{Name: "byValue", Type: "persistent", Fields: []string{"value"}}))
		there.pull(here)
		awaitIdle()
		here.pull(there)
		awaitIdle()
		for _, p := range []*location{here, there} {
			if in, _ := p.fabric.Collection("sums_query"); in == nil || len(in.Indexes) != 1 {
				t.Errorf("%s: the query has lost its index: %+v", p.name, in)
			}
			if catalogue, _ := p.fabric.Collection(matview.Catalogue); catalogue.Extra["renamed/sums"] != "sums_query" || catalogue.Extra["index/sums/byValue"] != "" {
				t.Errorf("%s has the options %v", p.name, catalogue.Extra)
			}
		}
	})
}

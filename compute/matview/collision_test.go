package matview_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
)

// Two locations use a name at the same moment, one for a collection and the other for a materialized query. Both have both in the end.
func TestACollectionKeepsItsName(t *testing.T) {
	t.Parallel()
	for name, exchange := range map[string]func(here, there *place){
		"the collection comes to the query": func(here, there *place) { there.pull(here); settled(); here.pull(there) },
		"the query comes to the collection": func(here, there *place) { here.pull(there); settled(); there.pull(here) },
		"both at once": func(here, there *place) {
			here.pull(there)
			there.pull(here)
			settled()
			here.pull(there)
			there.pull(here)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				const text = `FOR o IN orders RETURN o.n`
				here := first(t)
				defer here.close()
				here.collection("orders")
				here.put("orders", "a", `{"n":1}`)
				here.define("other", text)
				there := here.second()
				defer there.close()
				settled()
				here.collection("sums")
				here.put("sums", "mine", `{"sum":7}`)
				there.define("sums", text)
				there.check(matview.DefineIndex(t.Context(), there.fabric, "sums", fabric.IndexSpec{Name: "byValue", Type: "persistent", Fields: []string{"value"}}))
				settled()
				exchange(here, there)
				settled()
				for _, p := range []*place{here, there} {
					if documents, _ := p.rows("sums"); !slices.Equal(documents, []string{`{"sum":7}`}) {
						t.Errorf("%s: the collection has %q", p.name, documents)
					}
					p.same(map[string]string{"sums_query": text, "other": text}, "the exchange")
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

package sim

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/sim/check"
)

// invertedIndex covers all fields, so that every merge and expiry changes it.
func invertedIndex() fabric.IndexSpec {
	return fabric.IndexSpec{Name: "search", Type: "inverted", Search: `{"index":{"analyzer":"text","includeAllFields":true}}`}
}

// replaceSearchIndexes drops and creates an index at random locations, so that builds meet faults and truncations.
func (w *world) replaceSearchIndexes(rng *random) {
	if w.healed {
		return
	}
	if list, name := w.serving(), pick(rng, []string{"docs", "ttl", "plain"}); len(list) > 0 {
		change := fabric.CreateIndex(name, invertedIndex(), &fabric.Index{})
		if rng.chance(20) {
			change = fabric.DropIndex(name, "search", &fabric.Index{})
		}
		pick(rng, list).submitSchema(change)
	}
	w.after(rng.between(200_000, 1_500_000), func() { w.replaceSearchIndexes(rng) })
}

// readSearchIndex compares an index with the documents. Digests would miss a difference that all locations share.
func (s *site) readSearchIndex(v *fabric.View, c *fabric.Collection, x *fabric.Index) {
	var discrepancy uint64
	r, err := v.OpenSearch(c.Number, x.Number, nil, nil)
	if err == nil {
		discrepancy, err = r.Discrepancy()
	}
	s.w.trace("%s checks the search index of %s", s.name, c.Name)
	if err != nil || discrepancy != 0 {
		s.w.fail(check.Convergence, s, "index %s of %s differs from the documents: %v", x.Name, c.Name, err)
	}
}

package rowset_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// notedProbes notes how many clusters a query asks for.
type notedProbes struct {
	rows.Transaction
	rows.Searcher
	probes int // of the last request
}

func (n *notedProbes) Nearest(c *rows.Collection, x *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	n.probes = q.Probes
	return n.Searcher.Nearest(c, x, q)
}

func TestPagesOfAVectorSearchAreExact(t *testing.T) {
	t.Parallel()
	l := fables(t)
	for limit, exact := range map[string]bool{"2": false, "0, 2": true, "2, 2": true, "1010, 10": true} {
		state := l.begin().Transaction
		noted := &notedProbes{Transaction: state, Searcher: rows.Searches(state)}
		l.check(l.run(query.Request{Text: "FOR d IN books SORT APPROX_NEAR_L2(d.v, [0, 0, 0], {nProbe: 2}) LIMIT " + limit + " RETURN d", Transaction: noted}).err)
		if noted.probes == 0 || (noted.probes == search.AllProbes) != exact {
			t.Errorf("LIMIT %s asks for %d probes", limit, noted.probes)
		}
	}
}

// The 8-bit form of the nearer vector is several standard deviations longer than the vector, and that of the other one shorter.
func TestNearTiesOfVectorsKeepTheirOrder(t *testing.T) {
	t.Parallel()
	l := newLibrary(t)
	l.collection(fabric.CollectionSpec{Name: "points"}, l.searchIndex("l2", `{"fields": ["v"], "params": {"metric": "l2", "dimension": 10}}`))
	l.put("points", "nearer", `{"v": [-2, -6, -2, 4, -5, 3, 5, -8, -9, -6]}`) // its squared length is 300
	l.put("points", "farther", `{"v": [0, 6, -5, -4, -5, 6, -8, -7, 7, -1]}`) // 301
	// A smaller index is searched exactly.
	l.gives(`FOR i IN 1..2000 INSERT {v: [100 + i, i % 7, i % 11, 0, 0, 0, 0, 0, 0, 0]} INTO points`, `[]`)
	l.check(l.f.MergeSearch(t.Context()))
	l.gives(`FOR p IN points SORT APPROX_NEAR_L2(p.v, [0, 0, 0, 0, 0, 0, 0, 0, 0, 0]) LIMIT 2 RETURN p._key`, `["nearer", "farther"]`)
}

package rowset_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// notedOrder notes whether a query has allowed estimated scores.
type notedOrder struct {
	rows.Transaction
	rows.Searcher
	orderOnly bool
	probes    int // of the last request
}

func (n *notedOrder) Nearest(c *rows.Collection, x *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	n.orderOnly, n.probes = n.orderOnly || q.OrderOnly, q.Probes
	return n.Searcher.Nearest(c, x, q)
}

func TestVectorScoresAreExactWhereTheyAreUsed(t *testing.T) {
	t.Parallel()
	const score = "APPROX_NEAR_L2(d.v, [0, 0, 0])"
	l := fables(t)
	for rest, want := range map[string]bool{
		"SORT " + score + " LIMIT 2 RETURN d._key":                             true,
		"LET s = " + score + " SORT s LIMIT 1, 2 RETURN d":                     true,
		"SORT " + score + " LIMIT 2 RETURN " + score:                           false,
		"SORT " + score + ", d.n LIMIT 2 RETURN d":                             false,
		"FILTER d.title != 1 SORT " + score + " LIMIT 2 RETURN d":              false,
		"LET s = " + score + " SORT s LIMIT 2 RETURN (FOR i IN 1..2 RETURN s)": false,
		"LET s = " + score + " SORT s LIMIT 2 COLLECT n = d.n INTO g RETURN g": false,
	} {
		state := l.begin().Transaction
		noted := &notedOrder{Transaction: state, Searcher: rows.Searches(state)}
		if got := l.run(query.Request{Text: "FOR d IN books " + rest, Transaction: noted}); got.err != nil || noted.orderOnly != want {
			t.Errorf("%s: OrderOnly is %v; %v", rest, noted.orderOnly, got.err)
		}
	}
}

func TestPagesOfAVectorSearchAreExact(t *testing.T) {
	t.Parallel()
	l := fables(t)
	for limit, exact := range map[string]bool{"2": false, "0, 2": true, "2, 2": true, "1010, 10": true} {
		state := l.begin().Transaction
		noted := &notedOrder{Transaction: state, Searcher: rows.Searches(state)}
		l.check(l.run(query.Request{Text: "FOR d IN books SORT APPROX_NEAR_L2(d.v, [0, 0, 0], {nProbe: 2}) LIMIT " + limit + " RETURN d", Transaction: noted}).err)
		if noted.probes == 0 || (noted.probes == search.AllProbes) != exact {
			t.Errorf("LIMIT %s asks for %d probes", limit, noted.probes)
		}
	}
}

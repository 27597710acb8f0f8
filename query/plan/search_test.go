package plan

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

func searchIndexes() []*rows.Index {
	words, vectors := index(rows.Inverted, "search", "t"), index(rows.Vector, "near", "v")
	words.Inverted, vectors.Vector = &search.Index{}, &search.VectorIndex{Path: value.Path{"v"}, Metric: search.L2, Dimension: 1}
	return []*rows.Index{words, vectors}
}

// Data table, like rulePlans.
var searchPlans = []struct{ rule, query, with, without string }{
	{"search-top-k", "FOR x IN texts SEARCH NOT (x.t < @x) SORT BM25(x) DESC LIMIT 2, 3 RETURN x", `
			FOR x IN texts SEARCH !(x.t < @x)  /* inverted index search of texts; score1 = BM25(x); ranked; first 5 */
			  LIMIT 2, 3
			  RETURN x`, `
			FOR x IN texts SEARCH !(x.t < @x)  /* inverted index search of texts; score1 = BM25(x) */
			  SORT score1 DESC  /* only the first 5 */
			  LIMIT 2, 3
			  RETURN x`},
	{"use-vector-index", "FOR x IN texts SORT APPROX_NEAR_L2(x.v, [1]) LIMIT 3 RETURN x", `
			FOR x IN texts  /* vector index near of texts; score1 = APPROX_NEAR_L2(x.v, [1]); first 3 */
			  SORT score1, x._key  /* only the first 3 */
			  LIMIT 3
			  RETURN x`, `
			FOR x IN texts  /* full scan */
			  LET score1 = VECTOR_SCORE(x.v, [1], 2)
			  FILTER score1 != null
			  SORT score1, x._key  /* only the first 3 */
			  LIMIT 3
			  RETURN x`},
	{"-use-indexes", "FOR x IN texts FILTER x.t == 1 SORT x.v RETURN x", `
			FOR x IN texts  /* full scan; reads t; filter x.t == 1 */
			  SORT x.v
			  RETURN x`, `
			FOR x IN texts  /* full scan; reads t; filter x.t == 1 */
			  SORT x.v
			  RETURN x`},
}

func TestSearchNeedsABuiltIndex(t *testing.T) {
	t.Parallel()
	c := &catalog{collections: []*rows.Collection{{Name: "texts", Building: searchIndexes()}}}
	for _, text := range []string{"FOR x IN texts SEARCH x.t == 1 RETURN x", "RETURN SIMILAR(texts, [1])"} {
		q, err := parse.Query(text, parse.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		checked, err := check.Query(q, check.Env{Reader: c})
		if err == nil {
			_, err = Build(checked.Query, Config{Reader: c})
		}
		if refusal := new(Error); !errors.As(err, &refusal) || refusal.Number != IndexBuilding {
			t.Errorf("%s: %v, want error %d", text, err, IndexBuilding)
		}
	}
}

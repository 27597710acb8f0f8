package fn

import (
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// The functions of which the planner builds an exact vector search. Their metric is a search.Metric.
const (
	QueryVector = "QUERY_VECTOR"
	VectorScore = "VECTOR_SCORE"
)

var nearnessFunctions = []Function{
	approxNear(search.Cosine, "cosine similarity", "DESC"),
	approxNear(search.L2, "Euclidean distance", "ASC"),
	approxNear(search.InnerProduct, "inner product", "DESC"),
	{
		Name: QueryVector, Family: "search", Internal: true, Deterministic: true, Cost: 10, Returns: List,
		Params: []Param{one("vector", Anything), one("metric", Number), one("dimension", Number)},
		Doc:    "Gives a vector, and fails unless an index can search for it.",
		Eval: func(c *Context, a []value.Value) value.Value {
			vector := a[0]
			if vector.Kind() == value.KindArray {
				vector = value.OwnItems(vector.Items()) // parsed once for all documents
			}
			x := search.VectorIndex{Metric: search.Metric(toCount(a[1])), Dimension: int(toCount(a[2]))}
			if _, err := x.Vector(nil, vector); err != nil {
				return c.fail(&Error{Number: ErrorSearch, Text: "invalid query vector: " + err.Error()})
			}
			return vector
		},
	},
	{
		Name: VectorScore, Family: "search", Internal: true, Deterministic: true, Cost: 100, Returns: Number | Null,
		Params: []Param{one("field", Anything), one("vector", List), one("metric", Number)},
		Doc:    "Gives the value of APPROX_NEAR for a metric.",
		Eval: func(_ *Context, a []value.Value) value.Value {
			return nearness(search.Metric(toCount(a[2])), a[0], a[1])
		},
	},
}

// NearnessName returns the name of the APPROX_NEAR function of a metric.
func NearnessName(m search.Metric) string {
	return [...]string{search.Cosine: "APPROX_NEAR_COSINE", search.L2: "APPROX_NEAR_L2", search.InnerProduct: "APPROX_NEAR_INNER_PRODUCT"}[m]
}

// MetricOf is the inverse of NearnessName. It returns 0 for other names.
func MetricOf(name string) search.Metric {
	for m := search.Cosine; m <= search.InnerProduct; m++ {
		if name == NearnessName(m) {
			return m
		}
	}
	return 0
}

func approxNear(m search.Metric, measure, order string) Function {
	f := ofSearch(Nearness, Number|Null, NearnessName(m), "Gives the "+measure+" of a field and a vector. With SORT ... "+order+
		" and LIMIT, which it needs, a vector index finds about the nearest documents. The option nProbe is the least number of clusters to visit.",
		one("field", List), one("vector", List), opt("options", Object))
	f.Eval = func(_ *Context, a []value.Value) value.Value { return nearness(m, a[0], a[1]) }
	return f
}

// nearness is null unless both values are vectors of one length.
func nearness(m search.Metric, a, b value.Value) value.Value {
	index := search.VectorIndex{Metric: m, Dimension: b.Len()}
	x, errA := index.Vector(nil, a)
	y, errB := index.Vector(nil, b)
	if errA != nil || errB != nil {
		return value.Null()
	}
	return NearnessOf(m, m.Score(x, y))
}

// NearnessOf converts the score of a hit into the value of APPROX_NEAR, which for L2 is a distance.
func NearnessOf(m search.Metric, score float64) value.Value {
	if m == search.L2 {
		return value.Float(max(-score, 0))
	}
	return value.Float(score)
}

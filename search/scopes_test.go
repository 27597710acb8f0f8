package search

import "testing"

func TestEachScopeDecidesItsTypos(t *testing.T) {
	t.Parallel()
	field := Field{"name", "text"}
	exact := &Query{Op: Term, Field: field, Text: "beer"}
	q := &Query{Op: Or, Children: []*Query{exact}, Correction: &Correction{exact: [][]*Query{{exact}}, Typos: []*Query{{Op: Fuzzy}}}}
	sum := Statistics{}
	sum.Add(Statistics{field: {Terms: map[string]int64{"beer": 1}}}.Qualify("eu"))
	sum.Add(Statistics{field: {}}.Qualify("us"))
	changed, err := q.Resolve(sum)
	if eu, us := q.InScope("eu").Children, q.InScope("us").Children; !changed || err != nil || len(eu) != 1 || len(us) != 2 {
		t.Errorf("changed: %v, %v; %d ways to match in eu, and %d in us", changed, err, len(eu), len(us))
	}
}

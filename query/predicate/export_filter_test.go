package predicate

import (
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// EvalFilter evaluates an expression over a document with the comparisons of queries.
func EvalFilter(text string, parameters, doc value.Value) (bool, error) {
	e, err := parse.Expression(text, parse.Limits{Bytes: 1 << 20, Depth: 100, Chain: 500, Items: 10_000})
	if err != nil {
		return false, err
	}
	e, vars, err := resolve(text, e, []string{documentVariable})
	if err != nil {
		return false, err
	}
	c := new(Condition)
	if err := c.compile(vars[0], e); err != nil {
		return false, err
	}
	b, _ := c.Bind(parameters)
	return b.Holds(doc), nil
}

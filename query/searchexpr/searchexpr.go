// Package searchexpr turns a checked SEARCH condition and the values of its operands into a search.Query for each index. It is pure.
//
// Guarantees: a query has at most MaxClauses terms and expansions, and finite scores. A field that no index has matches nothing, and
// gives a warning; a negated condition on it is refused.
//
// Errors: *fn.Error with the number fn.ErrorSearch, and what the lookup of an analyzer returns.
package searchexpr

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// MaxClauses limits the terms and expansions of one search.
const MaxClauses = 16384

// Link is one index that a search reads.
type Link struct {
	Collection *rows.Collection
	Index      *rows.Index
}

// Build returns the query for each link. See ast.Search for cond and operands.
func Build(c *fn.Context, cond ast.Expr, operands []value.Value, links []Link) ([]*search.Query, error) {
	b := builder{context: c, operands: operands, links: links, boost: 1}
	if err := c.DroppedLetters(operands...); err != nil {
		b.refuse("%v", err)
	}
	queries := make([]*search.Query, len(links))
	for i, link := range links {
		b.err = cmp.Or(b.err, c.CheckAnalyzers(link.Index.Inverted, operands))
		b.link, b.clauses, b.missed = link, 0, nil
		queries[i] = b.condition(cond)
	}
	return queries, b.err
}

type builder struct {
	context  *fn.Context
	operands []value.Value
	links    []Link
	link     Link
	analyzer string           // of the enclosing ANALYZER, or empty
	boost    float64          // the product of the enclosing BOOSTs above 1
	negated  bool             // within a NOT
	clauses  int              // of the link's query
	misses   map[ast.Expr]int // how many links lack a field
	missed   ast.Expr         // the field that was last counted for the link
	err      error            // the first one; the queries do not matter then
}

func (b *builder) refuse(format string, args ...any) *search.Query {
	if b.err == nil {
		b.err = &fn.Error{Number: fn.ErrorSearch, Text: "SEARCH: " + fmt.Sprintf(format, args...)}
	}
	return constant(false)
}

// clause counts a leaf of the query.
func (b *builder) clause(q *search.Query, err error) *search.Query {
	if err != nil {
		return b.refuse("%v", err)
	}
	b.count(1)
	return q
}

// count adds clauses, and reports whether to go on.
func (b *builder) count(clauses int) bool {
	if b.clauses += clauses; b.clauses > MaxClauses {
		b.refuse("the condition has more than %d terms; shorten it, or move a part to a FILTER", MaxClauses)
	}
	return b.err == nil
}

func (b *builder) value(operand ast.Expr) value.Value {
	return b.operands[operand.(*ast.Operand).Index]
}

// typed refuses a value of another kind.
func (b *builder) typed(v value.Value, kind value.Kind, what string) value.Value {
	if v.Kind() == kind {
		return v
	}
	b.refuse("%s must be of type %s, not %s", what, kind, v.Kind())
	return value.Null()
}

func (b *builder) integer(v value.Value, low, high int, what string) int {
	n := b.typed(v, value.KindNumber, what).Float64()
	if n < float64(low) || n > float64(high) || n != float64(int(n)) {
		b.refuse("%s must be an integer from %d to %d", what, low, high)
		return low
	}
	return int(n)
}

func constant(matches bool) *search.Query {
	if matches {
		return &search.Query{Op: search.All}
	}
	return &search.Query{Op: search.None}
}

func not(q *search.Query) *search.Query {
	return &search.Query{Op: search.Not, Children: []*search.Query{q}}
}

func matchesNothing(q *search.Query) bool { return q.Op == search.None }

// atLeast matches if n of the children do.
func atLeast(n int, children []*search.Query) *search.Query {
	children = slices.DeleteFunc(children, matchesNothing)
	if n == 0 {
		n, children = 1, append(children, constant(true)) // the others still score
	}
	switch {
	case n > len(children):
		return constant(false)
	case len(children) == 1:
		return children[0]
	case n == len(children):
		return &search.Query{Op: search.And, Children: children}
	}
	return &search.Query{Op: search.Or, Min: n, Children: children}
}

func (b *builder) condition(e ast.Expr) *search.Query {
	switch e := e.(type) {
	case nil:
		return constant(true)
	case *ast.Operand:
		return constant(fn.ToBool(b.value(e)))
	case *ast.Unary:
		outer := b.negated
		b.negated = true
		q := b.condition(e.X)
		b.negated = outer
		return not(q)
	case *ast.Ternary:
		if fn.ToBool(b.value(e.Cond)) {
			return b.condition(e.Then)
		}
		return b.condition(e.Else)
	case *ast.Binary:
		if e.Op == ast.OpOr {
			return atLeast(1, b.appendSides(nil, e.Op, e))
		}
		if e.Op == ast.OpAnd {
			sides := b.appendSides(nil, e.Op, e)
			return atLeast(len(sides), sides)
		}
		return b.comparison(e)
	case *ast.Quantified:
		return b.quantified(e)
	}
	return b.call(e.(*ast.Call))
}

// appendSides flattens a chain of one operator.
func (b *builder) appendSides(sides []*search.Query, op ast.Op, e ast.Expr) []*search.Query {
	if x, ok := e.(*ast.Binary); ok && x.Op == op {
		return b.appendSides(b.appendSides(sides, op, x.L), op, x.R)
	}
	return append(sides, b.condition(e))
}

// Scorer returns the scorer of a call of BM25 or TFIDF. The arguments are those after the document.
func Scorer(name string, args []value.Value) (search.Scorer, error) {
	const maxK = 1000
	if name == "TFIDF" {
		return search.Scorer{TFIDF: true, Normalize: len(args) > 0 && fn.ToBool(args[0])}, nil
	}
	params, limits := [2]float64{search.DefaultK, search.DefaultB}, [2]float64{maxK, 1}
	for i, arg := range args {
		if params[i] = arg.Float64(); arg.Kind() != value.KindNumber || params[i] < 0 || params[i] > limits[i] {
			return search.Scorer{}, &fn.Error{Number: fn.ErrorSearch, Text: fmt.Sprintf("BM25() takes a k from 0 to %d, and a b from 0 to 1", maxK)}
		}
	}
	return search.Scorer{K: params[0], B: params[1]}, nil
}

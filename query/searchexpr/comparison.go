package searchexpr

import (
	"math"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/value"
)

// field is a field of the condition in the index of the current link.
type field struct {
	search.Target
	expr     ast.Expr
	analyzer string
}

func (b *builder) field(e ast.Expr, analyzer string) field {
	target, indexed := b.link.Index.Inverted.Target(b.steps(e), analyzer)
	f := field{Target: target, expr: e, analyzer: analyzer}
	if !indexed {
		b.miss(f)
	}
	if b.negated {
		b.checkNegation(f)
	}
	return f
}

// negate returns the opposite of a condition on a field.
func (b *builder) negate(f field, q *search.Query) *search.Query {
	b.checkNegation(f)
	return not(q)
}

// checkNegation refuses a field that no link indexes, because d.n != 0 would then find the documents in which n is 0.
func (b *builder) checkNegation(f field) {
	if b.link != b.links[0] { // once is enough
		return
	}
	steps := b.steps(f.expr)
	for _, link := range b.links {
		if _, indexed := link.Index.Inverted.Target(steps, ""); indexed {
			return
		}
	}
	b.refuse("the field '%s' is not indexed, so a negated condition on it would match every document; index it, or move the condition to a FILTER", b.path(f))
}

func (b *builder) path(f field) string {
	var names []string
	for _, step := range b.steps(f.expr) {
		names = append(names, fn.ToString(step))
	}
	return strings.Join(names, ".")
}

func (b *builder) steps(e ast.Expr) []value.Value {
	switch e := e.(type) {
	case *ast.Attribute:
		return append(b.steps(e.Of), value.String(e.Name))
	case *ast.Index:
		step := b.value(e.Index)
		if step.Kind() != value.KindString {
			step = value.Int(int64(b.integer(step, 0, math.MaxInt32, "a position in a field")))
		}
		return append(b.steps(e.Of), step)
	}
	return nil
}

// hasText reports whether the strings of a field are indexed with its analyzer, and notes a miss if they are not.
func (b *builder) hasText(f field) bool {
	if f.Analyzer == nil {
		b.miss(f)
	}
	return f.Analyzer != nil
}

// findsText is hasText for a text to search for, which it refuses if the analyzer would drop some of its letters.
func (b *builder) findsText(f field, text string) bool {
	if err := f.Analyzer.CheckSearchable(text); err != nil {
		b.refuse("%v", err)
	}
	return b.hasText(f)
}

// miss notes that the link lacks a field, and warns if all links do.
func (b *builder) miss(f field) {
	if b.missed == f.expr {
		return
	}
	if b.missed = f.expr; b.misses == nil {
		b.misses = map[ast.Expr]int{}
	}
	if b.misses[f.expr]++; b.misses[f.expr] < len(b.links) || b.context.Warn == nil {
		return
	}
	analyzer := "its default analyzer"
	if f.analyzer != "" {
		analyzer = "the analyzer '" + f.analyzer + "'"
	}
	b.context.Warn(fn.ErrorSearch, "SEARCH: the field '"+b.path(f)+"' is not indexed with "+analyzer+
		", so a condition on it matches nothing, and its negation every document; move it to a FILTER, index the field, or name its analyzer with ANALYZER()")
}

func (b *builder) comparison(e *ast.Binary) *search.Query {
	if _, reversed := e.L.(*ast.Operand); reversed {
		return b.compare(b.field(e.R, b.analyzer), turned(e.Op), b.value(e.L))
	}
	f := b.field(e.L, b.analyzer)
	switch e.Op {
	case ast.OpIn:
		return b.in(f, e.R)
	case ast.OpNotIn:
		return b.negate(f, b.in(f, e.R))
	case ast.OpLike:
		return b.expansion(f, search.Like, b.value(e.R))
	case ast.OpNotLike:
		return b.negate(f, b.expansion(f, search.Like, b.value(e.R)))
	}
	return b.compare(f, e.Op, b.value(e.R))
}

// turned returns the operator for the field on the left. A field equals each of its elements, so IN is an equality.
func turned(op ast.Op) ast.Op {
	switch op {
	case ast.OpIn, ast.OpEqual:
		return ast.OpEqual
	case ast.OpNotIn, ast.OpNotEqual:
		return ast.OpNotEqual
	}
	return op.Turned()
}

func (b *builder) compare(f field, op ast.Op, v value.Value) *search.Query {
	switch op {
	case ast.OpEqual:
		return b.equal(f, v)
	case ast.OpNotEqual:
		return b.negate(f, b.equal(f, v))
	case ast.OpLess, ast.OpLessEqual:
		return b.between(f, nil, &search.Bound{Value: v, Inclusive: op == ast.OpLessEqual})
	}
	return b.between(f, &search.Bound{Value: v, Inclusive: op == ast.OpGreaterEqual}, nil)
}

func (b *builder) equal(f field, v value.Value) *search.Query {
	if v.Kind() == value.KindString {
		b.findsText(f, v.Str())
	}
	return b.clause(f.Equal(v))
}

func (b *builder) between(f field, low, high *search.Bound) *search.Query {
	for _, bound := range []*search.Bound{low, high} {
		if bound != nil && bound.Value.Kind() == value.KindString {
			b.hasText(f)
		}
	}
	return b.clause(f.Range(low, high))
}

func (b *builder) in(f field, list ast.Expr) *search.Query {
	span, ok := list.(*ast.Range)
	if !ok {
		return atLeast(1, b.compareEach(f, ast.OpEqual, b.value(list)))
	}
	bound := func(e ast.Expr) *search.Bound {
		return &search.Bound{Value: b.typed(b.value(e), value.KindNumber, "the end of a range"), Inclusive: true}
	}
	low, high := bound(span.From), bound(span.To)
	if value.Compare(low.Value, high.Value) > 0 {
		low, high = high, low
	}
	return b.between(f, low, high)
}

func (b *builder) compareEach(f field, op ast.Op, list value.Value) []*search.Query {
	return b.each(b.typed(list, value.KindArray, "the list of a comparison").Items(), func(v value.Value) *search.Query { return b.compare(f, op, v) })
}

// each builds a query of each value, up to the first error.
func (b *builder) each(values []value.Value, build func(value.Value) *search.Query) (queries []*search.Query) {
	for i := 0; i < len(values) && b.err == nil; i++ {
		queries = append(queries, build(values[i]))
	}
	return queries
}

func (b *builder) quantified(e *ast.Quantified) *search.Query {
	f := b.field(e.R, b.analyzer)
	children := b.compareEach(f, turned(e.Op), b.value(e.L))
	switch e.Quant {
	case ast.QuantAll:
		return atLeast(len(children), children)
	case ast.QuantAny:
		return atLeast(1, children)
	case ast.QuantNone:
		return b.negate(f, atLeast(1, children))
	}
	return atLeast(b.matchCount(b.value(e.Least)), children)
}

func (b *builder) matchCount(v value.Value) int {
	return b.integer(v, 0, math.MaxInt32, "the number of matches")
}

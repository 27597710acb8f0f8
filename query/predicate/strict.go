package predicate

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// In the query language a missing field is null, null equals null, and null sorts before all other values. An access rule such as "d.level
// < 3" would thus admit a document without a level. This file rewrites it to "d.level != null AND d.level < 3".

// strictRewriter rewrites conditions so that a missing value never matches. It expands SQL's
// three-valued logic: each subexpression is tested either for being true or for being false,
// and both tests require all its operands to be present.
type strictRewriter struct {
	document   *ast.Variable // the variable for the tested document: d in the example
	checkTypes bool          // a comparison between different types is unknown too
}

// truthTest returns an expression that is true exactly if e is known and has the truth value want.
func (s strictRewriter) truthTest(e ast.Expr, want bool) ast.Expr {
	switch e := e.(type) {
	case *ast.Unary:
		if e.Op == ast.OpNot {
			return s.truthTest(e.X, !want)
		}
	case *ast.Binary:
		if e.Op == ast.OpAnd || e.Op == ast.OpOr {
			op := e.Op
			if !want {
				op = ast.OpAnd + ast.OpOr - op // De Morgan: swaps AND and OR
			}
			return &ast.Binary{Pos: e.Pos, Op: op, L: s.truthTest(e.L, want), R: s.truthTest(e.R, want)}
		}
		if each := expandInList(e); each != nil {
			return s.truthTest(each, want == (e.Op == ast.OpIn))
		}
		if e.Op == ast.OpNotIn && !want { // NOT IN is also false when the right side is not an array
			return s.truthTest(&ast.Binary{Pos: e.Pos, Op: ast.OpIn, L: e.L, R: e.R}, true)
		}
	}
	out := s.strictFilters(e)
	var needs []ast.Expr
	if !want {
		out = &ast.Unary{Pos: e.At(), Op: ast.OpNot, X: out}
		needs = appendNullable(nil, e)
	}
	if list := nullSensitiveArray(e, want); list != nil {
		noNulls := &ast.Quantified{Pos: e.At(), Quant: ast.QuantNone, Op: ast.OpEqual, L: s.strictFilters(list), R: &ast.Literal{Pos: e.At(), Value: value.Null()}}
		out = &ast.Binary{Pos: e.At(), Op: ast.OpAnd, L: noNulls, R: out}
	}
	if s.checkTypes {
		out = and(out, s.strictFilters(typeGuard(e, want))) // the guard tests the operands' types
	}
	for _, x := range slices.Backward(s.appendRequired(e, needs)) {
		notNull := &ast.Binary{Pos: e.At(), Op: ast.OpNotEqual, L: s.strictFilters(x), R: &ast.Literal{Pos: e.At(), Value: value.Null()}}
		out = &ast.Binary{Pos: e.At(), Op: ast.OpAnd, L: notNull, R: out}
	}
	return out
}

// nullSensitiveArray returns the array whose null elements could give e the truth value want. It returns
// nil if null elements cannot match.
func nullSensitiveArray(e ast.Expr, want bool) ast.Expr {
	switch e := e.(type) {
	case *ast.Binary:
		if _, listed := e.R.(*ast.Array); !listed && (e.Op == ast.OpNotIn && want || e.Op == ast.OpIn && !want) {
			return e.R
		}
	case *ast.Quantified:
		nullMatches := e.Op == ast.OpNotEqual || e.Op == ast.OpLess || e.Op == ast.OpLessEqual || e.Op == ast.OpNotIn // a null element satisfies these operators
		if wanted := (e.Quant != ast.QuantNone) == want; nullMatches == wanted {
			return e.L
		}
	}
	return nil
}

// appendNullable appends the expressions that can be null although their operands are present.
func appendNullable(list []ast.Expr, exprs ...ast.Expr) []ast.Expr {
	for _, x := range exprs {
		switch x.(type) {
		case *ast.Call, *ast.Ternary:
			list = append(list, x)
		}
	}
	return list
}

// expandInList expands "x IN [a, b]" to comparisons, so that a may be missing if b matches. It
// returns nil for other expressions and for a list of literals.
func expandInList(e *ast.Binary) (out ast.Expr) {
	list, ok := e.R.(*ast.Array)
	if !ok || e.Op != ast.OpIn && e.Op != ast.OpNotIn || !slices.ContainsFunc(list.Items, func(x ast.Expr) bool { _, fixed := x.(*ast.Literal); return !fixed }) {
		return nil
	}
	for _, item := range list.Items {
		same := &ast.Binary{Pos: e.Pos, Op: ast.OpEqual, L: item, R: e.L}
		if out == nil {
			out = same
		} else {
			out = &ast.Binary{Pos: e.Pos, Op: ast.OpOr, L: out, R: same}
		}
	}
	return out
}

// strictFilters applies truthTest to the filters of array expansions, such as list[* FILTER ...].
func (s strictRewriter) strictFilters(e ast.Expr) ast.Expr {
	s.checkTypes = false // the guard of the whole expansion covers its filter
	return ast.Rewrite(e, func(x ast.Expr) ast.Expr {
		expansion, ok := x.(*ast.Expansion)
		if !ok || expansion.Filter == nil {
			return x
		}
		to := *expansion
		to.Filter = s.truthTest(expansion.Filter, true)
		return &to
	})
}

// appendRequired appends the operands that must be present for an expression to be known.
func (s strictRewriter) appendRequired(e ast.Expr, list []ast.Expr) []ast.Expr {
	add := func(x ast.Expr) {
		text := ast.String(x)
		if !slices.ContainsFunc(list, func(known ast.Expr) bool { return ast.String(known) == text }) {
			list = append(list, x)
		}
	}
	switch e := e.(type) {
	case *ast.Ref:
		if e.Var != s.document {
			add(e)
		}
		return list
	case *ast.Attribute:
		add(e)
		return s.appendRequiredOfBase(e.Of, list)
	case *ast.Index:
		add(e)
		return s.appendRequired(e.Index, s.appendRequiredOfBase(e.Of, list))
	case *ast.Expansion:
		return s.appendRequired(e.Of, list) // its other parts refer to elements
	case *ast.Binary:
		list = s.appendRequired(e.R, s.appendRequired(e.L, list))
		if e.Op != ast.OpAnd && e.Op != ast.OpOr {
			for _, side := range appendNullable(nil, e.L, e.R) {
				add(side)
			}
		}
		return list
	case *ast.Unary:
		return appendNullable(s.appendRequired(e.X, list), e.X)
	}
	ast.Children(e, func(child ast.Expr) { list = s.appendRequired(child, list) })
	return list
}

// appendRequiredOfBase is appendRequired for the base of a member access. It skips the path itself, because a present member implies its parents.
func (s strictRewriter) appendRequiredOfBase(base ast.Expr, list []ast.Expr) []ast.Expr {
	switch base := base.(type) {
	case *ast.Ref, *ast.Param:
		return list
	case *ast.Attribute:
		return s.appendRequiredOfBase(base.Of, list)
	case *ast.Index:
		return s.appendRequired(base.Index, s.appendRequiredOfBase(base.Of, list))
	}
	return s.appendRequired(base, list)
}

// paths lists the fields of the document that an expression names.
func (s strictRewriter) paths(e ast.Expr) []value.Path {
	p := fieldVariables{document: s.document}
	p.rewrite(e)
	return p.paths
}

// hasFilter reports whether an expression has an expansion with a filter.
func hasFilter(e ast.Expr) (found bool) {
	ast.Walk(e, func(x ast.Expr) bool {
		expansion, ok := x.(*ast.Expansion)
		found = found || ok && expansion.Filter != nil
		return !found
	})
	return found
}

// fieldVariables replaces each field of a document with a variable.
type fieldVariables struct {
	document *ast.Variable
	vars     []*ast.Variable
	paths    []value.Path
}

func (p *fieldVariables) rewrite(e ast.Expr) ast.Expr {
	p.vars, p.paths = []*ast.Variable{p.document}, []value.Path{{}}
	e = ast.Rewrite(e, func(x ast.Expr) ast.Expr {
		switch x := x.(type) {
		case *ast.Attribute:
			return p.member(x, x.Of, x.Name)
		case *ast.Index:
			// A numeric string can also index an array.
			if name, ok := x.Index.(*ast.Literal); ok && name.Value.Kind() == value.KindString {
				if _, err := strconv.Atoi(name.Value.Str()); err != nil {
					return p.member(x, x.Of, name.Value.Str())
				}
			}
		}
		return x
	})
	used := ast.Set{}
	ast.Walk(e, func(x ast.Expr) bool {
		if r, ok := x.(*ast.Ref); ok {
			used[r.Var] = struct{}{}
		}
		return true
	})
	vars, paths := p.vars, p.paths
	p.vars, p.paths = nil, nil
	for i, v := range vars {
		if used.Has(v) {
			p.vars, p.paths = append(p.vars, v), append(p.paths, paths[i])
		}
	}
	return e
}

// member returns the variable for the member name of the expression base, if that is a field variable. Otherwise it returns x.
func (p *fieldVariables) member(x, base ast.Expr, name string) ast.Expr {
	r, ok := base.(*ast.Ref)
	if !ok {
		return x
	}
	at := slices.Index(p.vars, r.Var)
	if at < 0 {
		return x
	}
	path := p.paths[at].With(name)
	to := slices.IndexFunc(p.paths, path.Equal)
	if to < 0 {
		to = len(p.paths)
		p.paths, p.vars = append(p.paths, path), append(p.vars, &ast.Variable{Name: path.String(), Internal: true})
	}
	return &ast.Ref{Pos: x.At(), Name: p.vars[to].Name, Var: p.vars[to]}
}

package predicate

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// strict writes conditions so that what is missing never matches. A comparison with something missing is neither true nor
// false, as in SQL, and the logic of three values is written out: a part is asked either whether it is true or whether
// it is false, and both need all that it names.
type strict struct {
	document *ast.Variable
	typed    bool // a comparison between different types is neither true nor false, too
}

// when gives an expression that is true when e is true, or with false when e is false, and else false.
func (s strict) when(e ast.Expr, is bool) ast.Expr {
	switch e := e.(type) {
	case *ast.Unary:
		if e.Op == ast.OpNot {
			return s.when(e.X, !is)
		}
	case *ast.Binary:
		if e.Op == ast.OpAnd || e.Op == ast.OpOr {
			op := e.Op
			if !is {
				op = ast.OpAnd + ast.OpOr - op
			}
			return &ast.Binary{Pos: e.Pos, Op: op, L: s.when(e.L, is), R: s.when(e.R, is)}
		}
		if each := oneOf(e); each != nil {
			return s.when(each, is == (e.Op == ast.OpIn))
		}
		if e.Op == ast.OpNotIn && !is { // NOT IN is also false when the right side is no array
			return s.when(&ast.Binary{Pos: e.Pos, Op: ast.OpIn, L: e.L, R: e.R}, true)
		}
	}
	out := s.within(e)
	var needs []ast.Expr
	if !is {
		out = &ast.Unary{Pos: e.At(), Op: ast.OpNot, X: out}
		needs = computed(nil, e)
	}
	if list := counted(e, is); list != nil {
		whole := &ast.Quantified{Pos: e.At(), Quant: ast.QuantNone, Op: ast.OpEqual, L: s.within(list), R: &ast.Literal{Pos: e.At(), Value: value.Null()}}
		out = &ast.Binary{Pos: e.At(), Op: ast.OpAnd, L: whole, R: out}
	}
	if s.typed {
		out = and(out, s.within(typeGuard(e, is)))
	}
	for _, x := range slices.Backward(s.needs(e, needs)) {
		there := &ast.Binary{Pos: e.At(), Op: ast.OpNotEqual, L: s.within(x), R: &ast.Literal{Pos: e.At(), Value: value.Null()}}
		out = &ast.Binary{Pos: e.At(), Op: ast.OpAnd, L: there, R: out}
	}
	return out
}

// counted gives the array whose missing elements would make a comparison with its elements true, or with is false, false. Nil
// is none: elements that are missing match nothing then.
func counted(e ast.Expr, is bool) ast.Expr {
	switch e := e.(type) {
	case *ast.Binary:
		if _, listed := e.R.(*ast.Array); !listed && (e.Op == ast.OpNotIn && is || e.Op == ast.OpIn && !is) {
			return e.R
		}
	case *ast.Quantified:
		fits := e.Op == ast.OpNotEqual || e.Op == ast.OpLess || e.Op == ast.OpLessEqual || e.Op == ast.OpNotIn // null does
		if wanted := (e.Quant != ast.QuantNone) == is; fits == wanted {
			return e.L
		}
	}
	return nil
}

// computed adds what may give null though all that it is computed from is there.
func computed(list []ast.Expr, of ...ast.Expr) []ast.Expr {
	for _, x := range of {
		switch x.(type) {
		case *ast.Call, *ast.Ternary:
			list = append(list, x)
		}
	}
	return list
}

// oneOf writes "x IN [a, b]" as comparisons, so that one of a and b may be missing when the other one matches. It gives nil
// for other expressions, and when all of the list is written out.
func oneOf(e *ast.Binary) (out ast.Expr) {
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

// within makes the filters of expansions strict.
func (s strict) within(e ast.Expr) ast.Expr {
	s.typed = false // the guard of the whole expansion covers its filter
	return ast.Rewrite(e, func(x ast.Expr) ast.Expr {
		of, ok := x.(*ast.Expansion)
		if !ok || of.Filter == nil {
			return x
		}
		to := *of
		to.Filter = s.when(of.Filter, true)
		return &to
	})
}

// needs lists what must be there for an expression to be true or false.
func (s strict) needs(e ast.Expr, list []ast.Expr) []ast.Expr {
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
		return s.behind(e.Of, list)
	case *ast.Index:
		add(e)
		return s.needs(e.Index, s.behind(e.Of, list))
	case *ast.Expansion:
		return s.needs(e.Of, list) // its parts are about elements
	case *ast.Binary:
		list = s.needs(e.R, s.needs(e.L, list))
		if e.Op != ast.OpAnd && e.Op != ast.OpOr {
			for _, side := range computed(nil, e.L, e.R) {
				add(side)
			}
		}
		return list
	case *ast.Unary:
		return computed(s.needs(e.X, list), e.X)
	}
	ast.Children(e, func(below ast.Expr) { list = s.needs(below, list) })
	return list
}

// behind lists what an access to a member needs besides itself: with the member there, the way to it is.
func (s strict) behind(of ast.Expr, list []ast.Expr) []ast.Expr {
	switch of := of.(type) {
	case *ast.Ref, *ast.Param:
		return list
	case *ast.Attribute:
		return s.behind(of.Of, list)
	case *ast.Index:
		return s.needs(of.Index, s.behind(of.Of, list))
	}
	return s.needs(of, list)
}

// paths lists the fields of the document that an expression names.
func (s strict) paths(e ast.Expr) []value.Path {
	p := places{document: s.document}
	p.rewrite(e)
	return p.paths
}

// filters tells whether an expression has an expansion with a filter.
func filters(e ast.Expr) (found bool) {
	ast.Walk(e, func(x ast.Expr) bool {
		of, ok := x.(*ast.Expansion)
		found = found || ok && of.Filter != nil
		return !found
	})
	return found
}

// places puts a variable in the place of each field of a document.
type places struct {
	document *ast.Variable
	vars     []*ast.Variable
	paths    []value.Path
}

func (p *places) rewrite(e ast.Expr) ast.Expr {
	p.vars, p.paths = []*ast.Variable{p.document}, []value.Path{{}}
	e = ast.Rewrite(e, func(x ast.Expr) ast.Expr {
		switch x := x.(type) {
		case *ast.Attribute:
			return p.member(x, x.Of, x.Name)
		case *ast.Index:
			// A text that spells a number is an index of an array as well.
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

// member gives the variable of a member of what has one itself, and x when that has none.
func (p *places) member(x, of ast.Expr, name string) ast.Expr {
	r, ok := of.(*ast.Ref)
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

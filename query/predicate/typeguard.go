package predicate

import (
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// Queries order all values, numbers before strings, so 9 <= "1" is true there. In a row-level security predicate (Condition) such a
// comparison is unknown, as one with NULL is in SQL. This file builds type guards: expressions that are false if another expression would
// compare different types. A nil guard always holds.
// Guards accept null, because the rewrite in strict.go handles missing values.

// typeGuard returns the guard for the test e == want, where e is an operand of AND, OR or NOT.
func typeGuard(e ast.Expr, want bool) ast.Expr {
	if provesMatch(e, want) {
		return childGuards(e)
	}
	return truthGuard(e)
}

// provesMatch reports whether e == want implies that two equal values were found. Equal
// values have one type, so the other elements of an array do not matter.
func provesMatch(e ast.Expr, want bool) bool {
	switch e := e.(type) {
	case *ast.Binary:
		return want && (e.Op == ast.OpEqual || e.Op == ast.OpIn) || !want && e.Op == ast.OpNotEqual
	case *ast.Quantified:
		return want && e.Quant != ast.QuantNone && (e.Op == ast.OpEqual || e.Op == ast.OpIn)
	case *ast.Call:
		return want && len(e.Args) == 2 && functionName(e) == "POSITION"
	}
	return false
}

// truthGuard is the guard of an expression that is used as a truth value. A caller's attribute (@name) must be a boolean there,
// because the text "false" would count as true.
func truthGuard(e ast.Expr) ast.Expr {
	if _, ok := e.(*ast.Param); ok {
		return call(fn.Comparable, e, literal(e, value.Bool(true)))
	}
	return guard(e)
}

// guard covers all comparisons that the evaluation of an expression reaches.
func guard(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case nil:
		return nil
	case *ast.Unary:
		if e.Op == ast.OpNot {
			return truthGuard(e.X)
		}
	case *ast.Binary:
		switch e.Op {
		case ast.OpAnd:
			return and(truthGuard(e.L), branch(e.L, guard(e.R), nil))
		case ast.OpOr:
			return and(guard(e.L), branch(e.L, nil, guard(e.R)))
		}
		return and(childGuards(e), operatorGuard(e))
	case *ast.Ternary:
		if e.Then == nil { // "a ?: b" picks a value, so a need not be a boolean
			return and(guard(e.Cond), branch(e.Cond, nil, guard(e.Else)))
		}
		return and(truthGuard(e.Cond), branch(e.Cond, guard(e.Then), guard(e.Else)))
	case *ast.Quantified:
		right := e.R
		if e.Op != ast.OpIn && e.Op != ast.OpNotIn {
			right = array(right)
		}
		return and(childGuards(e), call(fn.ComparableItems, right, e.L))
	case *ast.Expansion:
		return expansionGuard(e)
	case *ast.Call:
		return and(childGuards(e), functionGuard(e))
	}
	return childGuards(e)
}

func childGuards(e ast.Expr) (out ast.Expr) {
	ast.Children(e, func(child ast.Expr) { out = and(out, guard(child)) })
	return out
}

func operatorGuard(e *ast.Binary) ast.Expr {
	switch e.Op {
	case ast.OpEqual, ast.OpNotEqual, ast.OpLess, ast.OpLessEqual, ast.OpGreater, ast.OpGreaterEqual:
		return call(fn.Comparable, e.L, e.R)
	case ast.OpIn, ast.OpNotIn:
		return call(fn.ComparableItems, array(e.L), e.R)
	case ast.OpLike, ast.OpNotLike, ast.OpMatch, ast.OpNotMatch:
		return textGuard(e.L, e.R)
	}
	return nil
}

// functionGuard covers the functions that compare their arguments.
func functionGuard(e *ast.Call) ast.Expr {
	switch functionName(e) {
	case "IN_RANGE":
		return and(call(fn.Comparable, e.Args[0], e.Args[1]), call(fn.Comparable, e.Args[0], e.Args[2]))
	case "POSITION":
		return call(fn.ComparableItems, array(e.Args[1]), e.Args[0])
	case "MIN", "MAX", "INTERSECTION", "MINUS", "OUTERSECTION":
		return call(fn.ComparableItems, e.Args...)
	case "MATCHES":
		return branch(call("IS_ARRAY", e.Args[1]), call(fn.ComparableItems, array(e.Args[0]), e.Args[1]), call(fn.Comparable, e.Args[0], e.Args[1]))
	case "LIKE", "REGEX_TEST":
		return textGuard(e.Args[0], e.Args[1])
	}
	return nil
}

// textGuard covers a match of a text against a pattern.
func textGuard(text, pattern ast.Expr) ast.Expr {
	sample := literal(text, value.String(""))
	return and(call(fn.Comparable, text, sample), call(fn.Comparable, pattern, sample))
}

// expansionGuard covers an array expansion, Of[* FILTER Filter RETURN Return].Then. It requires the guard of each clause for
// every element that reaches that clause.
func expansionGuard(e *ast.Expansion) ast.Expr {
	out := and(guard(e.Of), and(guard(e.Offset), guard(e.Count)))
	every := func(each ast.Expansion) {
		out = and(out, &ast.Quantified{Pos: e.Pos, Quant: ast.QuantAll, Op: ast.OpEqual, L: &each, R: literal(e, value.Bool(true))})
	}
	if g := truthGuard(e.Filter); g != nil {
		every(ast.Expansion{Pos: e.Pos, Of: e.Of, Levels: e.Levels, Current: e.Current, Return: g})
	}
	if g := guard(e.Return); g != nil {
		each := *e
		each.Return, each.Element, each.Then = g, nil, nil
		every(each)
	}
	if g := guard(e.Then); g != nil {
		each := *e
		each.Then = g
		every(each)
	}
	return out
}

// functionName resolves aliases.
func functionName(e *ast.Call) string {
	if f, ok := fn.Lookup(e.Name); ok {
		return f.Name
	}
	return e.Name
}

// branch picks one of two guards by a condition.
func branch(cond, then, otherwise ast.Expr) ast.Expr {
	if then == nil && otherwise == nil {
		return nil
	}
	if then == nil {
		then = literal(cond, value.Bool(true))
	}
	if otherwise == nil {
		otherwise = literal(cond, value.Bool(true))
	}
	return &ast.Ternary{Pos: cond.At(), Cond: cond, Then: then, Else: otherwise}
}

func and(l, r ast.Expr) ast.Expr {
	switch {
	case l == nil:
		return r
	case r == nil:
		return l
	}
	return &ast.Binary{Pos: l.At(), Op: ast.OpAnd, L: l, R: r}
}

func call(name string, args ...ast.Expr) ast.Expr {
	return &ast.Call{Pos: args[0].At(), Name: name, Args: args}
}

func array(item ast.Expr) ast.Expr { return &ast.Array{Pos: item.At(), Items: []ast.Expr{item}} }

func literal(at ast.Expr, v value.Value) ast.Expr { return &ast.Literal{Pos: at.At(), Value: v} }

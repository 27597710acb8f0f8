package plan

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/value"
)

// A query with an optional filter, such as FILTER @city == null OR d.city == @city, can use an index on city only once the planner knows that
// @city is not null. So the planner evaluates such conditions with the bound values and records the outcomes. A cached plan is reused only for
// values with the same outcomes. An operation on unsuitable values can add a warning to the result, which simplification must preserve.

// Assumption is a condition that depends only on bind parameters, together with the outcome for which a plan was specialized.
// It holds no bound value, so callers can share the plan.
type Assumption struct {
	Cond  ast.Expr
	Holds bool
}

// Suits reports whether the bind parameters satisfy all assumptions of the plan.
func (p *Plan) Suits(bind value.Value) bool {
	for _, a := range p.Assumptions {
		if v, ok := evaluate(a.Cond, bind.Get); !ok || truth(v) != a.Holds {
			return false
		}
	}
	return true
}

// SameOutcomes reports whether two plans of one query are for the same outcomes of their assumptions.
func (p *Plan) SameOutcomes(other *Plan) bool {
	return slices.EqualFunc(p.Assumptions, other.Assumptions, func(a, b Assumption) bool { return a.Holds == b.Holds })
}

// evaluate computes an expression of parameters and constants. It knows only operations that are cheap and never warn,
// because it runs for each use of a cached plan. Whether it succeeds does not depend on the values.
func evaluate(e ast.Expr, parameter func(name string) (value.Value, bool)) (value.Value, bool) {
	switch e := e.(type) {
	case *ast.Literal:
		return e.Value, true
	case *ast.Array:
		return value.Array(), len(e.Items) == 0
	case *ast.Param:
		return parameter(e.Name)
	case *ast.Attribute:
		of, ok := evaluate(e.Of, parameter)
		return operator.Attribute(of, e.Name), ok
	case *ast.Unary:
		x, ok := evaluate(e.X, parameter)
		return value.Bool(!truth(x)), ok && e.Op == ast.OpNot
	case *ast.Binary:
		if e.Op.Turned() != 0 { // a comparison
			l, left := evaluate(e.L, parameter)
			r, right := evaluate(e.R, parameter)
			return value.Bool(compares(l, e.Op, r)), left && right
		}
	case *ast.Call:
		if callNeverWarns(e) {
			if x, ok := evaluate(e.Args[0], parameter); ok {
				return literalOf(fold(&ast.Call{Name: e.Name, Args: []ast.Expr{literal(x)}}))
			}
		}
	}
	return value.Null(), false
}

// callNeverWarns reports whether a call takes any value without a warning.
func callNeverWarns(e *ast.Call) bool {
	switch e.Name {
	case "IS_NULL", "IS_BOOL", "IS_NUMBER", "IS_STRING", "IS_ARRAY", "IS_OBJECT", "LENGTH", "COUNT":
		return len(e.Args) == 1
	}
	return false
}

// neverWarnsOrFails reports whether an expression can neither warn nor fail, so that it may be computed for more or fewer rows.
func neverWarnsOrFails(e ast.Expr) bool {
	ok := true
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Literal, *ast.Param, *ast.Ref, *ast.Attribute, *ast.Index, *ast.Array, *ast.Ternary:
		case *ast.Object:
			ok = ok && !slices.ContainsFunc(x.Members, func(m ast.ObjectMember) bool { return m.Computed != nil })
		case *ast.Unary:
			ok = ok && x.Op == ast.OpNot
		case *ast.Binary:
			ok = ok && (x.Op.Turned() != 0 || x.Op == ast.OpAnd || x.Op == ast.OpOr || x.Op == ast.OpIn)
		case *ast.Call:
			ok = ok && callNeverWarns(x)
		default:
			ok = false
		}
		return ok
	})
	return ok
}

// foldParameters evaluates the parts of filter conditions that depend on parameters alone.
func (s specializer) foldParameters(p *Plan) bool {
	changed := false
	for _, n := range p.nodes {
		f, ok := n.(*Filter)
		if !ok {
			continue
		}
		before, parts := len(s.whole.Assumptions), conjuncts(f.Cond)
		for i, part := range parts {
			if len(uses(part)) > 0 { // conjuncts without variables run once, before the loop, and need no plan of their own
				parts[i] = s.simplifyCondition(part)
			}
		}
		if len(s.whole.Assumptions) > before {
			f.Cond, changed = join(ast.OpAnd, parts), true
		}
	}
	return changed
}

// specializer simplifies conditions for the bound parameters, and records what it assumes of them.
type specializer struct {
	bind   map[string]value.Value
	whole  *Plan                      // the outermost plan, which collects the assumptions
	mutant string                     // a bug that a test injects on purpose; empty otherwise
	known  map[*ast.Variable]ast.Expr // the expressions that define variables
}

func (s specializer) parameter(name string) (value.Value, bool) {
	v, ok := s.bind[name]
	return v, ok
}

// simplifyCondition returns an expression with the same truth as e. Its value may differ.
func (s specializer) simplifyCondition(e ast.Expr) ast.Expr {
	switch e := e.(type) {
	case *ast.Literal:
		return e
	case *ast.Binary:
		if e.Op == ast.OpAnd || e.Op == ast.OpOr {
			return s.simplifyLogical(e)
		}
	case *ast.Ternary:
		if v, ok := literalOf(s.simplifyCondition(e.Cond)); ok {
			return s.simplifyCondition(fold(&ast.Ternary{Pos: e.Pos, Cond: literal(v), Then: e.Then, Else: e.Else}))
		}
		return e
	}
	cond := substitute(e, s.known)
	v, ok := evaluate(cond, s.parameter)
	if !ok {
		return e
	}
	s.whole.Assumptions = append(s.whole.Assumptions, Assumption{Cond: cond, Holds: truth(v)})
	return &ast.Literal{Pos: e.At(), Value: value.Bool(truth(v))}
}

func (s specializer) simplifyLogical(e *ast.Binary) ast.Expr {
	decisive := e.Op == ast.OpOr // the truth value that short-circuits the operator
	left := s.simplifyCondition(e.L)
	if v, ok := literalOf(left); ok {
		if truth(v) == decisive {
			return left
		}
		return s.simplifyCondition(e.R)
	}
	right := s.simplifyCondition(e.R)
	switch v, ok := literalOf(right); {
	case ok && (truth(v) != decisive || s.mutant == "parameter-never-decides"):
		return left
	case ok && neverWarnsOrFails(left):
		return right
	}
	return &ast.Binary{Pos: e.Pos, Op: e.Op, L: left, R: right}
}

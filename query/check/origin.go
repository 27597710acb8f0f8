package check

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
)

// origin says which hit of a text search a value comes from. The zero value is for one that is unrelated to any search.
type origin struct {
	kind   originKind
	hit    *ast.Variable // holds the whole hit, and may be out of scope; nil if the value can come from several
	search *ast.Search   // that has found the hit
}

type originKind uint8

const (
	unrelated originKind = iota
	computedFromHit
	wholeHit
	arrayOfHits
)

// combine returns the origin of a value that is computed from two others.
func (o origin) combine(other origin) origin {
	switch {
	case o.kind == unrelated && other.kind == unrelated:
		return o
	case o.kind == unrelated:
		o = other
	case other.kind != unrelated && other.hit != o.hit:
		o = origin{}
	}
	o.kind = computedFromHit
	return o
}

// element returns the origin of a variable that goes over the items of a value.
func (o origin) element(v *ast.Variable) origin {
	if o.kind == arrayOfHits {
		return origin{wholeHit, v, o.search}
	}
	return o.combine(origin{})
}

func (c *checker) setOrigin(v *ast.Variable, o origin) {
	if v == nil || o.kind == unrelated {
		return
	}
	if c.origins == nil {
		c.origins = map[*ast.Variable]origin{}
	}
	c.origins[v] = o
}

// originOf follows the variables of a checked expression.
func (c *checker) originOf(e ast.Expr) (o origin) {
	if len(c.origins) == 0 || c.err != nil {
		return o
	}
	switch e := e.(type) {
	case nil:
	case *ast.Ref:
		return c.origins[e.Var]
	case *ast.Subquery:
		if n := len(e.Body.Ops); n > 0 {
			if last, returns := e.Body.Ops[n-1].(*ast.Return); returns {
				o = c.originOf(last.Expr)
			}
		}
		if o.kind == wholeHit {
			return origin{kind: arrayOfHits, search: o.search}
		}
		return o.combine(origin{})
	default:
		ast.Children(e, func(child ast.Expr) { o = o.combine(c.originOf(child)) })
	}
	return o
}

// noteOrigins records the origins of the variables that the last of a block's operations sets.
func (c *checker) noteOrigins(ops []ast.Operation) {
	if len(c.searches) == 0 || c.err != nil {
		return
	}
	var all origin
	last := ops[len(ops)-1]
	ast.Expressions(last, func(e ast.Expr) { all = all.combine(c.originOf(e)) })
	switch o := last.(type) {
	case *ast.Let:
		c.setOrigin(o.Var, c.originOf(o.Expr))
	case *ast.For:
		if s, ok := o.In.(*ast.Search); ok {
			c.setOrigin(o.Var, origin{wholeHit, o.Var, s})
		} else {
			c.setOrigin(o.Var, c.originOf(o.In).element(o.Var))
		}
	case *ast.Filter: // it joins the documents of other loops with the hit
		for _, earlier := range ops {
			if loop, ok := earlier.(*ast.For); ok && all.kind != unrelated && c.origins[loop.Var].kind == unrelated && ast.CountUses(o.Cond, loop.Var) > 0 {
				c.setOrigin(loop.Var, all)
			}
		}
	case *ast.Collect:
		c.noteGroupOrigins(o)
	case *ast.Window: // its aggregates have the values of other rows
		for _, a := range o.Aggregates {
			c.setOrigin(a.Var, origin{kind: min(c.originOf(a.Arg).kind, computedFromHit)})
		}
	case *ast.Modify, *ast.Upsert:
		c.innermost().modified = all
	case *ast.Traversal, *ast.PathSearch:
		for _, v := range ast.Declares(o) {
			c.setOrigin(v, all)
		}
	}
}

func (c *checker) noteGroupOrigins(o *ast.Collect) {
	for _, g := range o.Groups {
		c.setOrigin(g.Var, c.originOf(g.Expr).combine(origin{}))
	}
	for _, a := range o.Aggregates {
		c.setOrigin(a.Var, c.originOf(a.Arg).combine(origin{}))
	}
	into := c.originOf(o.IntoExpr).combine(origin{})
	for _, kept := range o.Keep {
		into = into.combine(c.origins[kept.Var])
	}
	for _, v := range o.Visible {
		into = into.combine(c.origins[v])
	}
	c.setOrigin(o.Into, into)
}

// inScope reports whether an expression at the current place can name a variable. Of nested expansions only the inner one has a name.
func (c *checker) inScope(v *ast.Variable) bool {
	if n := len(c.current); n > 0 && c.current[n-1] == v {
		return true
	}
	return slices.ContainsFunc(c.blocks, func(b *blockScope) bool { return slices.Contains(b.vars, v) })
}

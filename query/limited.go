package query

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/plan"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// Limited is a snapshot with row-level security: it shows a caller only some documents. Queries add its conditions as filters
// so that they can use indexes, but the snapshot enforces them regardless.
type Limited interface {
	rows.Snapshot
	// SeesAll reports whether a collection is fully visible. Plans over partly visible collections omit
	// estimates, which would reveal hidden documents.
	SeesAll(c *rows.Collection) bool
	// Shape returns a key that is equal for callers that can share plans.
	Shape() string
	// Parameters returns the bind values of the conditions, under names that no query can use.
	Parameters() value.Value
	// Conditions returns a disjunction of conjunctions that every visible document satisfies, or nil.
	Conditions(c *rows.Collection) [][]predicate.Part
}

// parameters adds the bind values of the conditions to those of a query.
func parameters(bind value.Value, snapshot Limited) value.Value {
	extra := snapshot.Parameters()
	if bind.Len() == 0 {
		return extra
	}
	for _, m := range extra.Members() {
		bind = bind.With(m.Name, m.Value)
	}
	return bind
}

// rowFilterInjector inserts the conditions as filters after the loops of a checked query.
type rowFilterInjector struct {
	snapshot       Limited
	nextVariableID int // the ID of the next variable
}

// limit rewrites a checked query for a restricted caller. A profiled query runs on one goroutine, because the degree of
// parallelism would reveal the collection's size.
func limit(q *check.Checked, snapshot Limited, cfg *plan.Config, profile bool) *ast.Query {
	if slices.ContainsFunc(slices.Concat(q.Reads, q.Writes), func(c *rows.Collection) bool { return !snapshot.SeesAll(c) }) {
		cfg.Untold, cfg.ParallelFrom, cfg.Parallel = true, 1, cfg.Parallel && !profile // Untold omits the estimates
	}
	l := &rowFilterInjector{snapshot: snapshot, nextVariableID: q.Variables}
	body := ast.RewriteBlock(q.Query.Body, func(e ast.Expr) ast.Expr {
		s, ok := e.(*ast.Subquery)
		if !ok {
			return e
		}
		if body := l.injectFilters(s.Body); body != s.Body {
			return &ast.Subquery{Pos: s.Pos, Body: body}
		}
		return e
	})
	return &ast.Query{Text: q.Query.Text, With: q.Query.With, Body: l.injectFilters(body)}
}

func (l *rowFilterInjector) injectFilters(b *ast.Block) *ast.Block {
	out := &ast.Block{Pos: b.Pos}
	for _, o := range b.Ops {
		out.Ops = append(out.Ops, o)
		if loop, ok := o.(*ast.For); ok {
			if ref, ok := loop.In.(*ast.CollectionRef); ok {
				if cond := l.condition(loop, ref.Collection.Name); cond != nil {
					out.Ops = append(out.Ops, &ast.Filter{Pos: loop.Pos, Cond: cond})
				}
			}
		}
	}
	if len(out.Ops) == len(b.Ops) {
		return b
	}
	return out
}

// condition returns the filter for the documents of a loop, or nil.
func (l *rowFilterInjector) condition(loop *ast.For, name string) (out ast.Expr) {
	c, ok := l.snapshot.Collection(name)
	if !ok {
		return nil
	}
	for _, list := range l.snapshot.Conditions(c) {
		var conjunction ast.Expr
		for _, part := range list {
			conjunction = join(loop.Pos, ast.OpAnd, conjunction, l.instantiate(loop, part))
		}
		out = join(loop.Pos, ast.OpOr, out, conjunction)
	}
	return out
}

func join(pos ast.Pos, op ast.Op, l, r ast.Expr) ast.Expr {
	if l == nil {
		return r
	}
	return &ast.Binary{Pos: pos, Op: op, L: l, R: r}
}

// instantiate rewrites a condition so that it tests the variable of a loop.
func (l *rowFilterInjector) instantiate(loop *ast.For, part predicate.Part) ast.Expr {
	return ast.Rewrite(part.Expr, func(e ast.Expr) ast.Expr {
		switch e := e.(type) {
		case *ast.Ref:
			if e.Var == part.Document {
				return &ast.Ref{Pos: loop.Pos, Name: loop.Var.Name, Var: loop.Var}
			}
		case *ast.Expansion:
			return l.withFreshVariables(e)
		}
		return e
	})
}

// withFreshVariables gives an array expansion, such as d.tags[* FILTER CURRENT != ""], fresh variables, because a condition may occur
// several times in a query.
func (l *rowFilterInjector) withFreshVariables(e *ast.Expansion) ast.Expr {
	clone, replacements := *e, map[*ast.Variable]ast.Expr{}
	for _, v := range []**ast.Variable{&clone.Current, &clone.Element} {
		if old := *v; old != nil {
			*v = &ast.Variable{Name: old.Name, ID: l.nextVariableID, Internal: old.Internal}
			l.nextVariableID++
			replacements[old] = &ast.Ref{Pos: e.Pos, Name: old.Name, Var: *v}
		}
	}
	for _, part := range []*ast.Expr{&clone.Filter, &clone.Offset, &clone.Count, &clone.Return, &clone.Then} {
		if *part != nil {
			*part = ast.Substitute(*part, replacements)
		}
	}
	return &clone
}

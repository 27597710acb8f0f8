package distribute

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/query/fn"
)

// A query over geo-partitioned data is split: each partition (region) runs a subquery, the regional part, and a coordinator merges the
// results. This file is the region's side for queries with COLLECT, the query language's GROUP BY. A region can forbid its rows to
// leave and still allow totals, such as the number of orders by status, if the grouping field is declared public.

// lastCollect returns the COLLECT before the final RETURN, and its block, or nil.
func lastCollect(b *ast.Block) (*ast.Block, *ast.Collect) {
	if len(b.Ops) < 2 {
		return nil, nil
	}
	switch o := b.Ops[len(b.Ops)-2].(type) {
	case *ast.Collect:
		return b, o
	case *ast.For:
		if s, ok := o.In.(*ast.Subquery); ok && o.Var.Internal { // package check has wrapped the block in a subquery
			return lastCollect(s.Body)
		}
	}
	return nil, nil
}

// PartialAggregates rewrites a query that ends with COLLECT and RETURN, so that it returns the groups and the mergeable states of the
// aggregates, such as a sum and a count for an average. The original RETURN is discarded, so nothing else can leave the region.
func PartialAggregates(checked *check.Checked) error {
	b, collect := lastCollect(checked.Query.Body)
	if b == nil || !isDecomposable(collect) {
		return refuse("the regional part of the query does not end with aggregates")
	}
	for i, a := range collect.Aggregates {
		// The results of LENGTH (a count), MIN and MAX can be merged as they are, and the planner has shortcuts for them.
		if f, _ := fn.LookupAggregate(a.Func); f.Name != "LENGTH" && f.Name != "MIN" && f.Name != "MAX" {
			collect.Aggregates[i].Func = fn.PartialPrefix + a.Func
		}
	}
	b.Ops[len(b.Ops)-1] = returning(arrayOf(ast.Declares(collect)))
	return nil
}

// CheckPublic enforces the region policy "aggregates": only counts, sums and averages, grouped by public fields, may leave the region.
// The caller applies PartialAggregates next. Each public field is "collection.field".
func CheckPublic(checked *check.Checked, public []string) error {
	_, collect := lastCollect(checked.Query.Body)
	if collect == nil || collect.Into != nil {
		return refuse("the query needs its rows")
	}
	for _, a := range collect.Aggregates {
		if f, _ := fn.LookupAggregate(a.Func); f.Name != "LENGTH" && f.Name != "SUM" && f.Name != "AVERAGE" {
			return refuse("the query needs %s()", a.Func)
		}
	}
	fields := &publicFields{declared: slices.Clip(public), paths: map[*ast.Variable]string{}, derived: ast.Set{}}
	ast.WalkBlock(checked.Query.Body, fields.trackVariable, nil)
	for _, g := range collect.Groups {
		if !fields.isPublic(g.Expr) {
			return refuse("the group %s is not computed from public fields alone: `selvedge region update REGION --public COLLECTION.FIELD,...` sets their list", g.Var.Name)
		}
	}
	return nil
}

// publicFields tracks which values of a query are derived only from public fields.
type publicFields struct {
	declared []string
	paths    map[*ast.Variable]string // "collection" for a row, "collection.field" for a part of one
	derived  ast.Set                  // variables that follow from public fields and constants
}

func (p *publicFields) trackVariable(o ast.Operation) bool {
	switch o := o.(type) {
	case *ast.For:
		if c, ok := o.In.(*ast.CollectionRef); ok {
			p.paths[o.Var] = c.Collection.Name
		} else if s, ok := o.In.(*ast.Search); ok {
			p.trackSearch(o.Var, s)
		} else if slices.Contains(p.declared, p.pathOf(o.In)) {
			p.derived.Add(o.Var)
		}
	case *ast.Let:
		if p.paths[o.Var] = p.pathOf(o.Expr); p.isPublic(o.Expr) {
			p.derived.Add(o.Var)
		}
	}
	return true
}

func (p *publicFields) pathOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ref:
		return p.paths[e.Var]
	case *ast.Attribute:
		if of := p.pathOf(e.Of); of != "" && !strings.Contains(e.Name, ".") {
			return of + "." + e.Name
		}
	}
	return ""
}

// isPublic reports whether an expression depends on public fields and constants alone.
func (p *publicFields) isPublic(e ast.Expr) bool {
	covered := true
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Attribute:
			return !slices.Contains(p.declared, p.pathOf(x))
		case *ast.Ref:
			covered = covered && p.derived.Has(x.Var)
		case *ast.Call:
			_, f := functionOf(x)
			covered = covered && (f.Deterministic || f.Stable && f.Name != fn.Script)
		case *ast.Subquery, *ast.CollectionRef:
			covered = false
		}
		return covered
	})
	return covered
}

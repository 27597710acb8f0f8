package distribute

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A geo-partitioned ("placed") collection is spread over regions, which are like shards at different locations. A query over it is split
// into subqueries that the regions run and a final part that merges their rows. This file first reduces the forms that the splitter must
// know. The language is like ArangoDB's AQL: FOR scans, FILTER selects, and COLLECT groups, with INTO keeping each group's rows.

// normalizer rewrites a query so that each scan of a placed collection is a FOR, each FILTER has one conjunct, and each INTO has an
// expression.
type normalizer struct {
	*analysis
	loops map[ast.Expr]bool // the expressions that FOR ... IN iterates over
}

func normalize(body *ast.Block, a *analysis) *ast.Block {
	n := normalizer{a, map[ast.Expr]bool{}}
	for _, in := range a.lists {
		n.loops[in] = true
	}
	return &ast.Block{Pos: body.Pos, Ops: rewriteBlocks(ast.TransformAll(body.Ops, n.rewriteExpr), n.rewriteOperations)}
}

// makeNamesUnique renames variables, so that those of different blocks do not clash in the query text that is sent to a region.
func makeNamesUnique(body *ast.Block, views []*rows.View, a *analysis) {
	clear(a.names)
	for _, view := range views {
		a.names[view.Name] = true
	}
	eachOperation(body.Ops, func(o ast.Operation, _ []ast.Operation) {
		for _, v := range ast.Declares(o) {
			a.reserveName(v)
		}
	})
}

// rewriteExpr turns an implicit scan of a placed collection, such as LENGTH(orders), into a subquery with a FOR. It returns nil
// if e itself needs no rewrite.
func (n normalizer) rewriteExpr(e ast.Expr) ast.Expr {
	c, f := functionOf(e)
	if f == nil {
		if n.scannedCollection(e) == nil || n.loops[e] {
			return nil
		}
		row := n.newVariable("row")
		return subquery(&ast.For{Var: row, In: e}, returning(ref(row)))
	}
	if len(c.Args) == 0 || f.Role != 0 || f.Params[0].Types&fn.Collection == 0 {
		return nil
	}
	args := slices.Clone(c.Args)
	for i, arg := range args {
		if named, ok := arg.(*ast.CollectionRef); ok && i == 0 && f.Reads {
			// The function reads the collection itself, so its argument is a name and not a scan.
			args[i] = literal(value.String(named.Collection.Name))
		} else {
			args[i] = ast.Transform(arg, n.rewriteExpr)
		}
	}
	c = &ast.Call{Pos: c.Pos, Name: f.Name, Args: args}
	if placed := n.scannedCollection(c); placed != nil && f.Name == "COLLECTION_COUNT" {
		return n.count(&ast.For{Var: n.newVariable("row"), In: collectionRef(placed)})
	} else if placed != nil {
		return n.expandSearch(c)
	}
	// LENGTH of a subquery becomes a count, if dropping the RETURN cannot change the outcome.
	if s, ok := args[0].(*ast.Subquery); ok && f.Name == "LENGTH" && n.touchesPlaced(s.Body.Ops...) {
		last := len(s.Body.Ops) - 1
		if r, ok := s.Body.Ops[last].(*ast.Return); ok && !r.Distinct && repeatable(r) && !n.touchesPlaced(r) {
			return n.count(s.Body.Ops[:last:last]...)
		}
	}
	return c
}

// count returns the number of rows of some operations, as an aggregate that regions can compute.
func (n normalizer) count(ops ...ast.Operation) ast.Expr {
	total := n.newVariable("count")
	return call("FIRST", subquery(append(ops, &ast.Collect{CountInto: total}, returning(ref(total)))...))
}

// distanceField carries the distance that orders the results of NEAR and WITHIN, if the query does not ask for it.
const distanceField = "$regionalDistance"

// expandSearch writes out the order and the limit of a geo or fulltext function, so that they also apply across regions. For example,
// each region returns its own 10 nearest rows for NEAR, and the added SORT and LIMIT keep the 10 nearest of them all.
func (n normalizer) expandSearch(c *ast.Call) ast.Expr {
	const limitAt, distanceAt, nearLimit = 3, 4, 100
	argument := func(i int) (value.Value, bool) {
		if i >= len(c.Args) {
			return value.Null(), true
		}
		return n.constant(c.Args[i])
	}
	row, order := n.newVariable("found"), "_key"
	result := ref(row)
	limit, known := argument(limitAt)
	limited := c.Name == "NEAR" || c.Name == "FULLTEXT" && (!known || operator.ToBool(limit))
	if limited && (!known || !limit.IsNull() && (limit.Kind() != value.KindNumber || limit.Float64() < 1)) {
		return n.unsupported(c)
	}
	if limit.IsNull() {
		limit = value.Int(nearLimit)
	}
	if c.Name == "NEAR" || c.Name == "WITHIN" {
		name, known := argument(distanceAt)
		if order = name.Str(); !known || strings.HasPrefix(order, "_") || order != "" && order == n.scannedCollection(c).Placement.Field() {
			return n.unsupported(c)
		}
		if order == "" {
			order, result = distanceField, call("UNSET", result, literal(value.String(distanceField)))
			c.Args = append(append(c.Args, literal(limit))[:distanceAt], literal(value.String(order)))
		}
	}
	ops := []ast.Operation{&ast.For{Var: row, In: c}, &ast.Sort{Keys: []ast.SortKey{{Expr: attribute(ref(row), order)}}}}
	if limited {
		ops = append(ops, &ast.Limit{Count: literal(limit)})
	}
	return subquery(append(ops, returning(result))...)
}

// unsupported records that a search cannot be merged across regions. For a query that is confined to one region, this is an
// error only if the query has to be split.
func (n normalizer) unsupported(c *ast.Call) ast.Expr {
	const needs = "needs a constant limit of at least 1, and any distance field needs a constant name that does not begin with _ and is not the placing field"
	if n.Confined {
		n.cutErr = refuse("region %s cannot run the whole query, so %s() %s", n.Regions[0].Name, c.Name, needs)
	} else {
		n.fail(refuse("%s() over regions %s; or %s", c.Name, needs, regionHeaderHint))
	}
	return c
}

func (n normalizer) rewriteOperations(in []ast.Operation) (out []ast.Operation) {
	looped := false
	for _, o := range in {
		switch o := o.(type) {
		case *ast.Filter:
			out = appendConjuncts(out, o.Cond)
		case *ast.Collect:
			out = append(out, explicitInto(o))
		case *ast.For:
			if looped {
				out = append(out, o)
			} else {
				out = append(out, n.inline(o)...)
			}
		default:
			out = append(out, o)
		}
		looped = looped || !is[*ast.Let](o)
	}
	return out
}

// inline unpacks the subquery of a block's first loop, so that the operations after it can run in the regions too.
func (n normalizer) inline(loop *ast.For) []ast.Operation {
	s, ok := loop.In.(*ast.Subquery)
	if !ok || !n.touchesPlaced(loop) {
		return []ast.Operation{loop}
	}
	last := len(s.Body.Ops) - 1
	r, ok := s.Body.Ops[last].(*ast.Return)
	// Operations that treat each row by itself can be inlined. So can LIMIT, unless the caller wants the row count before the query's
	// last LIMIT (FullCount).
	if !ok || r.Distinct || slices.ContainsFunc(s.Body.Ops[:last], func(o ast.Operation) bool { return !rowwise(o) && (n.FullCount || !is[*ast.Limit](o)) }) {
		return []ast.Operation{loop}
	}
	return append(s.Body.Ops[:last:last], &ast.Let{Var: loop.Var, Expr: r.Expr})
}

func appendConjuncts(ops []ast.Operation, cond ast.Expr) []ast.Operation {
	if and, ok := cond.(*ast.Binary); ok && and.Op == ast.OpAnd {
		return appendConjuncts(appendConjuncts(ops, and.L), and.R)
	}
	return append(ops, &ast.Filter{Pos: cond.At(), Cond: cond})
}

// explicitInto makes INTO independent of the names and the scope of variables.
func explicitInto(o *ast.Collect) *ast.Collect {
	if o.Into == nil || o.IntoExpr != nil {
		return o
	}
	kept := &ast.Object{}
	for _, r := range o.Keep {
		kept.Members = append(kept.Members, ast.ObjectMember{Name: r.Name, Value: r})
	}
	for _, v := range o.Visible {
		kept.Members = append(kept.Members, ast.ObjectMember{Name: v.Name, Value: ref(v)})
	}
	explicit := *o
	explicit.IntoExpr, explicit.Keep, explicit.Visible = kept, nil, nil
	return &explicit
}

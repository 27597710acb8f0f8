package distribute

import (
	"maps"
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// A query over geo-partitioned collections is scattered to the partitions, called regions. This file tailors the pushed-down operations
// (pushdown.ops) to each region, and prints them as query text. Say that the keys of users begin with their region:
//
//	FOR k IN ["eu:1", "us:2"] FOR u IN users FILTER u._key == k RETURN u
//
// Region eu gets the loop over ["eu:1"], us gets ["us:2"], and any other region gets no request. That saves work, and data residency can
// require it: even a key may be forbidden to leave its region.

// addRequests generates the subquery for each region that can contribute rows, and prunes the other regions.
func (p *pushdown) addRequests() {
	for _, r := range p.Regions {
		f := conditionFolder{analysis: p.analysis, region: r.Name} // simplifies conditions for the rows of this region
		if p.err != nil || p.startsElsewhere(r.Name) || slices.ContainsFunc(p.ops, f.rejectsAllRows) || slices.ContainsFunc(p.ops, f.lacksCollection) {
			continue
		}
		ops, empty := p.narrowLists(f)
		if empty {
			continue
		}
		ops = rewriteBlocks(ops, f.specialize)
		ops = ast.TransformAll(ops, p.narrowParameter)
		ops = p.withPrelude(ops)
		// A key must not leave its region unless that region's policy allows it.
		if owner := p.leakedKeyRegion(r.Name, ops...); owner != "" {
			p.fail(refuse("the query would send a key of region %s to region %s: compare the key with _key or the placing field in a FILTER, or %s", owner, r.Name, regionHeaderHint))
		}
		p.part.Requests = append(p.part.Requests, render(r.Name, ops, p.bind))
	}
}

// startsElsewhere reports whether the driving loop is a graph traversal that produces no rows in the named region. The driving loop,
// p.ops[p.driver], is the one by which the work is divided: each region runs it over its own data.
func (p *pushdown) startsElsewhere(name string) bool {
	w := walkOf(p.ops[p.driver], p.analysis)
	if startRegion := w.start; startRegion != "" {
		return startRegion != name
	}
	// A one-hop traversal of partitioned edges (perEdge) finds nothing in a region that stores none of its edge collections.
	return w.perEdge && !slices.ContainsFunc(w.edges, func(c *rows.Collection) bool { return p.hasRows(c, name) })
}

// lacksCollection reports whether an operation is a loop over a collection of which the region has no rows for the caller.
func (f conditionFolder) lacksCollection(o ast.Operation) bool {
	loop, ok := o.(*ast.For)
	if !ok {
		return false
	}
	partitioned := f.rowOf[loop.Var] // nil unless the loop scans a partitioned collection
	return partitioned != nil && !f.hasRows(partitioned, f.region)
}

// narrowLists removes, from loops such as FOR key IN @keys, the items that cannot match a row of the region. empty is true if a
// list has no items left.
func (p *pushdown) narrowLists(f conditionFolder) (ops []ast.Operation, empty bool) {
	ops = slices.Clone(p.ops)
	for i, o := range ops {
		loop, ok := o.(*ast.For)
		if !ok {
			continue
		}
		items, ok := p.items(loop.In)
		if !ok {
			continue
		}
		// Look only as far as the first operation that combines or counts rows, such as COLLECT or LIMIT.
		following := rowwisePrefix(ops[i+1:])
		feedsDriver := i < p.driver && p.driver <= i+len(following) // an item may be the start vertex of the driving traversal
		// Try each item against the filters that depend on the loop variable.
		filters := slices.DeleteFunc(slices.Clone(following), func(o ast.Operation) bool {
			filter, ok := o.(*ast.Filter)
			return !ok || !slices.Contains(p.sources(filter.Cond), loop.Var)
		})
		items = slices.DeleteFunc(items, func(item ast.Expr) (rejected bool) {
			p.withBinding(loop.Var, item, func() {
				rejected = slices.ContainsFunc(filters, f.rejectsAllRows) || feedsDriver && p.startsElsewhere(f.region)
			})
			return rejected
		})
		ops[i], empty = &ast.For{Var: loop.Var, In: f.narrowList(loop.In, items)}, empty || len(items) == 0
	}
	return ops, empty
}

// specialize rewrites one block for the region: it simplifies the filters, and empties the loops over collections that the region lacks.
func (f conditionFolder) specialize(in []ast.Operation) []ast.Operation {
	out := slices.Clone(in)
	for i, o := range out {
		if filter, ok := o.(*ast.Filter); ok {
			out[i] = &ast.Filter{Cond: f.fold(filter.Cond)}
		} else if f.lacksCollection(o) {
			out[i] = &ast.For{Var: o.(*ast.For).Var, In: &ast.Array{}}
		}
	}
	// If one filter in a run of row-by-row operations rejects everything, the others matter only to other regions. Replace them by false
	// too, so that their values are not sent.
	for start := 0; start < len(out); start++ {
		run := rowwisePrefix(out[start:])
		rejected := slices.ContainsFunc(run, f.rejectsAllRows)
		for i, o := range run {
			if rejected && is[*ast.Filter](o) {
				run[i] = &ast.Filter{Cond: boolLiteral(false)}
			}
		}
		start += len(run)
	}
	return out
}

// narrowParameter replaces @object.member by its value, so that the other members are not sent.
func (p *pushdown) narrowParameter(e ast.Expr) ast.Expr {
	switch e.(type) {
	case *ast.Attribute, *ast.Index:
		if v, ok := p.constant(e); ok {
			return literal(v)
		}
	}
	return nil
}

// withPrelude prepends the LET statements that ops need. It takes them from p.prelude, which defines the loop-invariant
// variables that each region can compute itself.
func (p *pushdown) withPrelude(ops []ast.Operation) []ast.Operation {
	needed := freeVariables(ops...)
	var lets []ast.Operation
	for _, let := range slices.Backward(p.prelude) {
		if needed.Has(let.Var) {
			e := ast.Transform(let.Expr, p.narrowParameter)
			ast.AddUses(needed, e)
			lets = append(lets, &ast.Let{Var: let.Var, Expr: e})
		}
	}
	slices.Reverse(lets)
	return append(lets, ops...)
}

// render prints operations as the request for the named region, with only the bind parameters that they use. It undoes the rewrites of
// semantic analysis (the checker), because the receiver parses and checks the text again.
func render(name string, ops []ast.Operation, bind map[string]value.Value) Request {
	used := map[string]value.Value{}
	body := ast.RewriteBlock(&ast.Block{Ops: ops}, func(e ast.Expr) ast.Expr {
		// The checker wraps values that are compared with the time of a time series in AS_TIME, and turns calls of JavaScript functions
		// into SCRIPT(name, ...).
		if x, ok := e.(*ast.Call); ok && x.Name == fn.AsTime {
			return x.Args[0]
		} else if ok && x.Name == fn.Script {
			return call(x.Args[0].(*ast.Literal).Value.Str(), x.Args[1:]...)
		}
		return e
	})
	body = ast.RewriteBlock(body, func(e ast.Expr) ast.Expr {
		switch x := e.(type) {
		case *ast.Param:
			used[x.Name] = bind[x.Name]
		case *ast.Literal:
			if k := x.Value.Kind(); k == value.KindArray || k == value.KindObject { // sent as a bind parameter, because query text has a length limit
				param := "value" + strconv.Itoa(len(used))
				for _, taken := bind[param]; taken; _, taken = bind[param] {
					param += "x"
				}
				used[param] = x.Value
				return &ast.Param{Name: param}
			}
		}
		return e
	})
	members := make([]value.Member, 0, len(used))
	for _, param := range slices.Sorted(maps.Keys(used)) {
		members = append(members, value.Member{Name: param, Value: used[param]})
	}
	return Request{Region: name, Text: (&ast.Query{Body: body}).String(), Bind: value.Object(members...)}
}

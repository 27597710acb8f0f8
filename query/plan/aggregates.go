package plan

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// Rows flow through Plan.nodes from first to last. The nodes "above" a node are the later ones, which consume its rows.
// COLLECT is the query language's GROUP BY, and its INTO clause makes an array with an element for each row of the group.

// countGroups replaces the INTO of a COLLECT by a count if only the length of each group is read. That requires an INTO
// expression that can neither warn nor fail, and that no later COLLECT ... INTO captures the group (gathered).
func (w rewriter) countGroups(p *Plan) bool {
	changed := false
	for i, n := range slices.Backward(p.nodes) {
		c, ok := n.(*Collect)
		if !ok || c.Into == nil || !neverWarnsOrFails(c.IntoExpr) {
			continue
		}
		above, group := p.nodes[i+1:], c.Into
		if !w.onlyCounted(above, group) || w.gathered(above, group) && w.mutant != "count-gathered" {
			continue
		}
		count := w.variable(group.Name + "Length")
		c.Aggregates = append(c.Aggregates, ast.Aggregate{Var: count, Func: "LENGTH"})
		c.Into, c.IntoExpr, c.Gather = nil, nil, nil
		w.rewriteAll(above, func(e ast.Expr) ast.Expr {
			if isLength(e, group) {
				return ref(count)
			}
			return e
		})
		changed = true
	}
	return changed
}

// minMaxIndex reads MIN and MAX from the ends of indexes.
func (w rewriter) minMaxIndex(p *Plan) bool {
	changed := false
	for i, n := range p.nodes {
		if s, ok := n.(*SubqueryNode); ok {
			changed = w.extremeOfSubquery(s, p.nodes[i+1:]) || changed
		}
	}
	return w.extremesOfCollect(p) || changed
}

// filteredScan finds a collection scan that runs once, and the filters directly above it. They are p.nodes[first:end].
func (w rewriter) filteredScan(p *Plan) (first, end int, ok bool) {
	first = slices.IndexFunc(p.nodes, isLoop)
	if first < 0 || !p.filtersNothing(first) { // filtersNothing reports whether exactly one row reaches the node
		return 0, 0, false
	}
	scan, ok := p.nodes[first].(*EnumerateCollection)
	end = first + 1 + len(w.filtersAbove(p, first))
	return first, end, ok && scan.Hint == nil && !scan.Random && end < len(p.nodes)
}

// extremesOfCollect replaces a COLLECT that has only MIN and MAX by one lookup for each.
func (w rewriter) extremesOfCollect(p *Plan) bool {
	first, end, ok := w.filteredScan(p)
	if !ok {
		return false
	}
	c, ok := p.nodes[end].(*Collect)
	if !ok || len(c.Groups) > 0 || c.Into != nil || c.CountInto != nil {
		return false
	}
	var lookups []Node
	for _, a := range c.Aggregates {
		lookup := w.extremeLookup(p.nodes[first:end], a.Func, a.Arg)
		if lookup == nil {
			return false
		}
		found := w.subquery()
		lookups = append(lookups, &SubqueryNode{Plan: lookup, Out: found},
			&Calculation{Expr: &ast.Index{Pos: a.Pos, Of: ref(found), Index: literal(value.Int(0))}, Out: a.Var})
	}
	p.nodes = slices.Replace(p.nodes, first, end+1, lookups...)
	return true
}

// extremeOfSubquery makes a subquery return one row if only MIN or MAX reads it.
func (w rewriter) extremeOfSubquery(s *SubqueryNode, above []Node) bool {
	first, end, ok := w.filteredScan(s.Plan)
	if !ok {
		return false
	}
	function := ""
	w.visit(above, func(e ast.Expr) bool {
		if call, ok := e.(*ast.Call); ok && len(call.Args) == 1 && isRef(call.Args[0], s.Out) {
			function = call.Name
		}
		return function == ""
	})
	result, ok := s.Plan.nodes[end].(*Return)
	if !ok || function == "" || w.needed(w.whole)[s.Out] != 1 { // needed counts the readers of each variable
		return false
	}
	lookup := w.extremeLookup(s.Plan.nodes[first:end], function, result.Expr)
	if lookup != nil {
		s.Plan.nodes = append(s.Plan.nodes[:first], lookup.nodes[1:]...)
	}
	return lookup != nil
}

// extremeLookup rewrites MIN or MAX over a scan and its filters as SORT and LIMIT 1. It returns nil if no index serves that.
func (w rewriter) extremeLookup(loop []Node, function string, arg ast.Expr) *Plan {
	scan := loop[0].(*EnumerateCollection)
	of, path, ok := pathOf(arg)
	if function != "MIN" && function != "MAX" || !ok || of != scan.Fetch.Out || len(path) == 0 {
		return nil
	}
	doc := w.variable(of.Name)
	p := &Plan{nodes: []Node{&Singleton{}, &EnumerateCollection{Collection: scan.Collection, Fetch: Fetch{Out: doc}}}}
	for _, filter := range loop[1:] {
		p.add(cloneNode(filter))
	}
	w.replace(p.nodes, map[*ast.Variable]ast.Expr{of: ref(doc)})
	field := attributes(ref(doc), path)
	notNull := &ast.Binary{Pos: arg.At(), Op: ast.OpGreater, L: field, R: literal(value.Null())}
	if w.mutant != "min-of-null" { // a mutant is a bug that a test injects on purpose
		p.add(&Filter{Cond: notNull})
	}
	p.add(&Sort{Keys: []SortKey{{Expr: field, Desc: function == "MAX"}}})
	p.add(&LimitNode{Count: literal(value.Int(1))})
	p.add(&Return{Expr: field})
	if !w.servedByIndex(clonePlan(p), notNull) {
		return nil
	}
	return p
}

// servedByIndex reports whether an index gives the order of a plan and replaces all its filters other than except. With further
// filters the search for the first row could fetch every document, which costs more than a scan.
func (w rewriter) servedByIndex(trial *Plan, except ast.Expr) bool {
	w.applyRule("use-indexes", trial)
	w.applyRule("use-index-for-sort", trial)
	return !slices.ContainsFunc(trial.nodes, func(n Node) bool {
		switch n := n.(type) {
		case *Sort:
			return true
		case *Filter:
			return n.Cond != except
		case *Index:
			return n.Accesses[0].Index != nil && !ordered(n.Accesses[0].Index)
		}
		return false
	})
}

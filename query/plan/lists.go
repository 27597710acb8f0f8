package plan

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
)

// These optimizer rules speed up loops over arrays and subquery results (FOR x IN array, an EnumerateList node). A plan lists its nodes in
// execution order, so the nodes "above" node i in the operator tree are those after it. Each rule reports whether it changed the plan.

// filtersAbove returns the filters that directly follow node i, stopping before the first one that may fail or is not steady. An
// expression is steady if it can be moved, repeated or skipped without changing the outcome.
func (w rewriter) filtersAbove(p *Plan, i int) []*Filter {
	var out []*Filter
	for _, n := range p.nodes[i+1:] {
		f, ok := n.(*Filter)
		if !ok || !w.steady(f.Cond) || mayFail(f) {
			break
		}
		out = append(out, f)
	}
	return out
}

// usesOthers reports whether a set has a variable besides v.
func usesOthers(used varSet, v *ast.Variable) bool {
	return len(used) > 1 || len(used) == 1 && !used[v]
}

// hashJoinLists turns repeated searches of the same array into hash lookups.
func (w rewriter) hashJoinLists(p *Plan) bool {
	changed := false
	for i := 1; i < len(p.nodes); i++ {
		list, ok := p.nodes[i].(*EnumerateList)
		if !ok || list.Key != nil || !w.repeatsArray(p, i, list.In) {
			continue
		}
		for at, f := range w.filtersAbove(p, i) {
			// Look for key == probe, where key reads only the loop variable, and probe reads only other variables.
			key, probe := equality(f.Cond, list.Out, func(used varSet) bool { return usesOthers(used, list.Out) })
			// An earlier filter may remove the rows on which this one would raise a query warning, so this one must be first or unable to
			// warn.
			if key != nil && (at == 0 || neverWarnsOrFails(f.Cond)) {
				list.Key, list.Probe, changed = key, probe, true
				p.drop(f)
				break
			}
		}
	}
	return changed
}

// repeatsArray reports whether the loop at node i can run several times over the same array.
func (w rewriter) repeatsArray(p *Plan, i int, array ast.Expr) bool {
	var v *ast.Variable
	switch array := array.(type) {
	case *ast.Ref:
		v = array.Var
	case *ast.Param:
	default:
		return false
	}
	for _, n := range slices.Backward(p.nodes[:i]) {
		if slices.Contains(sets(n), v) { // n assigns the array, so each run of the loop may see another one
			return false
		}
		if isLoop(n) {
			return true
		}
	}
	return p != w.whole // w.whole is the top-level plan; a subquery may run repeatedly
}

// pushFilters moves filters on the rows of a subquery into it, where they can run before its sorts and groups.
func (w rewriter) pushFilters(p *Plan) bool {
	changed := false
	for i := 1; i < len(p.nodes); i++ {
		list, ok := p.nodes[i].(*EnumerateList)
		if !ok {
			continue
		}
		filters := w.filtersAbove(p, i)
		if len(filters) == 0 || w.isCancelled() {
			continue
		}
		sub, pushed := w.exclusiveSubquery(list.In), false
		for _, f := range filters {
			if sub != nil && pushFilter(sub, list.Out, f.Cond) {
				p.drop(f)
				changed, pushed = true, true
			}
		}
		if pushed {
			w.applyRule("move-filters-up", sub)
			w.pushFilters(sub)
		}
	}
	return changed
}

// exclusiveSubquery returns the plan of the subquery that e names, if it has no effects and no other reader.
func (w rewriter) exclusiveSubquery(e ast.Expr) (found *Plan) {
	r, ok := e.(*ast.Ref)
	// needed counts the uses of each variable. Tests set w.mutant to inject a bug on purpose.
	if !ok || w.needed(w.whole)[r.Var] != 1 && w.mutant != "push-into-shared" {
		return nil
	}
	eachPlan(w.whole, w.inline, func(p *Plan) {
		if i := p.subqueryOf(r.Var, len(p.nodes)); i >= 0 && w.steadyNode(p.nodes[i]) {
			found = p.nodes[i].(*SubqueryNode).Plan
		}
	})
	return found
}

// pushFilter adds a condition on a row of the result to the end of a plan, and reports whether that was possible. The rewritten
// condition may have at most longestDefinition syntax nodes.
func pushFilter(sub *Plan, row *ast.Variable, cond ast.Expr) bool {
	at := len(sub.nodes) - 1
	result, ok := sub.nodes[at].(*Return)
	if !ok || usesOthers(uses(cond), row) {
		return false
	}
	returned := result.Expr
	if d, ok := sub.nodes[at-1].(*Distinct); ok && isRef(returned, d.Out) && onlyCompares(cond) {
		at, returned = at-1, d.Expr
	}
	cond = rewrite(substitute(cond, map[*ast.Variable]ast.Expr{row: returned}), selectMember)
	size := 0
	ast.Walk(cond, func(ast.Expr) bool { size++; return size <= longestDefinition })
	if size > longestDefinition || !neverWarnsOrFails(cond) {
		return false
	}
	sub.insert(at, &Filter{Cond: cond})
	return true
}

// onlyCompares reports whether a condition has the same result for values that DISTINCT treats as equal, such as [] and [null].
// A cheap operand is a literal, a parameter or an attribute path. Op.Turned, the mirrored operator, is nonzero only for
// comparisons.
func onlyCompares(cond ast.Expr) bool {
	x, ok := cond.(*ast.Binary)
	return ok && cheap(x.L) && cheap(x.R) && (x.Op.Turned() != 0 || x.Op == ast.OpIn && len(uses(x.R)) == 0)
}

// selectMember simplifies {a: x, b: y}.a to x. That is safe even if y can warn or fail, because RETURN still computes the object.
func selectMember(e ast.Expr) ast.Expr {
	attribute, ok := e.(*ast.Attribute)
	if !ok {
		return e
	}
	object, ok := attribute.Of.(*ast.Object)
	if !ok {
		return e
	}
	found := e
	for _, m := range object.Members {
		if m.Computed != nil || m.Name == attribute.Name && found != e {
			return e
		}
		if m.Name == attribute.Name {
			found = m.Value
		}
	}
	return found
}

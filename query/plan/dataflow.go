package plan

import (
	"slices"
	"strconv"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
)

// dataflow tells the optimizer which variables a plan node reads, and whether the node may be moved or skipped. It follows nested plans,
// both those of a node (plansOf) and those inside its expressions (inline). It also allocates the variables of a query. It knows nothing
// of the schema, statistics or optimizer rules.
type dataflow struct {
	whole        *Plan                   // the outermost plan
	inline       map[*ast.Subquery]*Plan // the plans of subqueries that remain inside expressions
	writes       bool                    // the query modifies documents
	nextVariable int
	subqueries   int
}

// seen records existing variables, so that new variables get higher IDs.
func (d *dataflow) seen(list ...*ast.Variable) {
	for _, v := range list {
		if v != nil {
			d.nextVariable = max(d.nextVariable, v.ID+1)
		}
	}
}

// variable makes a variable that the query cannot name.
func (d *dataflow) variable(name string) *ast.Variable {
	v := &ast.Variable{Name: name, ID: d.nextVariable, Internal: true}
	d.nextVariable++
	return v
}

// subquery makes a variable for the rows of a subquery.
func (d *dataflow) subquery() *ast.Variable {
	d.subqueries++
	return d.variable("subquery" + strconv.Itoa(d.subqueries))
}

// visit calls f for every expression of nodes and of all plans within them; f says whether to go deeper.
func (d *dataflow) visit(list []Node, f func(ast.Expr) bool) {
	for _, n := range list {
		eachExpr(n, func(e ast.Expr) {
			ast.Walk(e, func(x ast.Expr) bool {
				if s, ok := x.(*ast.Subquery); ok && d.inline[s] != nil {
					d.visit(d.inline[s].nodes, f)
					return false
				}
				return f(x)
			})
		})
		for _, p := range plansOf(n) {
			d.visit(p.nodes, f)
		}
	}
}

// rewriteAll replaces each expression with the result of f, from the leaves up, in nodes and all plans within them.
func (d *dataflow) rewriteAll(list []Node, f func(ast.Expr) ast.Expr) {
	for _, n := range list {
		edit(n, func(e ast.Expr) ast.Expr {
			ast.Walk(e, func(x ast.Expr) bool {
				if s, ok := x.(*ast.Subquery); ok && d.inline[s] != nil {
					d.rewriteAll(d.inline[s].nodes, f)
					return false
				}
				return true
			})
			return rewrite(e, f)
		})
		for _, p := range plansOf(n) {
			d.rewriteAll(p.nodes, f)
		}
	}
}

// onlyCounted reports whether the array v is read, but only for its length.
func (d *dataflow) onlyCounted(list []Node, v *ast.Variable) bool {
	counted, other := false, false
	d.visit(list, func(e ast.Expr) bool {
		if isLength(e, v) {
			counted = true
			return false
		}
		other = other || isRef(e, v)
		return !other
	})
	return counted && !other
}

// replace puts expressions in place of variables in the nodes of list, and in the plans within them.
func (d *dataflow) replace(list []Node, by map[*ast.Variable]ast.Expr) {
	for _, n := range list {
		edit(n, func(e ast.Expr) ast.Expr {
			ast.Walk(e, func(x ast.Expr) bool {
				if s, ok := x.(*ast.Subquery); ok && d.inline[s] != nil {
					d.replace(d.inline[s].nodes, by)
					return false
				}
				return true
			})
			return substitute(e, by)
		})
		for _, p := range plansOf(n) {
			d.replace(p.nodes, by)
		}
	}
}

// needed counts, for each variable, how many times it is read in a plan and the plans within it.
func (d *dataflow) needed(p *Plan) map[*ast.Variable]int {
	out := map[*ast.Variable]int{}
	d.countUses(p, out)
	return out
}

func (d *dataflow) countUses(p *Plan, out map[*ast.Variable]int) {
	for _, n := range p.nodes {
		eachExpr(n, func(e ast.Expr) {
			ast.Walk(e, func(x ast.Expr) bool {
				switch x := x.(type) {
				case *ast.Ref:
					out[x.Var]++
				case *ast.Subquery:
					if d.inline[x] != nil {
						d.countUses(d.inline[x], out)
						return false
					}
				}
				return true
			})
		})
		if c, ok := n.(*Collect); ok {
			for _, v := range c.Gather {
				out[v]++
			}
		}
		for _, sub := range plansOf(n) {
			d.countUses(sub, out)
		}
	}
}

// gathered reports whether a COLLECT ... INTO (a GROUP BY that keeps the rows of each group), at any depth, captures the variable by
// name.
func (d *dataflow) gathered(list []Node, v *ast.Variable) bool {
	return slices.ContainsFunc(list, func(n Node) bool {
		if c, ok := n.(*Collect); ok && slices.Contains(c.Gather, v) {
			return true
		}
		found := false
		eachExpr(n, func(e ast.Expr) {
			ast.Walk(e, func(x ast.Expr) bool {
				if s, ok := x.(*ast.Subquery); ok && d.inline[s] != nil {
					found = found || d.gathered(d.inline[s].nodes, v)
				}
				return !found
			})
		})
		return found || slices.ContainsFunc(plansOf(n), func(p *Plan) bool { return d.gathered(p.nodes, v) })
	})
}

// definitions maps the variables of a plan's calculations to their expressions, with earlier ones inlined.
// It omits expressions that are long or may not be moved (see steady).
func (d *dataflow) definitions(p *Plan) map[*ast.Variable]ast.Expr {
	out, sizes := map[*ast.Variable]ast.Expr{}, map[*ast.Variable]int{}
	for _, n := range p.nodes {
		c, ok := n.(*Calculation)
		if !ok || !d.steady(c.Expr) {
			continue
		}
		size := 0
		ast.Walk(c.Expr, func(x ast.Expr) bool {
			size++
			if r, ok := x.(*ast.Ref); ok {
				size += sizes[r.Var]
			}
			return true
		})
		if size <= longestDefinition {
			out[c.Out], sizes[c.Out] = substitute(c.Expr, out), size
		}
	}
	return out
}

// steady reports whether expressions may be moved, repeated or skipped within one execution without changing its outcome.
func (d *dataflow) steady(list ...ast.Expr) bool {
	ok := true
	for _, e := range list {
		ast.Walk(e, func(x ast.Expr) bool {
			switch x := x.(type) {
			case *ast.Subquery:
				ok = false
			case *ast.Call:
				f, known := fn.Lookup(x.Name)
				switch {
				case !known || slices.Contains(unmoved(), x.Name) || slices.Contains(unmoved(), f.Name): // such as SLEEP, FAIL and RAND
					ok = false
				case f.Reads:
					ok = ok && !d.writes
				default:
					ok = ok && (f.Deterministic || f.Stable)
				}
			}
			return ok
		})
	}
	return ok
}

// steadyNode reports whether a node may be moved, repeated or skipped: it does not write, does not scan at random,
// and all its expressions are steady.
func (d *dataflow) steadyNode(n Node) bool {
	switch n := n.(type) {
	case *Modify, *Upsert:
		return false
	case *EnumerateCollection:
		if n.Random {
			return false
		}
	}
	ok := true
	eachExpr(n, func(e ast.Expr) { ok = ok && d.steady(e) })
	for _, sub := range plansOf(n) {
		ok = ok && d.steadyPlan(sub)
	}
	return ok
}

func (d *dataflow) steadyPlan(p *Plan) bool {
	for _, n := range p.nodes {
		if !d.steadyNode(n) {
			return false
		}
	}
	return true
}

// reads returns the variables that a node needs from its input, excluding those that it declares itself.
func (d *dataflow) reads(n Node) varSet {
	out := varSet{}
	eachExpr(n, func(e ast.Expr) { d.addReads(out, e) })
	if c, ok := n.(*Collect); ok {
		out.add(c.Gather...)
	}
	for _, p := range plansOf(n) {
		out.union(d.planReads(p))
	}
	for _, v := range slices.Concat(sets(n), own(n)) { // the variables that n declares
		delete(out, v)
	}
	return out
}

// addReads is ast.AddUses for expressions whose subqueries have been planned.
func (d *dataflow) addReads(out varSet, e ast.Expr) {
	var declared varSet
	found := varSet{}
	ast.Walk(e, func(x ast.Expr) bool {
		switch x := x.(type) {
		case *ast.Ref:
			found.add(x.Var)
		case *ast.Expansion:
			declared = declared.with(x.Current, x.Element)
		case *ast.Subquery:
			if p := d.inline[x]; p != nil {
				found.union(d.planReads(p))
				return false
			}
		}
		return true
	})
	for v := range found {
		if !declared[v] {
			out[v] = true
		}
	}
}

// planReads returns the free variables of a nested plan.
func (d *dataflow) planReads(p *Plan) varSet {
	out, declared := varSet{}, varSet{}
	for _, n := range p.nodes {
		out.union(d.reads(n))
		declared.add(sets(n)...)
	}
	for v := range declared {
		delete(out, v)
	}
	return out
}

package plan

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
)

// insert puts nodes before place i.
func (p *Plan) insert(i int, list ...Node) { p.nodes = slices.Insert(p.nodes, i, list...) }

// remove takes the node at place i out.
func (p *Plan) remove(i int) { p.nodes = slices.Delete(p.nodes, i, i+1) }

// drop takes a node out, wherever it stands.
func (p *Plan) drop(n Node) {
	if i := slices.Index(p.nodes, n); i >= 0 {
		p.remove(i)
	}
}

// setFrom gives the variables that are set at place i and above.
func (p *Plan) setFrom(i int) varSet {
	out := varSet{}
	for _, n := range p.nodes[i:] {
		out.add(sets(n)...)
		out.add(own(n)...)
	}
	return out
}

// oneRow tells whether the nodes below place i give one row at most.
func (p *Plan) oneRow(i int) bool {
	for _, n := range p.nodes[:i] {
		switch n := n.(type) {
		case *Singleton, *Calculation, *SubqueryNode, *Filter, *LimitNode, *NoResults:
		case *EnumerateCollection:
			if n.CountOnly == nil {
				return false
			}
		case *Collect:
			if len(n.Groups) > 0 {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// writesIn tells whether a plan writes.
func (p *Plan) writesIn() bool {
	return slices.ContainsFunc(p.nodes, func(n Node) bool {
		switch n.(type) {
		case *Modify, *Upsert:
			return true
		}
		return slices.ContainsFunc(plansOf(n), (*Plan).writesIn)
	})
}

// longestDefinition is how many parts a calculation may have that is looked through: each may stand in several places of
// the next, so that they could grow without end.
const longestDefinition = 200

// takesCollection tells whether argument i may be the name of a collection.
func takesCollection(params []fn.Param, i int) bool {
	if i >= len(params) && len(params) > 0 && params[len(params)-1].Variadic {
		i = len(params) - 1
	}
	return i < len(params) && params[i].Types&fn.Collection != 0
}

// unmoved names functions that do something besides giving a value, whatever their declaration says.
func unmoved() []string {
	return []string{"SLEEP", "FAIL", "ASSERT", "WARN", "APPLY", "CALL", "RAND", "RANDOM_TOKEN", "UUID"}
}

// readsData tells whether a function reads documents.
func readsData(name string) bool {
	f, ok := fn.Lookup(name)
	return !ok || f.Reads
}

// mayFail tells whether a node calls functions in JavaScript. One that throws ends the query, so they wait for the conditions that stand before them.
// So does a search for a variable, whose value it may refuse.
func mayFail(n Node) (may bool) {
	if s, ok := n.(*Search); ok && len(uses(s.Operands...)) > 0 {
		return true
	}
	eachExpr(n, func(e ast.Expr) {
		ast.Walk(e, func(x ast.Expr) bool {
			call, ok := x.(*ast.Call)
			may = may || ok && (call.Name == fn.Script || call.Name == fn.QueryVector && len(uses(call)) > 0)
			return !may
		})
	})
	return may || slices.ContainsFunc(plansOf(n), func(p *Plan) bool { return slices.ContainsFunc(p.nodes, mayFail) })
}

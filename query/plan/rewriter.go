package plan

import "github.com/selvedge-db/selvedge/query/ast"

// dataflow follows variables through nodes and the plans within them.
type dataflow interface {
	steady(list ...ast.Expr) bool
	steadyNode(n Node) bool
	filtersNothing(p *Plan, i int) bool
	needed(p *Plan) map[*ast.Variable]int
	gathered(list []Node, v *ast.Variable) bool
	onlyCounted(list []Node, v *ast.Variable) bool
	visit(list []Node, f func(ast.Expr) bool)
	rewriteAll(list []Node, f func(ast.Expr) ast.Expr)
	replace(list []Node, by map[*ast.Variable]ast.Expr)
	variable(name string) *ast.Variable
	subquery() *ast.Variable
}

// rewriter has the rules that turn one form of a query into another. They see neither schema nor statistics: to learn what
// becomes of a plan, they run other rules on it.
type rewriter struct {
	flow   dataflow
	whole  *Plan
	inline map[*ast.Subquery]*Plan
	mutant string
	run    func(rule string, p *Plan) // does nothing if the rule is off
	over   func() bool
}

// rewriting makes a rule of a method of rewriter.
func rewriting(method func(rewriter, *Plan) bool) func(*builder, *Plan) bool {
	return func(b *builder, p *Plan) bool {
		run := func(rule string, p *Plan) {
			for _, r := range b.rules {
				if r.Name == rule && !b.off[rule] {
					r.apply(b, p)
				}
			}
		}
		return method(rewriter{flow: b, whole: b.whole, inline: b.inline, mutant: b.Mutant, run: run, over: b.over}, p)
	}
}

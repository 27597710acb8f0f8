package plan

// rewriter has the rules that turn one form of a query into another. They see neither schema nor statistics: to learn what
// becomes of a plan, they run other rules on it.
type rewriter struct {
	*dataflow
	mutant string                     // a bug that a test injects on purpose; empty otherwise
	run    func(rule string, p *Plan) // does nothing if the rule is off
	over   func() bool                // reports whether planning was cancelled
}

// rewriting adapts a method of rewriter to the signature of an optimizer rule.
func rewriting(method func(rewriter, *Plan) bool) func(*builder, *Plan) bool {
	return func(b *builder, p *Plan) bool {
		run := func(rule string, p *Plan) {
			for _, r := range b.rules {
				if r.Name == rule && !b.off[rule] {
					r.apply(b, p)
				}
			}
		}
		return method(rewriter{dataflow: &b.dataflow, mutant: b.Mutant, run: run, over: b.over}, p)
	}
}

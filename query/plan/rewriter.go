package plan

// rewriter implements the optimizer's logical rewrite rules. They see neither schema nor statistics: to learn how a candidate
// plan would be executed, they run other rules on it.
type rewriter struct {
	*dataflow
	mutant      string                     // a bug that a test injects on purpose; empty otherwise
	applyRule   func(rule string, p *Plan) // does nothing if the rule is off
	isCancelled func() bool                // reports whether planning was cancelled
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
		return method(rewriter{dataflow: &b.dataflow, mutant: b.Mutant, applyRule: run, isCancelled: b.over}, p)
	}
}

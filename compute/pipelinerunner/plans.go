package pipelinerunner

import (
	"slices"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
)

// compileResult is the result of Compile.
type compileResult struct {
	plan *flow.Plan
	err  error
}

// Plan is like Compile with a cache, for callers that only describe a stored pipeline. The plan is shared, and callers must not run it. r may be nil.
func (r *Runner) Plan(d *Definition) (*flow.Plan, error) {
	if r == nil {
		return Compile(d.Text)
	}
	entry, found := r.plans.Load(d.Text)
	if !found {
		plan, err := Compile(d.Text)
		entry, _ = r.plans.LoadOrStore(d.Text, compileResult{plan, err})
	}
	c := entry.(compileResult)
	return c.plan, c.err
}

// prunePlans frees the plans that no definition has any more.
func (r *Runner) prunePlans(all []Definition) {
	for text := range r.plans.Range {
		if !slices.ContainsFunc(all, func(d Definition) bool { return d.Text == text }) {
			r.plans.Delete(text)
		}
	}
}

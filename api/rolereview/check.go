package rolereview

import (
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/membership"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/value"
)

// Collection describes a declared collection or stream.
type Collection = membership.Collection

// Declared lists what a fabric will hold after an apply.
type Declared struct {
	Collections map[string]Collection // includes streams
	Workers     []string              // saved queries, functions and pipelines
	Operations  policy.Operations
}

// CheckResult is the verdict on a declared role. Each text begins with the JSON member of the role that it is about.
type CheckResult struct {
	Rules    value.Value // in the form in which they are stored
	Problems []string
	Warnings []string
}

// Check compares a role with declarations, without a fabric. It is stricter than Review: a grant by implication is a problem, and so is a
// membership whose collection is missing.
func Check(rules value.Value, d Declared) CheckResult {
	role, err := policy.ParseRole(rules)
	if err != nil {
		return CheckResult{Problems: []string{err.Error()}}
	}
	review := role.Review(policy.Catalog{
		Collections: slices.Sorted(maps.Keys(d.Collections)), Workers: d.Workers, Operations: d.Operations, TopicsStream: stream.TopicsStream, Strict: true,
		MissingFields:   func(string, []value.Path) ([]value.Path, int) { return nil, 0 },
		CheckMembership: func(m *policy.Membership) error { return d.Collections[m.Collection].Check(m) },
	})
	return CheckResult{Rules: role.Value(), Problems: review.Defects, Warnings: review.Warnings}
}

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

// Declared lists what a fabric will hold once an application's declarative configuration is deployed.
type Declared struct {
	Collections map[string]Collection // includes streams
	Workers     []string              // saved queries, functions and pipelines
	Operations  policy.Operations
}

// CheckResult is the result of validating a declared role. Each problem and warning begins with the JSON field of the role that it concerns.
type CheckResult struct {
	Rules    value.Value // in the form in which they are stored
	Problems []string
	Warnings []string
}

// Check validates a role before deployment, against declarations instead of a live fabric. It rejects two things that Review only warns of:
//   - an entry that grants read access to a collection as a side effect, without the role naming that right;
//   - a membership (a lookup, such as the caller's teams) in a collection that is not declared.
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

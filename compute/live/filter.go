package live

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/value"
)

// Filter selects the documents that meet all its clauses, so nil selects every document. Live queries use filters to skip changes that
// cannot affect their results. A filter is immutable.
type Filter []Clause

// Clause is met by the documents that meet one of its conditions.
type Clause []Condition

// Condition is met by the documents whose field at Path is in a closed range.
type Condition struct {
	Path      []string
	Elements  bool   // the field is an array, and one of its elements must be in the range
	Low, High []byte // as value.AppendKey encodes them; a nil High means no bound
	wholeKey  bool   // the bounds apply to a key with its shard, and so cannot be joined with bounds of the bare key
}

// Clauses beyond these limits are left out, which makes a filter select more documents.
const (
	maxConditions = 1000 // of one clause
	maxClauses    = 8
)

func (c *Condition) isPoint() bool { return c.High != nil && bytes.Equal(c.Low, c.High) }

func (c *Condition) contains(key []byte) bool {
	return bytes.Compare(c.Low, key) <= 0 && compareHigh(key, c.High) <= 0
}

func (c *Condition) hasSameField(other *Condition) bool {
	return c.Elements == other.Elements && slices.Equal(c.Path, other.Path)
}

func (c Clause) isRange() bool { return len(c) == 1 && !c[0].isPoint() }

// and returns a filter for the documents that both select. It joins the bounds of a field, so that one interval indexes them.
func (f Filter) and(other Filter) Filter {
	out := slices.Clone(f)
	for _, clause := range other {
		i := slices.IndexFunc(out, func(c Clause) bool {
			return c.isRange() && clause.isRange() && c[0].hasSameField(&clause[0]) && c[0].wholeKey == clause[0].wholeKey
		})
		if i >= 0 {
			out[i] = Clause{intersect(out[i][0], clause[0])}
		} else if len(out) < maxClauses {
			out = append(out, clause)
		}
	}
	return out
}

func intersect(a, b Condition) Condition {
	if bytes.Compare(b.Low, a.Low) > 0 {
		a.Low = b.Low
	}
	if compareHigh(b.High, a.High) < 0 {
		a.High = b.High
	}
	return a
}

// or returns a filter for the documents that either selects.
func (f Filter) or(other Filter) (out Filter) {
	for _, a := range f {
		for _, b := range other {
			if len(out) < maxClauses && len(a)+len(b) <= maxConditions {
				out = append(out, slices.Concat(a, b))
			}
		}
	}
	return out
}

// Rules describes what roles hide of one collection from a caller.
type Rules interface {
	// Filters returns a disjunction of conjunctions that every visible document satisfies, or nil if none is known.
	Filters() [][]predicate.Part
	// Hides reports whether a field, or one above or below it, is hidden in some document.
	Hides(path value.Path) bool
}

// Under returns the filter for a caller with rules, whose attributes and memberships are the object parameters. It leaves out the
// clauses on hidden fields, which the query sees as null.
func (f Filter) Under(rules Rules, parameters value.Value) Filter {
	finder := conditionFinder{bind: parametersOf(parameters)}
	var visible Filter
	for i, parts := range rules.Filters() {
		var granted Filter
		for _, part := range parts {
			granted = granted.and(finder.filter(part.Document, part.Expr))
		}
		if i > 0 {
			granted = granted.or(visible)
		}
		visible = granted
	}
	return visible.and(slices.DeleteFunc(slices.Clone(f), func(clause Clause) bool {
		return slices.ContainsFunc(clause, func(c Condition) bool { return rules.Hides(c.Path) })
	}))
}

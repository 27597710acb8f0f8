package predicate

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/check"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// ReadsKeys reports whether the condition may read the document's key, or the ends of an edge.
func (c *Condition) ReadsKeys() bool {
	return slices.ContainsFunc(c.fields, func(path value.Path) bool {
		return len(path) == 0 || !IsContent(path) || path[0] == "_from" || path[0] == "_to"
	})
}

// AlignKeys returns the condition and its filters for the documents of collections[0], so that they accept both forms of the keys of
// the sharded collections.
func (b *Bound) AlignKeys(filters []Part, collections []*rows.Collection) (*Bound, []Part, error) {
	c := b.condition
	document := c.parts[0].Document
	align := func(e ast.Expr) ast.Expr {
		return check.AlignCondition(e, document, collections[0], check.Listed(collections), true)
	}
	aligned := &Condition{strict: align(c.strict), text: c.text, attributes: c.attributes, parts: c.parts}
	if c.ofKey != nil {
		aligned.ofKey = align(c.ofKey)
	}
	filters = slices.Clone(filters)
	for i := range filters {
		filters[i].Expr = align(filters[i].Expr)
	}
	return &Bound{condition: aligned, attributes: b.attributes}, filters, aligned.compile(document, aligned.strict)
}

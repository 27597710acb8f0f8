package guard

import (
	"slices"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
	"github.com/selvedge-db/selvedge/text"
)

var _ rows.Searcher = (*snapshot)(nil)

// View implements rows.Searcher.
func (s *snapshot) View(name string) (*rows.View, bool, error) {
	v, ok, err := rows.Searches(s.inner).View(name)
	if !ok || slices.ContainsFunc(v.Links, func(l rows.Link) bool { return !s.rightsTo(l.Collection).Right().Has(policy.Read) }) {
		return nil, false, err
	}
	return v, true, err
}

// Analyzer implements rows.Searcher.
func (s *snapshot) Analyzer(name string) (*text.Analyzer, error) {
	return rows.Searches(s.inner).Analyzer(name)
}

// TermStatistics implements rows.Searcher.
func (s *snapshot) TermStatistics(c *rows.Collection, x *rows.Index, q rows.TextSearch) (search.Statistics, error) {
	if err := s.checkRead(c); err != nil {
		return nil, err
	}
	return rows.Searches(s.inner).TermStatistics(c, x, s.restrict(c, q))
}

// Search implements rows.Searcher.
func (s *snapshot) Search(c *rows.Collection, x *rows.Index, q rows.TextSearch) ([]search.Hit, error) {
	if err := s.checkRead(c); err != nil {
		return nil, err
	}
	return rows.Searches(s.inner).Search(c, x, s.restrict(c, q))
}

// Nearest implements rows.Searcher.
func (s *snapshot) Nearest(c *rows.Collection, x *rows.Index, q rows.VectorSearch) ([]search.Hit, error) {
	if err := s.checkRead(c); err != nil || s.rightsTo(c.Name).HidesWhole(x.Vector.Path) {
		return nil, err
	}
	q.Visible = s.visibility(c, q.Visible, q.Interrupt)
	return rows.Searches(s.inner).Nearest(c, x, q)
}

func (s *snapshot) restrict(c *rows.Collection, q rows.TextSearch) rows.TextSearch {
	if p := s.rightsTo(c.Name); p.HidesFields() {
		q.Query = withoutHiddenFields(p, q.Query)
	}
	q.Visible = s.visibility(c, q.Visible, q.Interrupt)
	return q
}

// withoutHiddenFields returns a query in which the conditions on hidden fields match nothing, as if no document had those fields.
func withoutHiddenFields(p *policy.Collection, q *search.Query) *search.Query {
	if q.Op == search.And || q.Op == search.Or || q.Op == search.Not || q.Op == search.Words {
		out := *q
		out.Children = make([]*search.Query, len(q.Children))
		for i, child := range q.Children {
			out.Children[i] = withoutHiddenFields(p, child)
		}
		return &out
	}
	hidden := false
	q.Walk(func(part *search.Query) { hidden = hidden || p.HidesWhole(part.Field.DocumentPath()) })
	if hidden {
		return &search.Query{Op: search.None}
	}
	return q
}

// redactIndexes leaves out the indexes that have a hidden field. Inverted indexes stay, because a search treats such a field as absent.
func redactIndexes(p *policy.Collection, indexes []*rows.Index) (out []*rows.Index) {
	for _, x := range indexes {
		switch {
		case !indexesHiddenField(p, x):
			out = append(out, x)
		case x.Type == rows.Inverted:
			redacted := *x
			redacted.Fields = slices.DeleteFunc(slices.Clone(x.Fields), func(f rows.Field) bool { return p.Hides(f.Path) })
			out = append(out, &redacted)
		}
	}
	return out
}

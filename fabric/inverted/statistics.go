package inverted

import (
	"strings"

	"github.com/selvedge-db/selvedge/search"
)

// total counts the live postings of a list, and the lengths of their fields.
type total struct{ documents, length int64 }

func (r *reader) total(p *part, l list) (t total) {
	if l.block != 0 {
		if cached, ok := p.totals.Load(l.block); ok {
			return cached.(total)
		}
	}
	all := r.postings(l)
	for i := range all.count() {
		if _, length := all.impact(i); p.live.has(all.doc(i)) {
			t = total{t.documents + 1, t.length + int64(length)}
		}
	}
	if l.block != 0 && r.err == nil {
		p.totals.Store(l.block, t)
	}
	return t
}

func (r *reader) liveDocuments(p *part, l list) int64 {
	if p.liveCount == p.documents {
		return int64(l.documents)
	}
	return r.total(p, l).documents
}

// Statistics counts the fields and terms that a query scores, and those of its fuzzy matches.
func (s Set) Statistics(store Store, q *search.Query) (search.Statistics, error) {
	r, statistics := &reader{Store: store}, search.Statistics{}
	s.count(r, q, true, statistics)
	return statistics, r.err
}

func (s Set) count(r *reader, q *search.Query, scored bool, into search.Statistics) {
	scored = scored && !q.Unscored && q.Op != search.Not
	for _, child := range q.Children {
		s.count(r, child, scored, into)
	}
	if q.Op != search.Fuzzy && (!scored || q.Op != search.Term && !q.IsExpansion()) {
		return
	}
	field := into[q.Field]
	if field == nil {
		field = into.Field(q.Field)
		t := s.fieldTotal(r, q.Field)
		field.Documents, field.Length = t.documents, t.length
	}
	if q.IsExpansion() {
		for term, n := range s.countExpansion(r, q) {
			field.Terms[term] = n
		}
		return
	}
	if n := s.countTerm(r, s.term(r, q)); n > 0 {
		field.Terms[q.Text] = n
	}
}

func (s Set) fieldTotal(r *reader, f search.Field) (sum total) {
	if len(s.parts) == 0 {
		return sum
	}
	if cached, ok := s.fields.Load(f); ok {
		return cached.(total)
	}
	key := fieldKey(f)
	for _, p := range s.parts {
		t := r.total(p, r.lookup(p.segment, key))
		sum = total{sum.documents + t.documents, sum.length + t.length}
	}
	if r.err == nil && sum.documents > 0 { // queries can name any number of absent fields
		s.fields.Store(search.Field{Path: strings.Clone(f.Path), Analyzer: strings.Clone(f.Analyzer)}, sum)
	}
	return sum
}

func (s Set) countTerm(r *reader, t term) (n int64) {
	for i, p := range s.parts {
		n += r.liveDocuments(p, t.list(r, i, p.segment))
	}
	return n
}

// countExpansion returns the scored terms of an expansion, with their numbers of documents.
func (s Set) countExpansion(r *reader, q *search.Query) map[string]int64 {
	found, matcher, limit := search.Statistics{}, search.NewMatcher(q), q.TermLimit()
	field := found.Field(q.Field)
	trim := func() {
		kept := make(map[string]int64, limit)
		for _, t := range found.ScoredTerms(q) {
			kept[t.Text] = field.Terms[t.Text]
		}
		field.Terms = kept
	}
	for _, p := range s.parts {
		taken := 0
		r.expand(p.segment, q.Field, matcher, func(term string, l list) bool {
			if n := r.liveDocuments(p, l); n > 0 {
				field.Terms[strings.Clone(term)] += n
				taken++
			}
			return taken < limit || q.Op == search.Fuzzy // a nearer term may follow
		})
		if len(field.Terms)/4 > limit {
			trim()
		}
	}
	if len(field.Terms) > limit {
		trim()
	}
	return field.Terms
}

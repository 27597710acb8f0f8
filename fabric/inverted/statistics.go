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
	for _, posting := range r.postings(l) {
		if p.live.has(posting.doc) {
			t = total{t.documents + 1, t.length + int64(posting.length)}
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
		key := fieldKey(q.Field)
		for _, p := range s.parts {
			t := r.total(p, r.lookup(p.segment, key))
			field.Documents, field.Length = field.Documents+t.documents, field.Length+t.length
		}
	}
	if q.IsExpansion() {
		for term, n := range s.countExpansion(r, q) {
			field.Terms[term] = n
		}
		return
	}
	key, n := termKey(q.Field, q.Text), int64(0)
	for _, p := range s.parts {
		n += r.liveDocuments(p, r.lookup(p.segment, key))
	}
	if n > 0 {
		field.Terms[q.Text] = n
	}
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

package search

import (
	"cmp"
	"slices"
	"strings"
)

// How many terms of an expansion are scored at most.
const (
	MaxScoredTerms = 1024
	MaxFuzzyTerms  = 64
)

// Statistics count the documents that have the fields and terms of one query. Of an expansion they have at least its ScoredTerms.
type Statistics map[Field]*FieldStatistics

// FieldStatistics are the statistics of one field.
type FieldStatistics struct {
	Documents int64            // that have a term in the field
	Length    int64            // the occurrences of all terms
	Terms     map[string]int64 // documents by term; never 0
	scope     string           // see Qualify
}

// Field returns the statistics of a field, which it adds if they are missing.
func (s Statistics) Field(f Field) *FieldStatistics {
	if s[f] == nil {
		s[f] = &FieldStatistics{Terms: map[string]int64{}}
	}
	return s[f]
}

// Add adds the statistics of other documents.
func (s Statistics) Add(other Statistics) {
	for f, from := range other {
		to := s.Field(f)
		to.scope = from.scope
		to.Documents += from.Documents
		to.Length += from.Length
		for term, n := range from.Terms {
			to.Terms[term] += n
		}
	}
}

// TermLimit returns how many terms of an expansion are scored.
func (q *Query) TermLimit() int {
	if q.Op == Fuzzy {
		return cmp.Or(q.MaxTerms, MaxFuzzyTerms)
	}
	return cmp.Or(q.MaxTerms, MaxScoredTerms)
}

// ScoredTerm is a term of an expansion. Its score is divided by 1 + Distance.
type ScoredTerm struct {
	Text      string
	Documents int64
	Distance  int
}

// ScoredTerms returns the terms of an expansion that are scored: the first ones by distance, and then by bytes. That order does not
// depend on counts, so the first terms of each shard include the first of all.
func (s Statistics) ScoredTerms(q *Query) []ScoredTerm {
	field := s[q.Field]
	if field == nil {
		return nil
	}
	var terms []ScoredTerm
	matcher := NewMatcher(q)
	for term, n := range field.Terms {
		if distance, ok := matcher.Match(term); ok {
			terms = append(terms, ScoredTerm{Text: term, Documents: n, Distance: distance})
		}
	}
	slices.SortFunc(terms, func(a, b ScoredTerm) int { return cmp.Or(a.Distance-b.Distance, strings.Compare(a.Text, b.Text)) })
	terms = terms[:min(len(terms), q.TermLimit())]
	if q.Blend && len(terms) > 0 {
		commonest := slices.MaxFunc(terms, func(a, b ScoredTerm) int { return cmp.Compare(a.Documents, b.Documents) })
		for i := range terms {
			terms[i].Documents = commonest.Documents
		}
	}
	return terms
}

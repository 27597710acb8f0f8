package search

import (
	"fmt"
	"slices"
)

// Two things depend on the terms that the caller may see: whether a typed word is taken for a typo, and whether the index can answer
// a pattern. So before a search, the caller gets the statistics of its Probes from all shards and collections, and passes them to Resolve.

// Correction has the matches with typos of a typed word.
type Correction struct {
	input string   // from the word on, which identifies it in the queries of different indexes
	exact []*Query // terms and prefixes that find the word as it was typed
	Typos []*Query
}

// Probes returns the terms and expansions whose statistics Resolve needs.
func (q *Query) Probes() (probes []*Query) {
	q.Walk(func(part *Query) {
		if part.Correction != nil {
			probes = append(probes, part.Correction.exact...)
		} else if probe := undecidedProbe(part); probe != nil {
			probes = append(probes, probe)
		}
	})
	return probes
}

// undecidedProbe returns nil unless the end of a long term can matter to a query. The blended patterns of Typed are only guesses.
func undecidedProbe(q *Query) *Query {
	if q.Op != Like || q.Blend {
		return nil
	}
	if _, pattern := compileLike(q.Text); len(pattern) == 0 || len(pattern) == 1 && pattern[0] == anyText {
		return nil
	}
	return &Query{Op: Like, Field: q.Field, Text: q.Text, MaxTerms: 1, Undecided: true}
}

// Resolve adds their typos to the typed words that no document has, and reports whether there were any. It refuses a pattern that
// could miss a long term.
func (q *Query) Resolve(s Statistics) (changed bool, err error) {
	scopes, knownIn := s.byScope(), map[string][]string{}
	for scope, own := range scopes {
		q.Walk(func(part *Query) {
			if c := part.Correction; c != nil && !slices.Contains(knownIn[c.input], scope) && slices.ContainsFunc(c.exact, own.hasMatch) {
				knownIn[c.input] = append(knownIn[c.input], scope)
			} else if probe := undecidedProbe(part); probe != nil && own.hasMatch(probe) {
				err = fmt.Errorf("the field %s has a term of more than %d bytes, of which the index keeps too little for the pattern %q: "+
					"use LIKE in a FILTER, or an analyzer that splits the field into words", part.Field.Path, maxTermBytes, part.Text)
			}
		})
	}
	q.Walk(func(part *Query) {
		if c := part.Correction; c != nil && len(knownIn[c.input]) < len(scopes) {
			for _, typo := range c.Typos {
				typo.knownIn = knownIn[c.input]
			}
			part.Children, changed = slices.Concat(part.Children, c.Typos), true
		}
		part.Correction = nil
	})
	return changed, err
}

// hasMatch reports whether a document has a term, or a term of an expansion.
func (s Statistics) hasMatch(q *Query) bool {
	field := s[q.Field]
	if field == nil || q.Op == Term {
		return field != nil && field.Terms[q.Text] > 0
	}
	matcher := NewMatcher(q)
	for term := range field.Terms {
		if _, ok := matcher.Match(term); ok {
			return true
		}
	}
	return false
}

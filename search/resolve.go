package search

import "fmt"

// Two things depend on the terms that the caller may see: whether a typed word is taken for a typo, and whether the index can answer
// a pattern. So before a search, the caller gets the statistics of its Probes from all shards and collections, and passes them to Resolve.

// Probes returns the terms and expansions whose statistics Resolve needs.
func (q *Query) Probes() (probes []*Query) {
	q.Walk(func(part *Query) {
		if c := part.Correction; c != nil {
			for _, parts := range c.exact {
				probes = append(probes, parts...)
			}
			if c.rare {
				probes = append(probes, c.Typos...)
			}
		} else if probe := undecidedProbe(part); probe != nil {
			probes = append(probes, probe)
		} else if part.Op == Words { // equalizeRarity needs only the statistics of the query itself, which any probe brings along
			probes = append(probes, &Query{})
		} else if part.typed && part.Op == Term && part.Covers == 0 {
			probes = append(probes, &Query{Op: Term, Field: part.Field, Text: part.Text})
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

// Resolve adds their typos to the typed words that seem misspelled, and refuses a pattern that could miss a long term. If again is true,
// the query or its Probes have grown, and the caller repeats the call with their statistics. That happens at most twice.
// If the search is scored, s must also have the statistics of the query itself.
func (q *Query) Resolve(s Statistics) (again bool, err error) {
	scopes, words := s.byScope(), map[string]typedWord{}
	q.Walk(func(part *Query) {
		if c := part.Correction; c != nil {
			words[c.input] = append(words[c.input], part)
		} else if probe := undecidedProbe(part); probe != nil {
			for _, own := range scopes {
				if own.countUpTo(probe, 1) > 0 {
					err = fmt.Errorf("the field %s has a term of more than %d bytes, of which the index keeps too little for the pattern %q: "+
						"use LIKE in a FILTER, or an analyzer that splits the field into words", part.Field.Path, maxTermBytes, part.Text)
				}
			}
		}
	})
	for _, word := range words {
		again = word.resolve(scopes) || again
	}
	if !again {
		q.equalizeRarity(s)
	}
	return again, err
}

// countUpTo adds up the documents of a term, or of the terms of an expansion. With a limit of at most MaxTerms, the result does not
// depend on which further terms the statistics have.
func (s Statistics) countUpTo(q *Query, limit int64) (sum int64) {
	field := s[q.Field]
	if field == nil {
		return 0
	}
	if q.Op == Term {
		return min(field.Terms[q.Text], limit)
	}
	matcher := NewMatcher(q)
	for term, n := range field.Terms {
		if _, ok := matcher.Match(term); ok {
			if sum += n; sum >= limit {
				return limit
			}
		}
	}
	return sum
}

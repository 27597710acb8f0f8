package search

import "slices"

// A word that documents have is still taken for a typo if it is rare, and a similar term is far more frequent. Only rare words pay for
// the search of similar terms.
const (
	maxRareDocuments = 5
	minTypoRatio     = 50
)

// Correction has the matches with typos of a typed word.
type Correction struct {
	input string     // from the word on, which identifies it in the queries of different indexes
	exact [][]*Query // for each field, the terms and prefixes that together find the word as it was typed
	rare  bool       // Resolve needs the statistics of Typos
	Typos []*Query
}

// addExact notes the parts of the word in one field.
func (c *Correction) addExact(parts ...*Query) {
	probes := make([]*Query, len(parts))
	for i, part := range parts {
		probes[i] = &Query{Op: part.Op, Field: part.Field, Text: part.Text, MaxTerms: maxRareDocuments + 1}
	}
	c.exact = append(c.exact, probes)
}

// typedWord is the Or of one word in the query of each index.
type typedWord []*Query

// resolve adds the typos for the scopes in which the word is one. It reports whether that needs more statistics.
func (w typedWord) resolve(scopes map[string]Statistics) (again bool) {
	var knownIn []string
	for scope, s := range scopes {
		n := w.documents(s)
		if n == 0 {
			continue
		}
		rare := n <= maxRareDocuments && w.anyTypo(func(q *Query) bool { return s[q.Field] != nil && s[q.Field].Documents >= n*minTypoRatio })
		if rare && !w[0].Correction.rare {
			for _, q := range w {
				q.Correction.rare = true
			}
			return true
		}
		frequent := func(t ScoredTerm) bool { return t.Documents >= n*minTypoRatio }
		if !rare || !w.anyTypo(func(q *Query) bool { return slices.ContainsFunc(s.ScoredTerms(q), frequent) }) {
			knownIn = append(knownIn, scope)
		}
	}
	again = len(knownIn) < len(scopes)
	for _, q := range w {
		if again && q.Correction != nil { // links may share a query
			for _, typo := range q.Correction.Typos {
				typo.knownIn = knownIn
			}
			q.Children = slices.Concat(q.Children, q.Correction.Typos)
		}
		q.Correction = nil
	}
	return again
}

func (w typedWord) anyTypo(test func(*Query) bool) bool {
	return slices.ContainsFunc(w, func(q *Query) bool { return slices.ContainsFunc(q.Correction.Typos, test) })
}

// documents counts the word in the field that has it most often, until it is not rare. Statistics have no phrases, so the rarest of
// several parts stands for all.
func (w typedWord) documents(s Statistics) (most int64) {
	for _, q := range w {
		for _, parts := range q.Correction.exact {
			least := int64(maxRareDocuments + 1)
			for _, part := range parts {
				least = s.countUpTo(part, least)
			}
			most = max(most, least)
		}
	}
	return most
}

package naive

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/search"
)

// matcher evaluates a search.Query for one document after another.
type matcher struct {
	statistics search.Statistics
	expansions map[*search.Query]*expansion
	doc        *analyzed
}

// expansion has the terms that a leaf of the query stands for.
type expansion struct {
	matching []string
	scored   []search.ScoredTerm
}

func (m *matcher) expand(q *search.Query) *expansion {
	if e, ok := m.expansions[q]; ok {
		return e
	}
	e, dictionary := &expansion{}, m.statistics.Field(q.Field).Terms
	if m.expansions[q] = e; q.Op == search.Term {
		e.matching, e.scored = []string{q.Text}, []search.ScoredTerm{{Text: q.Text, Documents: dictionary[q.Text]}}
		return e
	}
	if e.scored = m.statistics.ScoredTerms(q); q.MatchesOnlyNearest() {
		for _, term := range e.scored {
			e.matching = append(e.matching, term.Text)
		}
		return e
	}
	pattern := search.NewMatcher(q)
	for term := range dictionary {
		if _, ok := pattern.Match(term); ok {
			e.matching = append(e.matching, term)
		}
	}
	return e
}

// positions returns where the document has a leaf, or one of several alternatives.
func (m *matcher) positions(q *search.Query) (found []int) {
	for _, child := range q.Children {
		found = append(found, m.positions(child)...)
	}
	if terms := m.doc.positions[q.Field]; q.Op == search.Term || q.IsExpansion() {
		for _, term := range m.expand(q).matching {
			found = append(found, terms[term]...)
		}
	}
	return found
}

func (m *matcher) match(q *search.Query, scorer *search.Scorer) (score float64, ok bool) {
	matches := 0
	var words search.Coverage
	for _, child := range q.Children {
		if part, ok := m.match(child, scorer); ok {
			matches, score = matches+1, score+part
			words.Add(child)
		}
	}
	switch q.Op {
	case search.None:
	case search.All, search.And:
		ok = matches == len(q.Children)
	case search.Or:
		ok = matches >= max(q.Min, 1)
	case search.Words:
		if ok = words != (search.Coverage{}); ok {
			score = words.Score(q, score)
		}
	case search.Not:
		ok = matches == 0
	case search.Exists:
		ok = m.doc.lengths[q.Field] > 0
	case search.Phrase:
		ok = m.hasPhrase(q.Children)
	case search.Sequence:
		ok = m.longestSequence(q.Children) >= max(q.Min, 1)
	default:
		if ok = len(m.positions(q)) > 0; ok {
			score = m.scoreTerms(q, scorer)
		}
	}
	if q.Unscored {
		return 0, ok
	}
	return float64(score * cmp.Or(q.Boost, 1)), ok // the conversion prevents a fused multiply-add
}

func (m *matcher) scoreTerms(q *search.Query, scorer *search.Scorer) (sum float64) {
	terms := m.doc.positions[q.Field]
	for _, term := range m.expand(q).scored {
		frequency := len(terms[term.Text])
		if frequency == 0 {
			continue
		}
		weight := scorer.Weight(m.statistics[q.Field], term.Documents)
		if score := weight.Score(uint32(frequency), m.doc.lengths[q.Field]) / float64(1+term.Distance); q.Blend {
			sum = max(sum, score)
		} else {
			sum += score
		}
	}
	return sum
}

func (m *matcher) hasPhrase(words []*search.Query) bool {
	return slices.ContainsFunc(m.positions(words[0]), func(first int) bool {
		return !slices.ContainsFunc(words, func(word *search.Query) bool {
			return !slices.Contains(m.positions(word), first+word.Offset-words[0].Offset)
		})
	})
}

// longestSequence returns how many of the terms the document has in their order.
func (m *matcher) longestSequence(terms []*search.Query) (longest int) {
	type sequence struct{ end, length int }
	var all []sequence
	for _, term := range terms {
		earlier := all
		for _, position := range m.positions(term) {
			length := 1
			for _, s := range earlier {
				if s.end < position {
					length = max(length, s.length+1)
				}
			}
			all, longest = append(all, sequence{position, length}), max(longest, length)
		}
	}
	return longest
}

package search

import "cmp"

// frequency counts the documents that have a term, among those that have its field.
type frequency struct{ matching, all int64 }

func (f frequency) rarity() float64 { return inverseFrequency(float64(f.all), float64(f.matching)) }

// equalizeRarity scales the boosts of typed words, so that a word is equally rare in all fields. Otherwise, in a shop whose names mostly
// have "pizza", the one description that mentions pizza would outweigh any name.
func (q *Query) equalizeRarity(s Statistics) {
	type way struct {
		op   Op
		text string
	}
	own, shared := map[*Query]frequency{}, map[way]frequency{}
	q.Walk(func(part *Query) {
		if !part.typed {
			return
		}
		part.typed = false
		if f := s.frequencyOf(part); f.matching > 0 {
			key := way{part.Op, part.Text}
			own[part], shared[key] = f, frequency{max(shared[key].matching, f.matching), max(shared[key].all, f.all)}
		}
	})
	for part, f := range own {
		part.Boost = cmp.Or(part.Boost, 1) * (shared[way{part.Op, part.Text}].rarity() / f.rarity())
	}
}

// frequencyOf takes a term or a blended expansion.
func (s Statistics) frequencyOf(q *Query) (f frequency) {
	field := s[q.Field]
	if field == nil {
		return f
	}
	if q.Op == Term {
		f.matching = field.Terms[q.Text]
	} else if terms := s.ScoredTerms(q); len(terms) > 0 {
		f.matching = terms[0].Documents
	}
	f.all = max(field.Documents, f.matching)
	return f
}

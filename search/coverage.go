package search

// The scores of a Words query lie in three ranges, each rangeRatio times the next: from 1 for the documents that have all required words,
// from 0.001 for those that have them with typos, and below that for the rest.
const rangeRatio = 1000

// Coverage is the set of typed words that a document has, with one bit for each.
type Coverage struct{ exact, withTypos uint32 }

// Add notes a matching child of a Words query.
func (c *Coverage) Add(child *Query) {
	if c.withTypos |= child.Covers; !child.Typo {
		c.exact |= child.Covers
	}
}

// Score returns the score of a document for a Words query, given the sum of its matching children. It rises with the sum, and is close to
// 1 + sum in the best range.
func (c Coverage) Score(q *Query, sum float64) float64 {
	score := 1 + sum/(1+sum/(rangeRatio-2))
	switch {
	case c.exact&q.Covers == q.Covers:
		return score
	case c.withTypos&q.Covers == q.Covers:
		return score / rangeRatio
	}
	return score / (rangeRatio * rangeRatio)
}

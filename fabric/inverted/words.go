package inverted

import (
	"cmp"

	"github.com/selvedge-db/selvedge/search"
)

// coverWords evaluates a search.Words query.
func (e *evaluator) coverWords(n *node, within bitmap, out *matches) {
	if len(out.words) < e.segment.documents {
		out.words = make([]search.Coverage, len(out.scores))
	}
	next := e.push()
	defer e.pop()
	for _, child := range n.children {
		among := within
		if child.Covers == 0 {
			among = out.docs
		}
		switch {
		case child.Op == search.Term:
			e.coverTerm(child, among, out)
		case !child.isEmpty():
			e.evaluate(child, among, next)
			for doc := range next.docs.all {
				out.cover(doc, next.scores[doc], child.Query)
			}
		}
	}
	if n.scored {
		for doc := range out.docs.all {
			out.scores[doc] = out.words[doc].Score(n.Query, out.scores[doc])
		}
	}
}

// isEmpty reports an expansion that has no terms in any segment, as most guesses at another spelling are.
func (n *node) isEmpty() bool { return n.IsExpansion() && len(n.terms) == 0 && n.matcher == nil }

// coverTerm adds the postings of a term without a set of matches in between.
func (e *evaluator) coverTerm(n *node, within bitmap, out *matches) {
	t, boost := &n.terms[0], cmp.Or(n.Boost, 1)
	p := e.postings(e.list(t))
	for at := range p.count() {
		if doc := p.doc(at); within.has(doc) {
			score := 0.0
			if n.scored {
				score = float64(t.weight.Score(p.impact(at)) * boost) // the conversion prevents a fused multiply-add
			}
			out.cover(doc, score, n.Query)
		}
	}
}

func (m *matches) cover(doc uint32, score float64, way *search.Query) {
	if !m.docs.has(doc) {
		m.words[doc] = search.Coverage{}
	}
	m.add(doc, score)
	m.words[doc].Add(way)
}

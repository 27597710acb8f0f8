package inverted

import (
	"cmp"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/search"
)

// A query is evaluated a segment and a term at a time. A segment is small enough for a bitmap and an array of scores, so the inner
// loops decode and add, with no cursor for each term.

// node is a query with its terms and weights resolved.
type node struct {
	*search.Query
	children []*node
	terms    []weightedTerm
	matcher  *search.Matcher // set if terms may lack some that match
	scored   bool
	allTerms bool // it has children, and each is one term
}

type weightedTerm struct {
	term
	weight  search.Weight
	divisor float64
}

// compile weighs the terms of a query by some statistics, or by those of the set if they are nil.
func (e *evaluator) compile(q *search.Query, scorer *search.Scorer, statistics search.Statistics) *node {
	if q.Unscored || q.Op == search.Not || q.Op == search.Exists {
		scorer = nil
	}
	if (q.Op == search.And || q.Op == search.Or) && len(q.Children) == 1 && q.Min <= 1 && q.Boost == 0 && q.Offset == q.Children[0].Offset {
		return e.compile(q.Children[0], scorer, statistics)
	}
	n := &node{Query: q, scored: scorer != nil, children: make([]*node, len(q.Children)), allTerms: len(q.Children) > 0}
	for i, child := range q.Children {
		n.children[i] = e.compile(child, scorer, statistics)
		n.allTerms = n.allTerms && n.children[i].Op == search.Term
	}
	switch {
	case q.Op == search.Exists:
		n.terms = []weightedTerm{{term: term{key: fieldKey(q.Field)}}}
	case q.Op == search.Term:
		n.terms = []weightedTerm{e.weighTerm(q, scorer, statistics)}
	case q.MatchesOnlyNearest(), q.IsExpansion() && n.scored:
		n.terms = e.weighExpansion(q, scorer, statistics)
	}
	if q.IsExpansion() && !q.MatchesOnlyNearest() && (!n.scored || len(n.terms) == q.TermLimit()) {
		n.matcher = search.NewMatcher(q)
	}
	return n
}

func (e *evaluator) weighTerm(q *search.Query, scorer *search.Scorer, statistics search.Statistics) weightedTerm {
	if scorer == nil { // the search may skip most segments
		return weightedTerm{term: term{key: termKey(q.Field, q.Text)}}
	}
	w := weightedTerm{term: e.set.term(&e.reader, q), divisor: 1}
	if statistics != nil {
		field := cmp.Or(statistics[q.Field], &search.FieldStatistics{})
		w.weight = scorer.Weight(field, field.Terms[q.Text])
	} else {
		t := e.set.fieldTotal(&e.reader, q.Field)
		w.weight = scorer.Weight(&search.FieldStatistics{Documents: t.documents, Length: t.length}, e.set.countTerm(&e.reader, w.term))
	}
	return w
}

func (e *evaluator) weighExpansion(q *search.Query, scorer *search.Scorer, statistics search.Statistics) (terms []weightedTerm) {
	if statistics == nil {
		statistics = search.Statistics{}
		e.set.count(&e.reader, q, scorer != nil, statistics)
	}
	for _, t := range statistics.ScoredTerms(q) {
		w := weightedTerm{term: term{key: termKey(q.Field, t.Text)}, divisor: float64(1 + t.Distance)}
		if scorer != nil {
			w.weight = scorer.Weight(statistics[q.Field], t.Documents)
		}
		terms = append(terms, w)
	}
	return terms
}

// matches are documents of a segment. Only their own scores are valid.
type matches struct {
	docs   bitmap
	scores []float64
	words  []search.Coverage // only while a Words query is evaluated
}

func (m *matches) add(doc uint32, score float64) {
	if m.docs.has(doc) {
		m.scores[doc] += score
	} else {
		m.docs.set(doc)
		m.scores[doc] = score
	}
}

// maxDepth bounds the matches that are in use at once, each of half a MiB.
const maxDepth = 64

// ErrTooDeep refuses a query that would need too much memory.
var ErrTooDeep = errors.New("the search nests more than 64 levels of conditions: simplify it")

// evaluator finds the matches in one segment after the other.
type evaluator struct {
	reader
	set        Set
	part       int // the place of the segment in the set
	segment    *segment
	stack      []*matches
	depth      int
	common     conjunction
	candidates []candidate // a buffer for rankings
}

// list returns the list of a term in the current segment.
func (e *evaluator) list(t *weightedTerm) list { return t.list(&e.reader, e.part, e.segment) }

func (e *evaluator) push() *matches {
	if e.depth == maxDepth {
		e.err = cmp.Or(e.err, ErrTooDeep)
	}
	if e.depth == len(e.stack) {
		e.stack = append(e.stack, &matches{})
	}
	m, n := e.stack[e.depth], e.segment.documents
	if e.depth++; len(m.scores) < n {
		*m = matches{docs: newBitmap(n), scores: make([]float64, n)}
	}
	m.docs = m.docs[:(n+63)/64]
	return m
}

func (e *evaluator) pop() { e.depth-- }

// evaluate sets out to the matches of a node among some documents.
func (e *evaluator) evaluate(n *node, within bitmap, out *matches) {
	if clear(out.docs); !e.step(len(within)) {
		return
	}
	switch n.Op {
	case search.All, search.Not:
		if n.Op == search.Not {
			e.evaluate(n.children[0], within, out)
		}
		for i := range within {
			out.docs[i] = within[i] &^ out.docs[i]
		}
		clear(out.scores[:e.segment.documents])
	case search.And, search.Phrase:
		if e.intersect(n, within, out); n.Op == search.Phrase && len(n.children) > 1 {
			e.keepPhrases(n, out.docs)
		}
	case search.Or, search.Sequence:
		if e.unite(n, within, out); n.Op == search.Sequence && n.Min > 1 {
			e.keepSequences(n, out.docs)
		}
	case search.Words:
		e.coverWords(n, within, out)
	default:
		e.addTerms(n, within, out)
	}
	if n.scored && n.Boost != 0 && n.Boost != 1 {
		for doc := range out.docs.all {
			out.scores[doc] *= n.Boost
		}
	}
}

func (e *evaluator) addTerms(n *node, within bitmap, out *matches) {
	for i := range n.terms {
		t := &n.terms[i]
		p := e.postings(e.list(t))
		for at := range p.count() {
			doc := p.doc(at)
			if !within.has(doc) {
				continue
			}
			score := 0.0
			if n.scored {
				if score = t.weight.Score(p.impact(at)); t.divisor != 1 {
					score /= t.divisor
				}
			}
			if n.Blend && out.docs.has(doc) {
				out.scores[doc] = max(out.scores[doc], score)
			} else {
				out.add(doc, score)
			}
		}
	}
	if n.matcher == nil {
		return
	}
	e.expand(e.segment, n.Field, n.matcher, func(_ string, l list) bool {
		p := e.postings(l)
		for at := range p.count() {
			if doc := p.doc(at); within.has(doc) {
				out.add(doc, 0)
			}
		}
		return true
	})
}

func (e *evaluator) intersect(n *node, within bitmap, out *matches) {
	if len(n.children) == 0 {
		copy(out.docs, within)
		clear(out.scores)
		return
	}
	if n.allTerms {
		docs, scores := e.intersectTerms(n, within)
		for i, doc := range docs {
			out.add(doc, scores[i])
		}
		return
	}
	e.evaluate(n.children[0], within, out)
	next := e.push()
	defer e.pop()
	for _, child := range n.children[1:] {
		if !slices.ContainsFunc(out.docs, func(word uint64) bool { return word != 0 }) {
			return
		}
		e.evaluate(child, out.docs, next)
		copy(out.docs, next.docs)
		for doc := range next.docs.all {
			out.scores[doc] += next.scores[doc]
		}
	}
}

func (e *evaluator) unite(n *node, within bitmap, out *matches) {
	children := n.children
	var counts []int32
	if n.Min > 1 {
		counts = make([]int32, e.segment.documents)
	} else if len(children) > 0 {
		e.evaluate(children[0], within, out)
		children = children[1:]
	}
	for _, child := range children {
		if counts == nil && child.Op == search.Term && child.Boost == 0 && !child.Blend {
			e.addTerms(child, within, out)
			continue
		}
		next := e.push()
		e.evaluate(child, within, next)
		for doc := range next.docs.all {
			if out.add(doc, next.scores[doc]); counts != nil {
				counts[doc]++
			}
		}
		e.pop()
	}
	if counts == nil {
		return
	}
	for doc := range out.docs.all {
		if int(counts[doc]) < n.Min {
			out.docs.unset(doc)
		}
	}
}

package inverted

import (
	"cmp"
	"encoding/binary"
	"slices"
)

// conjunction has the buffers of intersectTerms.
type conjunction struct {
	postings    []postings
	docs, found []uint32
	scores      []float64
	wanted      [maxSegmentDocuments / 64]uint64 // empty between calls of retain
}

// intersectTerms returns the documents that have all terms of a node, with the sums of their scores. It starts from the rarest term, so
// its time hardly depends on the others. The result is valid until the next call.
func (e *evaluator) intersectTerms(n *node, within bitmap) (docs []uint32, scores []float64) {
	c, rarest := &e.common, 0
	c.postings = slices.Grow(c.postings[:0], len(n.children))[:len(n.children)]
	defer clear(c.postings)
	for i, child := range n.children {
		if c.postings[i] = e.postings(e.list(&child.terms[0])); c.postings[i].count() == 0 {
			return nil, nil
		} else if c.postings[i].count() < c.postings[rarest].count() {
			rarest = i
		}
	}
	c.docs = slices.Grow(c.docs[:0], c.postings[rarest].count())
	docs = c.docs[:c.postings[rarest].count()]
	for i := range docs {
		docs[i] = c.postings[rarest].doc(i)
	}
	for i := range c.postings {
		if i != rarest {
			docs = c.retain(docs, &c.postings[i])
		}
	}
	if len(docs) == 0 {
		return nil, nil
	}
	docs = slices.DeleteFunc(docs, func(doc uint32) bool { return !within.has(doc) })
	c.scores = append(c.scores[:0], make([]float64, len(docs))...)
	for i, child := range n.children { // sums are equal in all segments only if they are taken in one order
		if !child.scored {
			continue
		}
		p, weight, boost, at := &c.postings[i], &child.terms[0].weight, cmp.Or(child.Boost, 1), 0
		for j, doc := range docs {
			if p.dense != nil {
				at = p.dense.rank(doc)
			} else {
				at = p.seek(at, doc)
			}
			c.scores[j] += float64(weight.Score(p.impact(at)) * boost)
		}
	}
	return docs, c.scores
}

// retain removes the documents that are not among the postings from a sorted list.
func (c *conjunction) retain(docs []uint32, p *postings) []uint32 {
	const seekCost = 24 // in postings that a scan reads in the same time
	kept := docs[:0]
	if p.dense != nil {
		for _, doc := range docs {
			if p.dense.members.has(doc) {
				kept = append(kept, doc)
			}
		}
		return kept
	}
	if seekCost*len(docs) < p.count() {
		at := 0
		for _, doc := range docs {
			if at = p.seek(at, doc); at < p.count() && p.doc(at) == doc {
				kept = append(kept, doc)
			}
		}
		return kept
	}
	for _, doc := range docs {
		c.wanted[uint16(doc)/64] |= 1 << (doc % 64)
	}
	found, rest := c.found[:0], p.docs
	bit := func(doc uint64) uint64 { return c.wanted[uint16(doc)/64] >> (doc % 64) }
	for len(rest) >= 2 {
		if len(rest) >= 8 { // few postings match, so four are tested at once
			if four := binary.LittleEndian.Uint64(rest); (bit(four)|bit(four>>16)|bit(four>>32)|bit(four>>48))&1 == 0 {
				rest = rest[8:]
				continue
			}
		}
		if doc := binary.LittleEndian.Uint16(rest); bit(uint64(doc))&1 != 0 {
			found = append(found, uint32(doc))
		}
		rest = rest[2:]
	}
	for _, doc := range docs {
		c.wanted[uint16(doc)/64] = 0
	}
	c.found = found
	return append(kept, found...)
}

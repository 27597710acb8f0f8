package inverted

import (
	"math"
	"slices"
)

// places appends the occurrences of a term or an expansion in some documents to dst[:0], in order.
func (e *evaluator) places(dst []place, n *node, within bitmap) []place {
	if dst = dst[:0]; n.matcher != nil {
		e.expand(e.segment, n.Field, n.matcher, func(_ string, l list) bool {
			dst = e.appendPlaces(dst, l, within)
			return true
		})
	} else {
		for i := range n.terms {
			dst = e.appendPlaces(dst, e.list(&n.terms[i]), within)
		}
	}
	for _, child := range n.children { // alternatives at one position
		dst = append(dst, e.places(nil, child, within)...)
	}
	slices.Sort(dst)
	return dst
}

// keepPhrases removes the documents in which the children of a phrase are not at their offsets.
func (e *evaluator) keepPhrases(n *node, docs bitmap) {
	if docs.count() == 0 {
		return
	}
	starts := e.places(nil, n.children[0], docs)
	var next []place
	for _, child := range n.children[1:] {
		next = e.places(next, child, docs)
		distance, at := int64(child.Offset-n.children[0].Offset), 0
		starts = slices.DeleteFunc(starts, func(start place) bool {
			position := int64(start.position()) + distance
			if position < 0 || position > math.MaxUint32 {
				return true
			}
			wanted := newPlace(start.doc(), uint32(position))
			for at < len(next) && next[at] < wanted {
				at++
			}
			return at == len(next) || next[at] != wanted
		})
	}
	clear(docs)
	for _, start := range starts {
		docs.set(start.doc())
	}
}

// keepSequences removes the documents that have too few of the children in order, as Hunt and Szymanski find a longest common
// subsequence.
func (e *evaluator) keepSequences(n *node, docs bitmap) {
	ends := map[uint32][]uint32{} // by document: the lowest position at which a sequence of each length ends
	var places []place
	for _, child := range n.children {
		places = e.places(places, child, docs)
		for _, p := range slices.Backward(places) {
			list := ends[p.doc()]
			if at, _ := slices.BinarySearch(list, p.position()); at < len(list) {
				list[at] = p.position()
			} else {
				ends[p.doc()] = append(list, p.position())
			}
		}
	}
	for doc := range docs.all {
		if len(ends[doc]) < n.Min {
			docs.unset(doc)
		}
	}
}

package inverted

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/search"
)

// candidate is a match whose key has not been read.
type candidate struct {
	score     float64
	part, doc uint32
}

// ranking gathers the best matches of one segment after the other. Within a segment, numbers order as keys do, so keys are needed only
// for the last candidates.
type ranking struct {
	limit      int
	candidates []candidate
	kept       int     // candidates after the last prune
	worst      float64 // no lower score can be on the page
	floor      float64 // the same for the rest of the current segment

	part           uint32
	ceiling        float64 // the last score of the page before
	firstAtCeiling uint32
}

// best returns a page of matches by search.CompareRank.
func (e *evaluator) best(parts []*part, root *node, after *search.Hit, limit int) (hits []search.Hit) {
	r := ranking{limit: limit, candidates: e.candidates, worst: math.Inf(-1), ceiling: math.Inf(1)}
	for i, p := range parts {
		e.part, e.segment = i, p.segment
		if r.part, r.floor = uint32(i), r.worst; after != nil {
			r.ceiling, r.firstAtCeiling = after.Score, e.keys(p.segment).firstAfter(after.Key)
		}
		if e.rank(p, root, &r); len(r.candidates)/8 < limit && i+1 < len(parts) {
			continue
		}
		r.prune()
		hits = slices.Grow(hits, len(r.candidates))
		for _, c := range r.candidates {
			hits = append(hits, search.Hit{Key: e.keys(parts[c.part].segment).key(c.doc), Score: c.score})
		}
		slices.SortFunc(hits, search.CompareRank)
		hits, r.candidates, r.kept = hits[:min(len(hits), limit)], r.candidates[:0], 0
	}
	e.candidates = r.candidates
	return hits
}

func (e *evaluator) rank(p *part, root *node, r *ranking) {
	boost := cmp.Or(root.Boost, 1)
	if root.Op == search.Term && root.scored { // one list needs no array of scores
		weight, all := &root.terms[0].weight, e.postings(e.list(&root.terms[0]))
		for i := range all.count() {
			if score := weight.Score(all.impact(i)) * boost; score >= r.floor && p.live.has(all.doc(i)) {
				r.add(all.doc(i), score)
			}
		}
		return
	}
	if root.Op == search.And && root.allTerms && root.scored {
		docs, scores := e.intersectTerms(root, p.live)
		for i, doc := range docs {
			if score := scores[i] * boost; score >= r.floor {
				r.add(doc, score)
			}
		}
		return
	}
	found := e.matchesIn(p, root)
	for doc := range found.docs.all {
		if score := found.scores[doc]; score >= r.floor {
			r.add(doc, score)
		}
	}
}

func (r *ranking) add(doc uint32, score float64) {
	if score > r.ceiling || score == r.ceiling && doc < r.firstAtCeiling {
		return
	}
	if r.candidates = append(r.candidates, candidate{score, r.part, doc}); len(r.candidates)/2 >= max(r.limit, r.kept) {
		r.prune()
	}
}

// prune drops the candidates that cannot be on the page. Of those with its worst score, each segment may fill the remaining places.
func (r *ranking) prune() {
	all := r.candidates
	if len(all) <= r.limit {
		return
	}
	slices.SortFunc(all, func(a, b candidate) int {
		switch {
		case a.score > b.score:
			return -1
		case a.score < b.score:
			return 1
		}
		return cmp.Or(int(a.part)-int(b.part), int(a.doc)-int(b.doc))
	})
	r.worst = all[r.limit-1].score
	better := slices.IndexFunc(all, func(c candidate) bool { return c.score == r.worst })
	r.candidates, r.floor = all[:better], r.worst
	part, room := all[better].part, r.limit-better
	for _, c := range all[better:] {
		if c.score < r.worst {
			break
		}
		if c.part != part {
			part, room = c.part, r.limit-better
		}
		if room--; room >= 0 {
			r.candidates = append(r.candidates, c)
		}
	}
	if r.kept = len(r.candidates); part == r.part && room <= 0 {
		r.floor = math.Nextafter(r.worst, math.Inf(1))
	}
}

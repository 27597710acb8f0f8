package inverted

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// mergeFactor is how many segments of one tier are merged, and the ratio of the sizes of two tiers.
const mergeFactor = 4

// Policy selects the segments that Merge rewrites.
type Policy uint8

// The policies.
const (
	Tiered   Policy = iota // small segments of similar size, and those of which a third is deleted
	InMemory               // the same, but no stored ones
	Expunge                // any segment with deleted documents
)

// Merge returns the set with some segments replaced by one. merged is false if the policy selects none.
func (s Set) Merge(store Store, policy Policy) (next Set, merged bool, err error) {
	inputs := s.selectInputs(policy)
	if len(inputs) == 0 {
		return s, false, nil
	}
	r := &reader{Store: store, uncached: true}
	output := r.merge(inputs)
	s.parts = append(slices.DeleteFunc(slices.Clone(s.parts), func(p *part) bool { return slices.Contains(inputs, p) }), output)
	return s, true, r.err
}

// fill returns how much of a full segment the live documents take.
func (p *part) fill() float64 {
	return float64(p.liveCount) * max(1.0/maxSegmentDocuments, float64(p.bytes)/float64(p.documents)/maxSegmentBytes)
}

func (s Set) selectInputs(policy Policy) []*part {
	var tiers [8]struct {
		parts []*part
		fill  float64
	}
	for _, p := range s.parts {
		deleted, fill := p.documents-p.liveCount, p.fill()
		switch {
		case policy == InMemory && p.unstored == nil:
		case 3*deleted > p.documents, policy == Expunge && deleted > 0:
			return []*part{p}
		case policy != Expunge && fill <= 0.5:
			tier := &tiers[min(len(tiers)-1, int(-math.Log2(fill)/math.Log2(mergeFactor)))]
			if tier.fill+fill > 1 {
				return tier.parts
			}
			if tier.parts, tier.fill = append(tier.parts, p), tier.fill+fill; len(tier.parts) == mergeFactor {
				return tier.parts
			}
		}
	}
	return nil
}

// mergeInput is a segment whose dictionary is being merged.
type mergeInput struct {
	termCursor
	live       bitmap
	renumbered []uint32
}

// movedPosting is a posting under its new number, with the bounds of its encoded positions.
type movedPosting struct {
	posting
	from, to uint32
}

func (r *reader) merge(parts []*part) *part {
	keys, inputs := r.renumber(parts)
	w := newSegmentWriter(keys)
	inputs = slices.DeleteFunc(inputs, func(in *mergeInput) bool { return !in.seek("") })
	var moved, run []movedPosting
	var positions []byte
	for len(inputs) > 0 {
		term := slices.MinFunc(inputs, func(a, b *mergeInput) int { return strings.Compare(a.key(), b.key()) }).key()
		moved, positions = moved[:0], positions[:0]
		inputs = slices.DeleteFunc(inputs, func(in *mergeInput) bool {
			if in.key() != term {
				return false
			}
			l, at := in.list(), len(positions)
			run, positions = run[:0], append(positions, r.positions(l)...)
			all := r.postings(l)
			for i := range all.count() {
				frequency, length := all.impact(i)
				p, from := posting{all.doc(i), frequency, length}, at
				if at = skipNumbers(positions, at, p.frequency); in.live.has(p.doc) {
					p.doc = in.renumbered[p.doc]
					run = append(run, movedPosting{p, uint32(from), uint32(at)})
				}
			}
			moved = mergeRun(moved, run)
			return !in.next()
		})
		for _, p := range moved {
			w.addPosting(p.posting)
			w.positions = append(w.positions, positions[p.from:p.to]...)
		}
		w.endTerm(term)
	}
	return w.finish()
}

// mergeRun merges a sorted run into a sorted list. It works from the back, so a run that only follows moves nothing.
func mergeRun(list, run []movedPosting) []movedPosting {
	i, j := len(list)-1, len(run)-1
	list = slices.Grow(list, len(run))[:len(list)+len(run)]
	for j >= 0 {
		if i >= 0 && list[i].doc > run[j].doc {
			list[i+j+1] = list[i]
			i--
		} else {
			list[i+j+1] = run[j]
			j--
		}
	}
	return list
}

// renumber returns the live keys of some segments in order, and the new number of each document.
func (r *reader) renumber(parts []*part) (keys []string, inputs []*mergeInput) {
	type document struct {
		key    string
		number *uint32
	}
	var all []document
	for _, p := range parts {
		in, table := &mergeInput{r.terms(p.segment), p.live, make([]uint32, p.documents)}, r.keys(p.segment)
		inputs, all = append(inputs, in), slices.Grow(all, p.liveCount)
		for doc := range p.live.all {
			all = append(all, document{table.key(doc), &in.renumbered[doc]})
		}
	}
	slices.SortFunc(all, func(a, b document) int { return cmp.Compare(a.key, b.key) })
	keys = make([]string, len(all))
	for i, d := range all {
		keys[i], *d.number = d.key, uint32(i)
	}
	return keys, inputs
}

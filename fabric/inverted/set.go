package inverted

import (
	"slices"
	"sync"
)

// part is a segment with the documents of it that count. It is immutable but for its cache.
type part struct {
	*segment
	live       bitmap
	liveCount  int
	bitmapHash uint64   // of the stored bitmap; 0 if live is full or not stored
	totals     sync.Map // total, by the block of a long list
}

func newPart(s *segment, live bitmap) *part {
	return &part{segment: s, live: live, liveCount: live.count()}
}

// Set is one state of an index: segments in the store, and others in memory. It is immutable. A key is live in at most one segment.
type Set struct {
	parts      []*part
	nextNumber uint64    // of a stored segment
	fields     *sync.Map // caches the total of each search.Field that the parts have; nil only without parts
}

// SegmentDocuments estimates how many documents like those of the last segment nearly fill one.
func (s Set) SegmentDocuments() (documents int, known bool) {
	if len(s.parts) == 0 {
		return maxSegmentDocuments, false
	}
	last := s.parts[len(s.parts)-1]
	return min(maxSegmentDocuments, 1+int(0.8*maxSegmentBytes*float64(last.documents)/float64(last.bytes))), true
}

// MemoryBytes returns the size of the bitmaps, and that of the segments that are not stored.
func (s Set) MemoryBytes() (bitmaps, segments int) {
	for _, p := range s.parts {
		if bitmaps += 8*len(p.live) + 256; p.unstored != nil {
			segments += p.bytes
		}
	}
	return bitmaps, segments
}

// Apply returns the set without the documents of some sorted keys, and with those of a builder.
func (s Set) Apply(store Store, removed []string, added *Builder) (Set, error) {
	r, next := &reader{Store: store}, Set{nextNumber: s.nextNumber, fields: new(sync.Map)}
	for _, p := range s.parts {
		if p = r.without(p, removed); p.liveCount > 0 {
			next.parts = append(next.parts, p)
		}
	}
	added.Finish()
	next.parts = append(next.parts, added.finished...)
	return next, r.err
}

func (r *reader) without(p *part, keys []string) *part {
	if len(keys) == 0 {
		return p
	}
	var live bitmap
	r.keys(p.segment).find(keys, func(doc uint32) {
		if live == nil && p.live.has(doc) {
			live = slices.Clone(p.live)
		}
		if live != nil {
			live.unset(doc)
		}
	})
	if live == nil {
		return p
	}
	return newPart(p.segment, live)
}

// Restrict returns the set with only the documents whose keys are listed, in any order.
func (s Set) Restrict(store Store, keys func(visit func(key []byte) error) error) (Set, error) {
	r, listed := &reader{Store: store}, make([]bitmap, len(s.parts))
	var batch []string
	flush := func() error {
		slices.Sort(batch)
		for i, p := range s.parts {
			r.step(len(batch))
			r.keys(p.segment).find(batch, func(doc uint32) {
				if !p.live.has(doc) {
					return
				}
				if listed[i] == nil {
					listed[i] = newBitmap(p.documents)
				}
				listed[i].set(doc)
			})
		}
		batch = batch[:0]
		return r.err
	}
	err := keys(func(key []byte) error {
		if batch = append(batch, string(key)); len(batch) < maxSegmentDocuments {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	restricted := Set{fields: new(sync.Map)}
	for i, live := range listed {
		if live != nil {
			restricted.parts = append(restricted.parts, newPart(s.parts[i].segment, live))
		}
	}
	return restricted, err
}

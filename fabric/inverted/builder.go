package inverted

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/search"
)

// Builder inverts documents into new segments. It belongs to one goroutine.
type Builder struct {
	extractor *search.Extractor
	finished  []*part
	open      openSegment
}

// openSegment collects occurrences in the order of the documents, and sorts them by term at the end. It is a search.TermSink.
type openSegment struct {
	keys        []string
	fields      map[search.Field]*openField
	current     *openField
	occurrences []occurrence
	counts      []uint32 // of occurrences, by the number of a term
	bytes       int      // of keys and terms
}

type openField struct {
	prefix  string
	terms   map[string]uint32 // their numbers
	lengths []posting
}

type occurrence struct{ term, doc, position uint32 }

// NewBuilder returns an empty builder.
func NewBuilder(extractor *search.Extractor) *Builder { return &Builder{extractor: extractor} }

// Add adds a document. Keys must ascend.
func (b *Builder) Add(key string, content []byte) {
	s := &b.open
	if s.fields == nil {
		s.fields = map[search.Field]*openField{}
	}
	s.keys, s.bytes = append(s.keys, key), s.bytes+len(key)
	b.extractor.Extract(key, content, s)
	if len(s.keys) == maxSegmentDocuments || s.bytes+4*len(s.occurrences) >= maxSegmentBytes {
		b.endSegment()
	}
}

// Filled returns how many segments the documents so far have filled.
func (b *Builder) Filled() int { return len(b.finished) }

func (b *Builder) endSegment() {
	if len(b.open.keys) > 0 {
		b.finished, b.open = append(b.finished, b.open.encode()), openSegment{}
	}
}

// Field implements search.TermSink.
func (s *openSegment) Field(f search.Field) {
	if s.current = s.fields[f]; s.current == nil {
		s.current = &openField{prefix: fieldKey(f), terms: map[string]uint32{}}
		s.fields[search.Field{Path: strings.Clone(f.Path), Analyzer: f.Analyzer}] = s.current
		s.bytes += len(s.current.prefix) + 64
	}
}

// Term implements search.TermSink.
func (s *openSegment) Term(term []byte, position uint32) {
	f, doc := s.current, uint32(len(s.keys)-1)
	number, known := f.terms[string(term)]
	if !known {
		number = uint32(len(s.counts))
		f.terms[string(term)], s.counts, s.bytes = number, append(s.counts, 0), s.bytes+len(term)+4
	}
	s.counts[number]++
	if n := len(s.occurrences); n == cap(s.occurrences) {
		s.occurrences = slices.Grow(s.occurrences, n+64) // append would grow by only a quarter
	}
	s.occurrences = append(s.occurrences, occurrence{number, doc, position})
	if n := len(f.lengths); n == 0 || f.lengths[n-1].doc != doc {
		f.lengths = append(f.lengths, posting{doc: doc, frequency: 1})
	}
	f.lengths[len(f.lengths)-1].length++
}

func (s *openSegment) encode() *part {
	ends, sum := make([]uint32, len(s.counts)), uint32(0)
	for term, n := range s.counts {
		ends[term], sum = sum, sum+n
	}
	byTerm := make([]place, len(s.occurrences))
	for _, o := range s.occurrences {
		byTerm[ends[o.term]] = newPlace(o.doc, o.position)
		ends[o.term]++
	}
	w, lengths := newSegmentWriter(s.keys), make([]uint32, len(s.keys))
	for _, f := range slices.SortedFunc(maps.Values(s.fields), func(a, b *openField) int { return strings.Compare(a.prefix, b.prefix) }) {
		for _, p := range f.lengths {
			lengths[p.doc] = p.length
			w.addPosting(p)
		}
		w.endTerm(f.prefix)
		for _, t := range f.sortedTerms() {
			w.addPlaces(byTerm[ends[t.number]-s.counts[t.number]:ends[t.number]], lengths)
			w.endTerm(f.prefix + termMark + t.text)
		}
	}
	return w.finish()
}

type numberedTerm struct {
	abbreviated uint64 // the first bytes, which decide most comparisons
	text        string
	number      uint32
}

func (f *openField) sortedTerms() []numberedTerm {
	terms := make([]numberedTerm, 0, len(f.terms))
	for text, number := range f.terms {
		var first [8]byte
		copy(first[:], text)
		terms = append(terms, numberedTerm{binary.BigEndian.Uint64(first[:]), text, number})
	}
	slices.SortFunc(terms, func(a, b numberedTerm) int {
		switch {
		case a.abbreviated < b.abbreviated:
			return -1
		case a.abbreviated > b.abbreviated:
			return 1
		}
		return strings.Compare(a.text, b.text)
	})
	return terms
}

// addPlaces adds the sorted occurrences of the current term. lengths has the length of the field in each document.
func (w *segmentWriter) addPlaces(places []place, lengths []uint32) {
	for len(places) > 0 {
		doc, n, last := places[0].doc(), 0, uint32(0)
		for ; n < len(places) && places[n].doc() == doc; n++ {
			w.positions, last = binary.AppendUvarint(w.positions, uint64(places[n].position()-last)), places[n].position()
		}
		w.addPosting(posting{doc, uint32(n), lengths[doc]})
		places = places[n:]
	}
}

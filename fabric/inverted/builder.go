package inverted

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/internal/intern"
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
	keys    []string
	fields  map[search.Field]*openField
	current *openField
	bytes   int // about what the segment will take
}

type openField struct {
	name        search.Field
	prefix      string
	terms       intern.Table
	unnumbered  intern.List // the terms of the last occurrences
	occurrences []occurrence
	earlier     [][]occurrence // full buffers, which are cheaper to keep than to copy
	lengths     []posting      // they divide the occurrences among the documents
}

type occurrence struct{ term, position uint32 }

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
	if len(s.keys) == maxSegmentDocuments || s.bytes >= maxSegmentBytes {
		b.Finish()
	}
}

// Filled returns how many segments the documents so far have filled.
func (b *Builder) Filled() int { return len(b.finished) }

// Finish encodes the documents so far. Set.Apply does that too, but for one builder after the other.
func (b *Builder) Finish() {
	if len(b.open.keys) > 0 {
		b.finished, b.open = append(b.finished, b.open.encode()), openSegment{}
	}
}

// Field implements search.TermSink.
func (s *openSegment) Field(f search.Field) {
	if s.current != nil && s.current.name == f {
		return
	}
	if s.current = s.fields[f]; s.current == nil {
		s.current = &openField{name: search.Field{Path: strings.Clone(f.Path), Analyzer: f.Analyzer}, prefix: fieldKey(f)}
		s.fields[s.current.name] = s.current
		s.bytes += len(s.current.prefix) + 64
	}
}

// Term implements search.TermSink.
func (s *openSegment) Term(term []byte, position uint32) {
	f, doc := s.current, uint32(len(s.keys)-1)
	if n := len(f.occurrences); n == cap(f.occurrences) {
		s.number(f)
		f.earlier, f.occurrences = append(f.earlier, f.occurrences), make([]occurrence, 0, min(2*n+2, 1<<15))
	} else if f.unnumbered.Len() == intern.BatchSize {
		s.number(f)
	}
	f.unnumbered.Append(term)
	f.occurrences, s.bytes = append(f.occurrences, occurrence{position: position}), s.bytes+4+len(term)
	if n := len(f.lengths); n == 0 || f.lengths[n-1].doc != doc {
		f.lengths = append(f.lengths, posting{doc: doc, frequency: 1})
	}
	f.lengths[len(f.lengths)-1].length++
}

// number completes the last occurrences of a field. Until then each of their terms counts as new in the size of the segment.
func (s *openSegment) number(f *openField) {
	s.bytes -= f.unnumbered.Size() + f.terms.Size() + 4*f.terms.Len()
	numbers, last := f.terms.NumberAll(&f.unnumbered), f.occurrences[len(f.occurrences)-f.unnumbered.Len():]
	for i := range last {
		last[i].term = numbers[i]
	}
	s.bytes += f.terms.Size() + 4*f.terms.Len()
	f.unnumbered.Reset()
}

func (s *openSegment) encode() *part {
	w, lengths := newSegmentWriter(s.keys), make([]uint32, len(s.keys))
	for _, f := range slices.SortedFunc(maps.Values(s.fields), func(a, b *openField) int { return strings.Compare(a.prefix, b.prefix) }) {
		for _, p := range f.lengths {
			lengths[p.doc] = p.length
			w.addPosting(p)
		}
		w.endTerm(f.prefix)
		s.number(f)
		places, starts := f.invert()
		for _, t := range f.sortedTerms() {
			w.addPlaces(places[starts[t.number]:starts[t.number+1]], lengths)
			w.endTerm(f.prefix + termMark + string(f.terms.Text(t.number)))
		}
	}
	return w.finish()
}

// invert sorts the occurrences by the number of their term, and returns where those of each number start.
func (f *openField) invert() (places []place, starts []uint32) {
	buffers, starts := append(f.earlier, f.occurrences), make([]uint32, f.terms.Len()+2)
	for _, buffer := range buffers {
		for _, o := range buffer {
			starts[o.term+2]++
		}
	}
	for i := 1; i < len(starts); i++ {
		starts[i] += starts[i-1]
	}
	places = make([]place, starts[len(starts)-1])
	next, lengths, p := starts[1:], f.lengths, posting{}
	for _, buffer := range buffers {
		for _, o := range buffer {
			if p.length == 0 {
				p, lengths = lengths[0], lengths[1:]
			}
			places[next[o.term]] = newPlace(p.doc, o.position)
			next[o.term]++
			p.length--
		}
	}
	return places, starts
}

type numberedTerm struct {
	abbreviated uint64 // the first bytes, which decide most comparisons
	number      uint32
}

func (f *openField) sortedTerms() []numberedTerm {
	terms := make([]numberedTerm, f.terms.Len())
	for number := range uint32(len(terms)) {
		var first [8]byte
		copy(first[:], f.terms.Text(number))
		terms[number] = numberedTerm{binary.BigEndian.Uint64(first[:]), number}
	}
	slices.SortFunc(terms, func(a, b numberedTerm) int {
		switch {
		case a.abbreviated < b.abbreviated:
			return -1
		case a.abbreviated > b.abbreviated:
			return 1
		}
		return bytes.Compare(f.terms.Text(a.number), f.terms.Text(b.number))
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

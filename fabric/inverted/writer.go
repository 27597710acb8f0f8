package inverted

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/blockcache"
)

const (
	maxSegmentDocuments = 1 << 16
	maxSegmentBytes     = 8 << 20
	pageEntries         = 128 // part of the format: a document's number names its page
	pageBytes           = 4 << 10
	maxInlineBytes      = 512 // a longer list gets blocks of its own, so that walks of the dictionary do not load it
)

// segmentWriter encodes a segment from its keys and then its terms, both in order.
type segmentWriter struct {
	segment *segment
	page    pageWriter

	// The list of the current term.
	postings                    []posting
	encoded, positions, payload []byte
}

func newSegmentWriter(keys []string) *segmentWriter {
	h := &header{lastKey: strings.Clone(keys[len(keys)-1])}
	w := &segmentWriter{segment: &segment{documents: len(keys), header: h}}
	for some := range slices.Chunk(keys, pageEntries) {
		for _, key := range some {
			w.page.add(key, nil)
		}
		h.firstKeys, w.page.entries = append(h.firstKeys, strings.Clone(some[0])), 0
		w.addBlock(w.page.data)
	}
	return w
}

func (w *segmentWriter) addBlock(data []byte) uint32 {
	s := w.segment
	s.unstored, s.bytes = append(s.unstored, bytes.Clone(data)), s.bytes+len(data)
	s.hash = s.hash*1099511628211 + xxhash.Sum64(data)
	s.blocks++
	return s.blocks - 1
}

// addPosting adds a document to the current term. The caller appends its positions.
func (w *segmentWriter) addPosting(p posting) { w.postings = append(w.postings, p) }

// endTerm writes the current term, unless it has no postings.
func (w *segmentWriter) endTerm(term string) {
	if len(w.postings) == 0 {
		return
	}
	w.payload, w.encoded = binary.AppendUvarint(w.payload[:0], uint64(len(w.postings))), appendPostings(w.encoded[:0], w.postings)
	if len(w.encoded)+len(w.positions) > maxInlineBytes {
		w.payload = binary.AppendUvarint(w.payload, uint64(w.addBlock(w.encoded)))
		w.addBlock(w.positions)
	} else {
		w.payload = append(codec.AppendBytes(append(w.payload, 0), w.encoded), w.positions...)
	}
	w.postings, w.positions = w.postings[:0], w.positions[:0]
	if w.page.add(term, w.payload); w.page.entries == pageEntries || len(w.page.data) >= pageBytes {
		w.endTermPage()
	}
}

func (w *segmentWriter) endTermPage() {
	if h := w.segment.header; w.page.entries > 0 {
		h.firstTerms, h.termBlocks = append(h.firstTerms, strings.Clone(w.page.first)), append(h.termBlocks, w.addBlock(w.page.data))
		w.page.entries = 0
	}
}

func (w *segmentWriter) finish() *part {
	w.endTermPage()
	w.addBlock(w.segment.header.encode())
	w.segment.header.refs = make([]blockcache.Ref, w.segment.blocks)
	return newPart(w.segment, fullBitmap(w.segment.documents))
}

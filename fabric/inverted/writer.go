package inverted

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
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
	postings, positions, payload []byte
	documents, lastDoc           uint32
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
func (w *segmentWriter) addPosting(p posting) {
	if distance := uint64(p.doc-w.lastDoc) << 1; p.frequency > 1 {
		w.postings = binary.AppendUvarint(binary.AppendUvarint(w.postings, distance|1), uint64(p.frequency))
	} else {
		w.postings = binary.AppendUvarint(w.postings, distance)
	}
	w.postings = binary.AppendUvarint(w.postings, uint64(p.length))
	w.documents, w.lastDoc = w.documents+1, p.doc
}

// endTerm writes the current term, unless it has no postings.
func (w *segmentWriter) endTerm(term string) {
	if w.documents == 0 {
		return
	}
	w.payload = binary.AppendUvarint(w.payload[:0], uint64(w.documents))
	if len(w.postings)+len(w.positions) > maxInlineBytes {
		w.payload = binary.AppendUvarint(w.payload, uint64(w.addBlock(w.postings)))
		w.addBlock(w.positions)
	} else {
		w.payload = append(codec.AppendBytes(append(w.payload, 0), w.postings), w.positions...)
	}
	w.postings, w.positions, w.documents, w.lastDoc = w.postings[:0], w.positions[:0], 0, 0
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
	return newPart(w.segment, fullBitmap(w.segment.documents))
}

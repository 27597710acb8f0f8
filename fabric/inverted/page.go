package inverted

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/cespare/xxhash/v2"

	"github.com/selvedge-db/selvedge/codec"
)

// page is a decoded run of sorted keys or terms.
type page struct {
	texts    string
	payloads []byte
	offsets  []pageOffsets     // of each entry, and of the end
	tags     [pageEntries]byte // a byte of the hash of each text
}

type pageOffsets struct{ text, payload uint32 }

func decodePage(data []byte) (*page, error) {
	p, r := &page{}, codec.NewReader("page of a segment", data)
	texts, payloads, offsets := make([]byte, 0, pageBytes), make([]byte, 0, 2*pageBytes), make([]pageOffsets, 1, pageEntries+1)
	var last []byte
	for r.Err() == nil && (r.Len() > 0 || len(offsets) == 1) {
		shared, from := r.Uvarint(), len(texts)
		if shared > uint64(len(last)) || len(offsets) > pageEntries {
			r.Fail("an entry that no page can have")
			break
		}
		texts = append(append(texts, last[:shared]...), r.Bytes()...)
		last, payloads = texts[from:], append(payloads, r.Bytes()...)
		p.tags[len(offsets)-1] = byte(xxhash.Sum64(last))
		offsets = append(offsets, pageOffsets{uint32(len(texts)), uint32(len(payloads))})
	}
	p.texts, p.payloads, p.offsets = string(texts), bytes.Clone(payloads), slices.Clone(offsets)
	return p, r.Err()
}

func (p *page) size() int            { return len(p.texts) + cap(p.payloads) + 8*cap(p.offsets) + 2*len(p.tags) }
func (p *page) count() int           { return len(p.offsets) - 1 }
func (p *page) text(i int) string    { return p.texts[p.offsets[i].text:p.offsets[i+1].text] }
func (p *page) payload(i int) []byte { return p.payloads[p.offsets[i].payload:p.offsets[i+1].payload] }

// find returns the entry of a text, or -1. It reads less memory than a binary search.
func (p *page) find(text string) int {
	for at, tag := 0, byte(xxhash.Sum64String(text)); ; at++ {
		skipped := bytes.IndexByte(p.tags[at:p.count()], tag)
		if at += skipped; skipped < 0 {
			return -1
		} else if p.text(at) == text {
			return at
		}
	}
}

// lowerBound returns the first entry that is not below text.
func (p *page) lowerBound(text string) int {
	return sort.Search(p.count(), func(i int) bool { return p.text(i) >= text })
}

// pageOf returns the page that can have a text, given the first text of each.
func pageOf(firsts []string, text string) int {
	return max(0, sort.Search(len(firsts), func(i int) bool { return firsts[i] > text })-1)
}

// pageWriter encodes one page.
type pageWriter struct {
	data        []byte
	first, last string
	entries     int
}

func (w *pageWriter) add(text string, payload []byte) {
	shared := 0
	if w.entries == 0 {
		w.first, w.last, w.data = text, "", w.data[:0]
	}
	for shared < min(len(text), len(w.last)) && text[shared] == w.last[shared] {
		shared++
	}
	w.data = binary.AppendUvarint(w.data, uint64(shared))
	w.data = codec.AppendBytes(codec.AppendBytes(w.data, text[shared:]), payload)
	w.last = text
	w.entries++
}

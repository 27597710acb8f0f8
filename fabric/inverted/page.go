package inverted

import (
	"encoding/binary"
	"sort"

	"github.com/selvedge-db/selvedge/codec"
)

// page is a decoded run of sorted keys or terms.
type page struct {
	texts   string
	data    []byte
	entries []pageEntry
}

type pageEntry struct{ textFrom, textTo, payloadFrom, payloadTo uint32 }

func decodePage(data []byte) (*page, error) {
	p, r := &page{data: data, entries: make([]pageEntry, 0, min(pageEntries, len(data)/3))}, codec.NewReader("page of a segment", data)
	var texts, last []byte
	for r.Err() == nil && (r.Len() > 0 || len(p.entries) == 0) {
		shared, from := r.Uvarint(), len(texts)
		if shared > uint64(len(last)) || len(p.entries) == pageEntries {
			r.Fail("an entry that no page can have")
			break
		}
		texts = append(append(texts, last[:shared]...), r.Bytes()...)
		last = texts[from:]
		size := len(r.Bytes())
		p.entries = append(p.entries, pageEntry{uint32(from), uint32(len(texts)), uint32(r.Offset() - size), uint32(r.Offset())})
	}
	p.texts = string(texts)
	return p, r.Err()
}

func (p *page) size() int            { return len(p.texts) + len(p.data) + 16*cap(p.entries) }
func (p *page) text(i int) string    { return p.texts[p.entries[i].textFrom:p.entries[i].textTo] }
func (p *page) payload(i int) []byte { return p.data[p.entries[i].payloadFrom:p.entries[i].payloadTo] }

// lowerBound returns the first entry that is not below text.
func (p *page) lowerBound(text string) int {
	return sort.Search(len(p.entries), func(i int) bool { return p.text(i) >= text })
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

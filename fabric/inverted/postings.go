package inverted

import (
	"errors"
	"slices"
)

// list is the encoded postings of one term in one segment.
type list struct {
	segment             *segment
	documents           int
	block               uint32 // of the postings; 0 if they are in the fields below
	postings, positions []byte
}

type posting struct{ doc, frequency, length uint32 }

// place is a position in a document. Places order by document, and then by position.
type place uint64

func newPlace(doc, position uint32) place { return place(doc)<<32 | place(position) }
func (p place) doc() uint32               { return uint32(p >> 32) }
func (p place) position() uint32          { return uint32(p) }

// uvarint decodes the number at an offset, and returns the next offset. That is beyond the end if the data is cut off.
func uvarint(data []byte, at int) (n uint32, next int) {
	for shift := uint(0); at < len(data); shift += 7 {
		b := data[at]
		at++
		if n |= uint32(b&0x7f) << (shift & 31); b < 0x80 {
			return n, at
		}
	}
	return 0, len(data) + 1
}

// postings decodes a list. The result is valid until the next call.
func (r *reader) postings(l list) []posting {
	data := l.postings
	if l.block != 0 {
		data = r.bytes(l.segment, l.block)
	}
	if l.documents == 0 || !r.step(l.documents) {
		return nil
	}
	r.buffer = slices.Grow(r.buffer[:0], l.documents)[:l.documents]
	out, at, doc := r.buffer, 0, uint64(0)
	for i := range out {
		var head uint32
		p := posting{frequency: 1}
		if head, at = uvarint(data, at); head&1 != 0 {
			p.frequency, at = uvarint(data, at)
		}
		p.length, at = uvarint(data, at)
		doc += uint64(head >> 1)
		p.doc = uint32(doc)
		out[i] = p
	}
	if at != len(data) || doc >= uint64(l.segment.documents) {
		r.corrupt(l.segment, errors.New("malformed postings"))
		return nil
	}
	return out
}

func (r *reader) positions(l list) []byte {
	if l.block != 0 {
		return r.bytes(l.segment, l.block+1)
	}
	return l.positions
}

// skipNumbers returns the offset behind n uvarints.
func skipNumbers(data []byte, at int, n uint32) int {
	for ; n > 0 && at < len(data); at++ {
		n -= uint32(^data[at] >> 7)
	}
	return at
}

// appendPlaces appends the occurrences of a term in some documents.
func (r *reader) appendPlaces(dst []place, l list, within bitmap) []place {
	data, at := r.positions(l), 0
	for _, p := range r.postings(l) {
		if !within.has(p.doc) {
			at = skipNumbers(data, at, p.frequency)
			continue
		}
		for n, position := p.frequency, uint32(0); n > 0 && at < len(data); n-- {
			var distance uint32
			distance, at = uvarint(data, at)
			position += distance
			dst = append(dst, newPlace(p.doc, position))
		}
	}
	return dst
}

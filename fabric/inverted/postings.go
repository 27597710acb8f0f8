package inverted

import (
	"encoding/binary"
	"errors"
	"math/bits"
)

// list is the encoded postings of one term in one segment.
type list struct {
	segment             *segment
	documents           int
	block               uint32 // of the postings; 0 if they are in the fields below
	verified            bool   // the postings are in the field below in any case, and decode has accepted them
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

// postings are the encoded postings of a list. All have one width, so they are searched and read in place.
type postings struct {
	docs, impacts []byte
	width         int // of an impact, in bytes
	lengthBits    uint8
	dense         *denseList // nil unless the list is long and cached
}

// denseList finds a document in a long list without a search.
type denseList struct {
	members bitmap
	before  []uint16 // the number of members in the earlier words
}

func newDenseList(p *postings, documents int) *denseList {
	d := &denseList{members: newBitmap(documents)}
	for i := range p.count() {
		d.members.set(p.doc(i))
	}
	d.before = make([]uint16, len(d.members))
	for i := 1; i < len(d.before); i++ {
		d.before[i] = d.before[i-1] + uint16(bits.OnesCount64(d.members[i-1]))
	}
	return d
}

func (d *denseList) size() int { return 8*len(d.members) + 2*len(d.before) }

// rank returns the first posting whose document is not below doc.
func (d *denseList) rank(doc uint32) int {
	return int(d.before[doc/64]) + bits.OnesCount64(d.members[doc/64]&(1<<(doc%64)-1))
}

func appendPostings(dst []byte, all []posting) []byte {
	var frequencies, lengths uint32
	for _, p := range all {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(p.doc))
		frequencies, lengths = frequencies|(p.frequency-1), lengths|p.length
	}
	lengthBits := bits.Len32(lengths)
	width := (bits.Len32(frequencies) + lengthBits + 7) / 8
	for _, p := range all {
		impact := uint64(p.frequency-1)<<lengthBits | uint64(p.length)
		for i := width - 1; i >= 0; i-- {
			dst = append(dst, byte(impact>>(8*i&63)))
		}
	}
	return append(dst, byte(lengthBits))
}

func splitPostings(data []byte, n int) postings {
	return postings{docs: data[:2*n], impacts: data[2*n : len(data)-1], width: int(uint32(len(data)-1)/uint32(n)) - 2, lengthBits: data[len(data)-1]}
}

func (l list) decode(data []byte) (postings, error) {
	n := l.documents
	if len(data) <= 2*n || (len(data)-1)%n != 0 {
		return postings{}, errors.New("postings of the wrong size")
	}
	p := splitPostings(data, n)
	for i, bound := n-1, uint32(l.segment.documents); i >= 0; i-- {
		if p.doc(i) >= bound {
			return postings{}, errors.New("postings out of order")
		}
		bound = p.doc(i)
	}
	return p, nil
}

func (r *reader) postings(l list) postings {
	if l.documents == 0 || !r.step(l.documents) {
		return postings{}
	}
	if l.verified {
		return splitPostings(l.postings, l.documents)
	}
	if l.block != 0 {
		return load(r, l.segment, l.block, func(data []byte) (postings, int, error) {
			p, err := l.decode(data)
			if err != nil || r.uncached || l.documents <= maxCopiedPostings {
				return p, cap(data), err
			}
			p.dense = newDenseList(&p, l.segment.documents)
			return p, cap(data) + p.dense.size(), nil
		})
	}
	p, err := l.decode(l.postings)
	r.corrupt(l.segment, err)
	return p
}

func (p *postings) count() int       { return len(p.docs) / 2 }
func (p *postings) doc(i int) uint32 { return uint32(binary.LittleEndian.Uint16(p.docs[2*i:])) }

// impact returns what the score of a posting depends on.
func (p *postings) impact(i int) (frequency, length uint32) {
	var n uint64
	for _, b := range p.impacts[i*p.width:][:p.width] {
		n = n<<8 | uint64(b)
	}
	return uint32(n>>(p.lengthBits&63)) + 1, uint32(n & (1<<(p.lengthBits&63) - 1))
}

// seek returns the first posting from i on whose document is not below doc. It gallops, so a near one is cheap.
func (p *postings) seek(i int, doc uint32) int {
	step := 4
	for ; i+step < p.count() && p.doc(i+step) < doc; step *= 4 {
		i += step
	}
	for step /= 2; step > 0; step /= 2 {
		if i+step < p.count() {
			i += step & ((int(p.doc(i+step)) - int(doc)) >> 31) // a branch here would be mispredicted half of the time
		}
	}
	if i < p.count() && p.doc(i) < doc {
		i++
	}
	return i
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
	p, data, at := r.postings(l), r.positions(l), 0
	for i := range p.count() {
		frequency, _ := p.impact(i)
		if !within.has(p.doc(i)) {
			at = skipNumbers(data, at, frequency)
			continue
		}
		for n, position := frequency, uint32(0); n > 0 && at < len(data); n-- {
			var distance uint32
			distance, at = uvarint(data, at)
			position += distance
			dst = append(dst, newPlace(p.doc(i), position))
		}
	}
	return dst
}

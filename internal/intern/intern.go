// Package intern numbers short texts in the order in which they first occur.
//
// Unlike a map of strings, a Table holds no pointers, allocates nothing for a text, and finds one of up to eight bytes with a single
// read from memory. Indexing looks up each word of each document, so that is most of its time.
package intern

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
)

// Table is a set of texts. The zero value is empty. It belongs to one goroutine.
type Table struct {
	List
	slots []slot // open addressing; the length is a power of two
	seed  maphash.Seed
	salt  uint64
}

type slot struct {
	digest uint64 // the bytes of a short text, or the hash of a longer one
	length uint32
	next   uint32 // the number of the text + 1; 0 if the slot is free
}

// Number returns the number of a text, which it adds if it is new.
func (t *Table) Number(text []byte) (number uint32, isNew bool) {
	if 3*t.Len() >= 2*len(t.slots) {
		t.grow()
	}
	n, digest := len(text), uint64(0)
	switch {
	case n > 8:
		digest = maphash.Bytes(t.seed, text)
	case n >= 4:
		digest = uint64(binary.LittleEndian.Uint32(text)) | uint64(binary.LittleEndian.Uint32(text[n-4:]))<<32
	case n > 0:
		digest = uint64(text[0]) | uint64(text[n/2])<<8 | uint64(text[n-1])<<16
	}
	for at := t.home(digest); ; at = (at + 1) & (len(t.slots) - 1) {
		s := &t.slots[at]
		if s.next == 0 {
			t.Append(text)
			*s = slot{digest, uint32(n), uint32(t.Len())}
			return s.next - 1, true
		}
		if s.digest == digest && s.length == uint32(n) && (n <= 8 || string(t.Text(s.next-1)) == string(text)) {
			return s.next - 1, false
		}
	}
}

// home returns the first slot to try. The salt keeps users from choosing texts that collide.
func (t *Table) home(digest uint64) int {
	const odd = 0x9e3779b97f4a7c15
	high, low := bits.Mul64(digest^t.salt, odd)
	return int((high^low)*odd>>32) & (len(t.slots) - 1)
}

func (t *Table) grow() {
	old := t.slots
	if t.slots = make([]slot, max(4, 2*len(old))); old == nil {
		t.seed = maphash.MakeSeed()
		t.salt = maphash.String(t.seed, "salt")
	}
	for _, s := range old {
		if s.next == 0 {
			continue
		}
		at := t.home(s.digest)
		for t.slots[at].next != 0 {
			at = (at + 1) & (len(t.slots) - 1)
		}
		t.slots[at] = s
	}
}

// List is a sequence of texts in one piece of memory, of less than 4 GiB. The zero value is empty.
type List struct {
	bytes []byte
	ends  []uint32
}

// Len returns the number of texts.
func (l *List) Len() int { return len(l.ends) }

// Append adds a copy of a text.
func (l *List) Append(text []byte) {
	l.bytes = append(l.bytes, text...)
	l.ends = append(l.ends, uint32(len(l.bytes)))
}

// Text returns a text by its number. The caller must not change it.
func (l *List) Text(number uint32) []byte {
	if number == 0 {
		return l.bytes[:l.ends[0]]
	}
	return l.bytes[l.ends[number-1]:l.ends[number]]
}

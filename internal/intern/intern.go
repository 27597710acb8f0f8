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
	t.reserve(1)
	digest := t.digest(text)
	return t.find(text, digest, t.home(digest))
}

// BatchSize is the most texts that NumberAll takes.
const BatchSize = 64

// NumberAll is Number for each text of a list. It reads their slots in one short loop first, so that the cache misses overlap.
func (t *Table) NumberAll(texts *List) (numbers [BatchSize]uint32) {
	var digests [BatchSize]uint64
	var homes [BatchSize]int
	var slots [BatchSize]slot
	t.reserve(texts.Len())
	for i := range texts.ends {
		digests[i] = t.digest(texts.Text(uint32(i)))
		homes[i] = t.home(digests[i])
	}
	for i, home := range homes[:texts.Len()] {
		slots[i] = t.slots[home]
	}
	start := uint32(0)
	for i, end := range texts.ends {
		if s := &slots[i]; s.digest == digests[i] && s.length == end-start && s.length-1 < 8 {
			numbers[i] = s.next - 1
		} else {
			numbers[i], _ = t.find(texts.bytes[start:end], digests[i], homes[i])
		}
		start = end
	}
	return numbers
}

func (t *Table) reserve(texts int) {
	for 3*(t.Len()+texts) > 2*len(t.slots) {
		t.grow()
	}
}

func (t *Table) digest(text []byte) uint64 {
	if len(text) > 8 {
		return maphash.Bytes(t.seed, text)
	}
	if cap(text) >= 8 {
		return binary.LittleEndian.Uint64(text[:8]) & (1<<(8*uint(len(text))) - 1)
	}
	var padded [8]byte
	copy(padded[:], text)
	return binary.LittleEndian.Uint64(padded[:])
}

func (t *Table) find(text []byte, digest uint64, home int) (number uint32, isNew bool) {
	n := len(text)
	for at := home; ; at = (at + 1) & (len(t.slots) - 1) {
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

// Size returns the bytes of all texts.
func (l *List) Size() int { return len(l.bytes) }

// Reset empties the list, and keeps its memory.
func (l *List) Reset() { l.bytes, l.ends = l.bytes[:0], l.ends[:0] }

// Append adds a copy of a text. It may read the spare capacity of the text, which no other goroutine may be writing.
func (l *List) Append(text []byte) {
	if n := len(l.bytes); len(text) <= 15 && cap(text) >= 15 && n+15 <= cap(l.bytes) { // a copy of fixed size has no branches to mispredict
		to, from := l.bytes[n:n+15], text[:15]
		binary.LittleEndian.PutUint64(to, binary.LittleEndian.Uint64(from))
		binary.LittleEndian.PutUint64(to[7:], binary.LittleEndian.Uint64(from[7:]))
		l.bytes = l.bytes[:n+len(text)]
	} else {
		l.bytes = append(l.bytes, text...)
	}
	l.ends = append(l.ends, uint32(len(l.bytes)))
}

// Text returns a text by its number. The caller must not change it.
func (l *List) Text(number uint32) []byte {
	if number == 0 {
		return l.bytes[:l.ends[0]]
	}
	return l.bytes[l.ends[number-1]:l.ends[number]]
}

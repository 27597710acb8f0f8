package inverted

import "math/bits"

// bitmap is a set of the documents of one segment.
type bitmap []uint64

func newBitmap(documents int) bitmap { return make(bitmap, (documents+63)/64) }

func fullBitmap(documents int) bitmap {
	b := newBitmap(documents)
	for i := range b {
		b[i] = ^uint64(0)
	}
	if rest := documents % 64; rest > 0 {
		b[len(b)-1] = 1<<rest - 1
	}
	return b
}

func (b bitmap) has(doc uint32) bool { return b[doc/64]&(1<<(doc%64)) != 0 }
func (b bitmap) set(doc uint32)      { b[doc/64] |= 1 << (doc % 64) }
func (b bitmap) unset(doc uint32)    { b[doc/64] &^= 1 << (doc % 64) }

func (b bitmap) count() (n int) {
	for _, word := range b {
		n += bits.OnesCount64(word)
	}
	return n
}

// all yields the documents in order. The current one may be unset.
func (b bitmap) all(yield func(doc uint32) bool) {
	for i, word := range b {
		for ; word != 0; word &= word - 1 {
			if !yield(uint32(i*64 + bits.TrailingZeros64(word))) {
				return
			}
		}
	}
}

package value

import (
	"encoding/binary"
	"math/bits"
	"strings"
	"unicode/utf8"
)

// nextSpecial returns the offset of the first quote, backslash or control character in s[at:], or len(s). It tests eight bytes at a time.
func nextSpecial(s string, at int) int {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; at+8 <= len(s); at += 8 {
		w := binary.LittleEndian.Uint64([]byte(s[at : at+8]))
		// A subtraction sets the high bit of an ASCII byte that matches. Its borrow affects only later bytes.
		found := (w - ones*' ') | ((w ^ ones*'"') - ones) | ((w ^ ones*'\\') - ones)
		if found &= highBits &^ w; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}
	for at < len(s) && s[at] >= ' ' && s[at] != '"' && s[at] != '\\' {
		at++
	}
	return at
}

// validUTF8 replaces invalid bytes. It checks first, which is faster for the usual string that has none.
func validUTF8(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return strings.ToValidUTF8(s, "\uFFFD")
}

package search

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"strconv"

	"github.com/selvedge-db/selvedge/value"
)

// exactDigits is how many decimal digits always fit a uint64.
const exactDigits = 19

var powersOfTen = [exactDigits + 1]uint64{
	1, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14, 1e15, 1e16, 1e17, 1e18, 1e19,
}

// textFrom returns canonical JSON from the value at a path onwards, or nil. value.FieldText would read the whole vector to find its end.
func textFrom(text []byte, path value.Path) []byte {
	var buffer [64]byte
	for _, name := range path {
		if len(text) == 0 || text[0] != '{' {
			return nil
		}
		at := min(len(text), value.MemberOffset(text, 1, name))
		var found bool
		if text, found = bytes.CutPrefix(text[at:], append(value.AppendQuoted(buffer[:0], name), ':')); !found {
			return nil
		}
	}
	return text
}

// parseNumbers reports whether canonical JSON begins with an array of len(dst) numbers, and reads them.
// It rounds as strconv does, which is too slow for the vectors of a whole collection.
func parseNumbers(dst []float64, text []byte) bool {
	for i, separator := 0, byte('['); i < len(dst); i++ {
		if len(text) == 0 || text[0] != separator {
			return false
		}
		count, read := parseFractions(dst[i:len(dst)-1], text[1:])
		i, text, separator = i+count, text[1+read:], ','
		f, length := parseDecimal(text)
		if length == 0 {
			var err error
			length = max(0, bytes.IndexAny(text, ",]"))
			if f, err = strconv.ParseFloat(string(text[:length]), 64); err != nil {
				return false
			}
		}
		dst[i], text = f, text[length:]
	}
	return len(text) > 0 && text[0] == ']'
}

// parseFractions reads numbers and their commas as long as they are below 1 and have 6 to 13 decimals, as nearly all float32 of an
// embedding do. No branch depends on their signs or lengths.
func parseFractions(dst []float64, text []byte) (count, read int) {
	for ; count < len(dst) && read+17 <= len(text); count++ {
		window := (*[17]byte)(text[read : read+17])
		sign := (uint64(window[0]^'-') - 1) >> 63
		head := binary.LittleEndian.Uint64(window[sign:]) ^ 0x3030303030302e30 // "0.000000"
		tail := binary.LittleEndian.Uint64(window[sign+8:]) ^ 0x3030303030303030
		end := bits.TrailingZeros64((tail+0x7676767676767676)&0x8080808080808080|1<<63) & 56
		if (head+0x7676767676767f7f)&0x8080808080808080 != 0 || byte(tail>>end) != ','^'0' {
			break
		}
		f := float64(int64(value.EightDigits(head)*1e8+value.EightDigits(tail&(1<<end-1)))) / 1e14
		dst[count], read = math.Float64frombits(math.Float64bits(f)|sign<<63), read+int(sign)+9+end>>3
	}
	return count, read
}

// parseDecimal reads a number of at most exactDigits without an exponent. For anything else, and near the end of the text, length is 0.
func parseDecimal(text []byte) (f float64, length int) {
	if len(text) < len("-0.")+exactDigits+8 {
		return 0, 0
	}
	var sign, mantissa uint64
	if text[0] == '-' {
		sign = 1
	}
	at, digits, decimals := int(sign), 0, 0
	if text[at] == '0' {
		at++
	}
	for ; text[at]-'0' < 10 && digits < exactDigits; at, digits = at+1, digits+1 {
		mantissa = mantissa*10 + uint64(text[at]-'0')
	}
	if text[at] == '.' {
		for at++; ; {
			part, n := leadingDigits(binary.LittleEndian.Uint64(text[at:]))
			if at, decimals = at+n, decimals+n; digits+decimals > exactDigits {
				return 0, 0
			}
			if mantissa = mantissa*powersOfTen[n] + part; n < 8 {
				break
			}
		}
	}
	if text[at] != ',' {
		return 0, 0
	}
	if mantissa < 1<<53 {
		f = float64(int64(mantissa)) / float64(powersOfTen[decimals])
	} else {
		f = roundedQuotient(mantissa, powersOfTen[decimals])
	}
	return math.Float64frombits(math.Float64bits(f) | sign<<63), at
}

// leadingDigits returns the value and count of the digits that begin eight bytes of ASCII, without a branch.
func leadingDigits(word uint64) (number uint64, n int) {
	word ^= 0x3030303030303030
	n = bits.TrailingZeros64((word+0x7676767676767676)&0x8080808080808080) >> 3
	return value.EightDigits(word << uint(64-8*n)), n
}

// roundedQuotient returns the double nearest to a/b.
func roundedQuotient(a, b uint64) float64 {
	shiftA, shiftB := bits.LeadingZeros64(a), bits.LeadingZeros64(b)
	a, b = a<<shiftA, b<<shiftB
	quotient, remainder := bits.Div64(a>>2, a<<62, b)
	// The lowest bit marks a remainder, so that the conversion sees no false tie.
	return float64(int64(quotient|min(remainder, 1))) * math.Float64frombits(uint64(1023-62+shiftB-shiftA)<<52)
}

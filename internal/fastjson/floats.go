package fastjson

import (
	"encoding/binary"
	"encoding/json"
	"math"
	"math/bits"
	"slices"
	"strconv"
)

// appendFloats writes a vector that is not empty.
func appendFloats(dst []byte, vector []float32) ([]byte, error) {
	const roomForRest = 256 // of a request
	dst = slices.Grow(dst, len("-0.012345678,")*len(vector)+roomForRest)
	separator := byte('[')
	for _, f := range vector {
		dst, separator = append(dst, separator), ','
		switch size := math.Float32frombits(math.Float32bits(f) << 1 >> 1); {
		case size >= 1e-6 && size < 1:
			dst = appendFraction(dst, f)
		case size == 0 || size >= 1 && size < 1e21:
			dst = strconv.AppendFloat(dst, float64(f), 'f', -1, 32)
		default:
			text, err := json.Marshal(f)
			if err != nil {
				return nil, err
			}
			dst = append(dst, text...)
		}
	}
	return append(dst, ']'), nil
}

var powersOfFive = [...]uint64{1, 5, 25, 125, 625, 3125, 15625, 78125, 390625, 1953125, 9765625, 48828125, 244140625, 1220703125}

// appendFraction writes the shortest decimal of a magnitude from 1e-6 to below 1. In that range the arithmetic is exact in 64 bits.
func appendFraction(dst []byte, f float32) []byte {
	word := math.Float32bits(f)
	mantissa, exponent := uint64(word&(1<<23-1)|1<<23), 150-word>>23&0xff // the magnitude is mantissa / 2^exponent
	// With this many places, one to ten decimals round to f. So at most one of them ends in 0, which is then the shortest.
	places := exponent*1233>>12 + 1
	radius, shift := powersOfFive[places], (exponent+1-places)&63
	centre := 2 * mantissa * radius
	if mantissa == 1<<23 || centre<<(64-shift) == 1<<63 { // an asymmetric interval, or a tie
		return strconv.AppendFloat(dst, float64(f), 'f', -1, 32)
	}
	digits := (centre + 1<<shift>>1) >> shift
	if shorter := (centre + radius) >> shift / 10 * 10; shorter<<shift > centre-radius {
		digits = shorter
	}
	digits *= powersOfFive[16-places] << (16 - places)
	head, tail := digitBytes(digits/1e8), digitBytes(digits%1e8)
	zeros := bits.LeadingZeros64(tail) / 8
	zeros += zeros / 8 * (bits.LeadingZeros64(head) / 8)
	const ascii = 0x3030303030303030
	dst = append(append(dst, '-')[:len(dst)+int(word>>31)], '0', '.')
	dst = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(dst, head|ascii), tail|ascii)
	return dst[:len(dst)-zeros]
}

// digitBytes returns the eight digits of a number below 1e8, the first in the lowest byte. It divides all parts of a word at once.
func digitBytes(n uint64) uint64 {
	n = n/1e4 | n%1e4<<32
	hundreds := n * 10486 >> 20 & 0x0000007f0000007f
	n = hundreds | (n-100*hundreds)<<16
	tens := n * 103 >> 10 & 0x000f000f000f000f
	return tens | (n-10*tens)<<8
}

package fastjson

import (
	"encoding/json"
	"math"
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

var powersOfFive = [...]uint64{8: 1e8 >> 8, 1e9 >> 9, 1e10 >> 10, 1e11 >> 11, 1e12 >> 12, 1e13 >> 13}

// appendFraction writes the shortest decimal of a magnitude from 1e-6 to below 1. In that range the arithmetic is exact in 64 bits.
func appendFraction(dst []byte, f float32) []byte {
	bits := math.Float32bits(f)
	mantissa, exponent := uint64(bits&(1<<23-1)|1<<23), 150-bits>>23&0xff // the magnitude is mantissa / 2^exponent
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
	dst = append(append(dst, '-')[:len(dst)+int(bits>>31)], '0')
	point := len(dst)
	dst = strconv.AppendUint(dst, radius<<places+digits, 10) // a leading 1 keeps the zeros, and becomes the point
	for dst[point] = '.'; dst[len(dst)-1] == '0'; {
		dst = dst[:len(dst)-1]
	}
	return dst
}

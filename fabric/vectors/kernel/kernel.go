// Package kernel has the inner loops of vector search: in AVX2, in NEON, and in plain Go for other processors.
//
// The length of a vector is a positive multiple of Lanes. Sums of floats may differ in their last bits between processors.
package kernel

import "github.com/selvedge-db/selvedge/internal/invariant"

// Lanes is how many elements a kernel takes in one step.
const Lanes = 32

// checkLengths keeps the assembly within its slices.
func checkLengths(a, b int) {
	if a != b || a == 0 || a%Lanes != 0 {
		invariant.Check(false, "lengths of vectors must be equal and a positive multiple of 32")
	}
}

// Dot returns the inner product.
func Dot(a, b []float32) float32 {
	checkLengths(len(a), len(b))
	if accelerated() {
		return dot(a, b)
	}
	return plainDot(a, b)
}

// SquaredDistance returns the square of the Euclidean distance.
func SquaredDistance(a, b []float32) float32 {
	checkLengths(len(a), len(b))
	if accelerated() {
		return squaredDistance(a, b)
	}
	return plainSquaredDistance(a, b)
}

// AddScaled sets dst to a + scale*b. dst may be a or b.
func AddScaled(dst, a, b []float32, scale float32) {
	checkLengths(len(a), len(b))
	if accelerated() {
		addScaled(dst[:len(a)], a, b, scale)
	} else {
		plainAddScaled(dst[:len(a)], a, b, scale)
	}
}

// Quantize sets dst to the int8 nearest to scale*src, within ±limit.
func Quantize(dst []byte, src []float32, scale, limit float32) {
	checkLengths(len(dst), len(src))
	if accelerated() {
		quantize(dst, src, scale, limit)
	} else {
		plainQuantize(dst, src, scale, limit)
	}
}

// Expand sets dst to scale times the int8 of src.
func Expand(dst []float32, src []byte, scale float32) {
	checkLengths(len(dst), len(src))
	if accelerated() {
		expand(dst, src, scale)
	} else {
		plainExpand(dst, src, scale)
	}
}

// SumLookups scans Lanes interleaved codes: codes[j*Lanes+i] is byte j of code i. For each j, tables has 16 entries for the low half
// of that byte and 16 for the high half, all below 128. sums[i] becomes the sum of the entries of code i, modulo 65,536.
// Further groups of Lanes codes and sums may follow.
func SumLookups(sums []uint16, codes, tables []byte) {
	checkLengths(len(tables), len(tables))
	for fast := accelerated(); len(sums) > 0; sums, codes = sums[Lanes:], codes[len(tables):] {
		if fast {
			sumLookups((*[Lanes]uint16)(sums), codes[:len(tables)], tables)
		} else {
			plainSumLookups((*[Lanes]uint16)(sums), codes[:len(tables)], tables)
		}
	}
}

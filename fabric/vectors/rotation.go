package vectors

import (
	"math"
	"math/bits"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
	"github.com/selvedge-db/selvedge/search"
)

// rotate returns a vector as the index holds it: padded, of length 1 for cosine, and rotated. The rotation keeps distances and spreads
// any vector evenly over the elements, which the error estimates of quantization assume.
func (x Index) rotate(vector []float64) []float32 {
	scale := 1.0
	if x.Definition.Metric == search.Cosine {
		scale = 1 / math.Sqrt(search.InnerProduct.Score(vector, vector))
	}
	out := make([]float32, x.width())
	for i, f := range vector {
		out[i] = float32(f * scale)
	}
	// The transform needs a power of two. Overlapping windows cover other widths.
	window := 1 << (bits.Len(uint(len(out))) - 1)
	rest := len(out) - window
	starts := []int{0, rest, rest / 2, 0, rest}
	if rest == 0 {
		starts = starts[:3]
	}
	for pass, start := range starts {
		randomHadamard(out[start:start+window], uint64(pass))
	}
	return out
}

// randomHadamard flips pseudo-random signs and applies the orthonormal Walsh-Hadamard transform.
func randomHadamard(v []float32, seed uint64) {
	scale := float32(1 / math.Sqrt(float64(len(v))))
	signed := [2]float32{scale, -scale}
	var signs uint64
	for i := 0; i < len(v); i, signs = i+4, signs>>4 {
		if i%64 == 0 {
			signs = chain(seed, uint64(i))
		}
		p := (*[4]float32)(v[i:])
		p[0], p[1], p[2], p[3] = butterfly(p[0]*signed[signs&1], p[1]*signed[signs>>1&1], p[2]*signed[signs>>2&1], p[3]*signed[signs>>3&1])
	}
	for i := 0; i < len(v); i += 32 {
		p := (*[32]float32)(v[i:])
		for j := range 4 {
			a, b, c, d := butterfly(p[j], p[j+4], p[j+8], p[j+12])
			e, f, g, h := butterfly(p[j+16], p[j+20], p[j+24], p[j+28])
			p[j], p[j+4], p[j+8], p[j+12] = a+e, b+f, c+g, d+h
			p[j+16], p[j+20], p[j+24], p[j+28] = a-e, b-f, c-g, d-h
		}
	}
	for half := 32; half < len(v); half *= 2 {
		for i := 0; i < len(v); i += 2 * half {
			a, b := v[i:i+half], v[i+half:i+2*half]
			kernel.AddScaled(a, a, b, 1)
			kernel.AddScaled(b, a, b, -2)
		}
	}
}

func butterfly(a, b, c, d float32) (_, _, _, _ float32) {
	a, b, c, d = a+b, a-b, c+d, c-d
	return a + c, b + d, a - c, b - d
}

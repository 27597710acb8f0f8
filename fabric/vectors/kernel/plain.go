package kernel

import "math"

func plainDot(a, b []float32) float32 {
	var sum float64
	for i, x := range a {
		sum += float64(x * b[i])
	}
	return float32(sum)
}

func plainSquaredDistance(a, b []float32) float32 {
	var sum float64
	for i, x := range a {
		sum += float64((x - b[i]) * (x - b[i]))
	}
	return float32(sum)
}

func plainAddScaled(dst, a, b []float32, scale float32) {
	for i := range dst {
		dst[i] = a[i] + scale*b[i]
	}
}

func plainQuantize(dst []byte, src []float32, scale, limit float32) {
	for i, x := range src {
		dst[i] = byte(int8(math.RoundToEven(float64(max(-limit, min(limit, x*scale))))))
	}
}

func plainExpand(dst []float32, src []byte, scale float32) {
	for i, x := range src {
		dst[i] = float32(int8(x)) * scale
	}
}

func plainSumLookups(sums *[Lanes]uint16, codes, tables []byte) {
	clear(sums[:])
	for ; len(codes) > 0; codes, tables = codes[Lanes:], tables[Lanes:] {
		for i, code := range codes[:Lanes] {
			sums[i] += uint16(tables[code&15] + tables[16+code>>4])
		}
	}
}

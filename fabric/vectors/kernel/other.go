//go:build !amd64 && !arm64

package kernel

func accelerated() bool { return false }

func dot(a, b []float32) float32 { return plainDot(a, b) }

func squaredDistance(a, b []float32) float32 { return plainSquaredDistance(a, b) }

func addScaled(dst, a, b []float32, scale float32) { plainAddScaled(dst, a, b, scale) }

func quantize(dst []byte, src []float32, scale, limit float32) { plainQuantize(dst, src, scale, limit) }

func expand(dst []float32, src []byte, scale float32) { plainExpand(dst, src, scale) }

func sumLookups(sums *[Lanes]uint16, codes, tables []byte) { plainSumLookups(sums, codes, tables) }

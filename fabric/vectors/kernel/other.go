//go:build !amd64 && !arm64

package kernel

func accelerated() bool { return false }

func dot(a, b []float32) float32                               { panic("no assembly") }
func squaredDistance(a, b []float32) float32                   { panic("no assembly") }
func addScaled(dst, a, b []float32, scale float32)             { panic("no assembly") }
func quantize(dst []byte, src []float32, scale, limit float32) { panic("no assembly") }
func expand(dst []float32, src []byte, scale float32)          { panic("no assembly") }
func sumLookups(sums *[Lanes]uint16, codes, tables []byte)     { panic("no assembly") }

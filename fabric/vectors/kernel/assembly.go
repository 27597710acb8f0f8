//go:build amd64 || arm64

package kernel

import (
	"runtime"

	"golang.org/x/sys/cpu"
)

func accelerated() bool { return runtime.GOARCH == "arm64" || cpu.X86.HasAVX2 && cpu.X86.HasFMA }

//go:noescape
func dot(a, b []float32) float32

//go:noescape
func squaredDistance(a, b []float32) float32

//go:noescape
func addScaled(dst, a, b []float32, scale float32)

//go:noescape
func quantize(dst []byte, src []float32, scale, limit float32)

//go:noescape
func expand(dst []float32, src []byte, scale float32)

//go:noescape
func sumLookups(sums *[Lanes]uint16, codes, tables []byte)

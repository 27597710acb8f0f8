//go:build !amd64

package kernel

import "unsafe"

func fillTables(tables, elements []byte) { plainFillTables(tables, elements) }

func estimate(dst []float32, sums []uint16, squares, factors []float32, c *Coefficients) {
	plainEstimate(dst, sums, squares, factors, c)
}

func selectAtMost(dst []int32, values []float32, limit float32) int {
	return plainSelect(dst, values, limit)
}

func prefetch(unsafe.Pointer, uintptr) {}

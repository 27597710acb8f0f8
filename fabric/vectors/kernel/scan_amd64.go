package kernel

import "unsafe"

//go:noescape
func fillTables(tables, elements []byte)

//go:noescape
func estimate(dst []float32, sums []uint16, squares, factors []float32, c *Coefficients)

//go:noescape
func selectAtMost(dst []int32, values []float32, limit float32) int

//go:noescape
func prefetch(start unsafe.Pointer, bytes uintptr)

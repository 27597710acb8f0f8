package kernel

import (
	"encoding/binary"
	"unsafe"
)

// The steps before and after SumLookups. They have assembly only for amd64.

const (
	// MaxElement bounds the elements of FillTables, so that the sum of two entries fits a byte.
	MaxElement = 15
	// TableBias keeps an entry from being negative.
	TableBias = 4 * MaxElement
)

// FillTables writes 16 entries for every four int8 elements: TableBias plus their sum, in which the bits of the entry's number negate them.
func FillTables(tables, elements []byte) {
	checkLengths(len(elements), len(tables)/4)
	if accelerated() {
		fillTables(tables, elements)
	} else {
		plainFillTables(tables, elements)
	}
}

func plainFillTables(tables, elements []byte) {
	const everyByte = 0x0101010101010101
	for i := 0; i < len(elements); i += 4 {
		four, table := (*[4]byte)(elements[i:i+4]), (*[16]byte)(tables[4*i:4*i+16])
		a, b, c, d := int64(int8(four[0])), int64(int8(four[1])), int64(int8(four[2])), int64(int8(four[3]))
		sums := (TableBias+a+b+c)*everyByte - a*0x0200020002000200 - b*0x0202000002020000 - c*0x0202020200000000
		binary.LittleEndian.PutUint64(table[:], uint64(sums+d*everyByte))
		binary.LittleEndian.PutUint64(table[8:], uint64(sums-d*everyByte))
	}
}

// Coefficients are those of Estimate.
type Coefficients struct {
	Base, Weight, Slope, Offset float32
	Bias                        uint16
}

// Estimate sets dst to Base + Weight*squares + factors*(Slope*int16(sums-Bias) + Offset).
func Estimate(dst []float32, sums []uint16, squares, factors []float32, c *Coefficients) {
	checkLengths(len(dst), len(sums))
	if accelerated() {
		estimate(dst, sums, squares[:len(dst)], factors[:len(dst)], c)
	} else {
		plainEstimate(dst, sums, squares, factors, c)
	}
}

func plainEstimate(dst []float32, sums []uint16, squares, factors []float32, c *Coefficients) {
	for i, sum := range sums {
		dst[i] = c.Base + c.Weight*squares[i] + factors[i]*(c.Slope*float32(int16(sum-c.Bias))+c.Offset)
	}
}

// Select returns the positions of the values that are at most limit, which NaN never is. dst must have capacity for all.
func Select(dst []int32, values []float32, limit float32) []int32 {
	if dst = dst[:len(values)]; len(values) == 0 || !accelerated() {
		return dst[:plainSelect(dst, values, limit)]
	}
	checkLengths(len(dst), len(values))
	return dst[:selectAtMost(dst, values, limit)]
}

func plainSelect(dst []int32, values []float32, limit float32) (n int) {
	for i, v := range values {
		if v <= limit {
			dst[n] = int32(i)
			n++
		}
	}
	return n
}

// Prefetch starts to load data of any length into the processor's cache.
func Prefetch[T any](data []T) {
	if len(data) > 0 {
		prefetch(unsafe.Pointer(&data[0]), uintptr(len(data))*unsafe.Sizeof(data[0]))
	}
}

package value

import (
	"cmp"
	"math"
	"math/bits"
	"strconv"
)

// Integer is a whole number from -2^63 to 2^64-1: any signed or unsigned 64-bit integer. Its arithmetic is exact, and
// returns false on overflow. The zero Integer is 0.
type Integer struct {
	magnitude uint64
	negative  bool
}

// IntegerOf returns an int64 as an Integer.
func IntegerOf(n int64) Integer {
	if n < 0 {
		return Integer{-uint64(n), true}
	}
	return Integer{uint64(n), false}
}

// maxNegativeMagnitude is the magnitude of the least Integer.
const maxNegativeMagnitude = 1 << 63

// exactFloatLimit is the magnitude from which a float64 cannot represent every integer.
const exactFloatLimit = 1 << 53

// mayBeRounded reports whether some 64-bit integer other than f rounds to f.
func mayBeRounded(f float64) bool {
	return f >= exactFloatLimit && f <= 1<<64 || f <= -exactFloatLimit && f >= -maxNegativeMagnitude
}

// Whole returns v as an Integer if it is written with digits only, or if its float64 value is whole.
func (v Value) Whole() (Integer, bool) {
	if v.kind != KindNumber {
		return Integer{}, false
	}
	f := v.Float64()
	if mayBeRounded(f) {
		if n, ok := parseInteger(v.text); ok {
			return n, true
		}
	}
	if f != math.Trunc(f) || f >= 1<<64 || f < -maxNegativeMagnitude {
		return Integer{}, false
	}
	return wholeOf(f), true
}

// wholeOf converts a whole float64 that is in the range of Integer.
func wholeOf(f float64) Integer { return Integer{uint64(math.Abs(f)), f < 0} }

// parseInteger reads an Integer that is written with digits alone.
func parseInteger(text string) (Integer, bool) {
	negative := text[0] == '-'
	if negative {
		text = text[1:]
	}
	n, err := strconv.ParseUint(text, 10, 64)
	return Integer{n, negative && n != 0}, err == nil && (!negative || n <= maxNegativeMagnitude)
}

// roundingOffset returns the exact number in text minus f, the float64 that it rounds to. It is 0 unless the number is
// an Integer. mayBeRounded(f) must hold.
func roundingOffset(text string, f float64) int {
	n, ok := parseInteger(text)
	if !ok {
		return 0
	}
	base := uint64(0) // represents 2^64: the subtraction wraps to the correct difference
	if f < 1<<64 {
		base = uint64(math.Abs(f))
	}
	if d := int(int64(n.magnitude - base)); !n.negative {
		return d
	} else {
		return -d
	}
}

// Uint returns n as a JSON number.
func Uint(n uint64) Value { return Value{kind: KindNumber, text: strconv.FormatUint(n, 10)} }

// Value returns n as a JSON number.
func (n Integer) Value() Value {
	if n.negative {
		return Int(int64(-n.magnitude))
	}
	return Uint(n.magnitude)
}

// Negative reports whether n is below 0.
func (n Integer) Negative() bool { return n.negative }

// Bits returns n in two's complement.
func (n Integer) Bits() uint64 {
	if n.negative {
		return -n.magnitude
	}
	return n.magnitude
}

// Compare orders two Integers.
func (n Integer) Compare(m Integer) int {
	switch {
	case n.negative != m.negative:
		if n.negative {
			return -1
		}
		return 1
	case n.negative:
		return cmp.Compare(m.magnitude, n.magnitude)
	}
	return cmp.Compare(n.magnitude, m.magnitude)
}

// Float64 returns the nearest double.
func (n Integer) Float64() float64 {
	if n.negative {
		return -float64(n.magnitude)
	}
	return float64(n.magnitude)
}

// Int64 returns n as an int64, or false if it does not fit.
func (n Integer) Int64() (int64, bool) {
	if n.negative {
		return int64(-n.magnitude), true
	}
	return int64(n.magnitude), n.magnitude < maxNegativeMagnitude
}

// Negate returns -n.
func (n Integer) Negate() (Integer, bool) { return newInteger(n.magnitude, !n.negative) }

// newInteger builds a result, and returns false if it is out of range.
func newInteger(magnitude uint64, negative bool) (Integer, bool) {
	negative = negative && magnitude != 0
	return Integer{magnitude, negative}, !negative || magnitude <= maxNegativeMagnitude
}

// Add returns n + m.
func (n Integer) Add(m Integer) (Integer, bool) {
	if n.negative == m.negative {
		sum, carry := bits.Add64(n.magnitude, m.magnitude, 0)
		out, ok := newInteger(sum, n.negative)
		return out, ok && carry == 0
	}
	if n.magnitude < m.magnitude {
		n, m = m, n
	}
	return newInteger(n.magnitude-m.magnitude, n.negative)
}

// Subtract returns n - m.
func (n Integer) Subtract(m Integer) (Integer, bool) {
	m.negative = !m.negative // m may now be out of range, which Add accepts
	return n.Add(m)
}

// Multiply returns n * m.
func (n Integer) Multiply(m Integer) (Integer, bool) {
	high, low := bits.Mul64(n.magnitude, m.magnitude)
	out, ok := newInteger(low, n.negative != m.negative)
	return out, ok && high == 0
}

// Divide returns n / m, or false if the quotient is not whole.
func (n Integer) Divide(m Integer) (Integer, bool) {
	if m.magnitude == 0 || n.magnitude%m.magnitude != 0 {
		return Integer{}, false
	}
	return newInteger(n.magnitude/m.magnitude, n.negative != m.negative)
}

// Remainder returns n % m with the sign of n, or false if m is 0.
func (n Integer) Remainder(m Integer) (Integer, bool) {
	if m.magnitude == 0 {
		return Integer{}, false
	}
	return newInteger(n.magnitude%m.magnitude, n.negative)
}

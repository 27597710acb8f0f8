package fn

import (
	"math"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// exact reports whether f is in the range where doubles represent every integer.
func exact(f float64) bool { return f < exactWhole && f > -exactWhole }

// Numeric converts like TO_NUMBER, but keeps all digits of integers.
func Numeric(v value.Value) value.Value {
	if v.Kind() == value.KindNumber {
		return v
	}
	f := ToNumber(v)
	if exact(f) {
		return value.Float(f)
	}
	for v.Kind() == value.KindArray {
		v = v.Items()[0] // an empty array would have converted to 0
	}
	if v.Kind() == value.KindNumber {
		return v
	}
	digits := strings.TrimSpace(v.Str())
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
		return value.Int(n)
	}
	if n, err := strconv.ParseUint(strings.TrimPrefix(digits, "+"), 10, 64); err == nil {
		return value.Uint(n)
	}
	return value.Float(f)
}

// ToWhole converts to an integer by truncation, clamped to the 64-bit range.
func ToWhole(v value.Value) value.Integer {
	f := ToNumber(v)
	if exact(f) {
		return value.IntegerOf(int64(f))
	}
	n, ok := Numeric(v).Whole()
	switch {
	case ok:
		return n
	case f < 0:
		return value.IntegerOf(math.MinInt64)
	}
	n, _ = value.Uint(math.MaxUint64).Whole()
	return n
}

// wholeSteps counts the integers of a range. It returns false if an argument is not an
// integer or the range is too long.
func wholeSteps(from, to, step value.Value) (first, stride value.Integer, count uint64, ok bool) {
	first, ok = from.Whole()
	last, lastOK := to.Whole()
	stride, stepOK := step.Whole()
	if !ok || !lastOK || !stepOK {
		return first, stride, 0, false
	}
	span, ok := last.Subtract(first)
	if remainder, remainderOK := span.Remainder(stride); ok && remainderOK {
		span, _ = span.Subtract(remainder)
		span, ok = span.Divide(stride)
	}
	return first, stride, span.Bits() + 1, ok && span.Bits() < math.MaxUint64
}

// power raises an integer to a power. It returns false if the result is not a 64-bit integer.
func power(base value.Value, exponent float64) (value.Integer, bool) {
	n, ok := base.Whole()
	if !ok || exponent != math.Trunc(exponent) || exponent < 0 || exponent > 64 {
		return n, false
	}
	out := value.IntegerOf(1)
	for range int(exponent) {
		if out, ok = out.Multiply(n); !ok {
			return out, false
		}
	}
	return out, true
}

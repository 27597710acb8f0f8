package aggregate

import (
	"math"
	"math/big"

	"github.com/selvedge-db/selvedge/value"
)

const (
	maxExactInt = 1 << 53 // doubles hold every integer below it
	// Products of doubles within these magnitudes, and sums of such products, neither overflow nor lose low bits.
	minFactor, maxFactor = 0x1p-400, 0x1p400
	maxPart              = 0x1p900
	// widePrecision holds any weighted sum of squares of doubles without rounding.
	widePrecision = 4608
)

// ExactSum adds numbers without rounding, so their order does not matter and a retraction leaves no trace. The zero value is 0, and copies are independent.
//
// Its value is the sum of its fields. Usual numbers need no allocation: each part takes the rounding errors of the one before.
type ExactSum struct {
	intSum int64
	parts  [4]float64
	wide   *big.Float // what the parts cannot hold; it is replaced and never changed
}

func newWide() *big.Float { return new(big.Float).SetPrec(widePrecision) }

// wideOf converts a number. Integers of 64 bits keep all their digits.
func wideOf(number value.Value) *big.Float {
	switch n, whole := number.Whole(); {
	case !whole:
		return newWide().SetFloat64(number.Float64())
	case n.Negative():
		return newWide().SetInt64(int64(n.Bits()))
	default:
		return newWide().SetUint64(n.Bits())
	}
}

// Add adds a number weight times.
func (s *ExactSum) Add(number value.Value, weight int64) {
	s.addNumber(number, number.Float64(), weight)
}

// addNumber is Add for a caller that has the number as the double f already.
func (s *ExactSum) addNumber(number value.Value, f float64, weight int64) {
	if math.Abs(f) < maxExactInt {
		s.addWeighted(f, weight)
		return
	}
	n, whole := number.Whole()
	if !whole {
		s.addWeighted(f, weight)
		return
	}
	high := float64(n.Bits() >> 32)
	if n.Negative() {
		high = float64(int64(n.Bits()) >> 32)
	}
	s.addWeighted(high*(1<<32), weight)
	s.addWeighted(float64(uint32(n.Bits())), weight)
}

// addSquare is addNumber for the square of the number.
func (s *ExactSum) addSquare(number value.Value, f float64, weight int64) {
	if math.Abs(f) >= maxExactInt || !isSafeFactor(f) {
		x := wideOf(number)
		s.addWide(x.Mul(x, x), weight)
		return
	}
	product, lost := twoProduct(f, f)
	s.addWeighted(product, weight)
	s.addWeighted(lost, weight)
}

func isSafeFactor(f float64) bool {
	return f == 0 || math.Abs(f) > minFactor && math.Abs(f) < maxFactor
}

// twoProduct returns a rounded product and its error. The conversion keeps the compiler from fusing it with a later addition.
func twoProduct(a, b float64) (product, lost float64) {
	product = float64(a * b)
	return product, math.FMA(a, b, -product)
}

// twoSum returns a rounded sum and its error (Knuth).
func twoSum(a, b float64) (sum, lost float64) {
	sum = a + b
	fromB := sum - a
	return sum, (a - (sum - fromB)) + (b - fromB)
}

func (s *ExactSum) addWeighted(f float64, weight int64) {
	switch w := float64(weight); {
	case weight == 1:
		s.AddFloat(f)
	case isSafeFactor(f) && math.Abs(w) < maxExactInt:
		product, lost := twoProduct(f, w)
		s.AddFloat(product)
		s.AddFloat(lost)
	default:
		s.addWide(newWide().SetFloat64(f), weight)
	}
}

// AddInt adds an integer.
func (s *ExactSum) AddInt(n int64) {
	if (n >= 0) != (s.intSum+n >= s.intSum) {
		s.addWide(newWide().SetInt64(s.intSum), 1)
		s.intSum = 0
	}
	s.intSum += n
}

// AddFloat adds a double. An infinity counts as a number beyond the range of doubles, and NaN as +Inf.
func (s *ExactSum) AddFloat(f float64) {
	switch size := math.Abs(f); {
	case size < maxExactInt && float64(int64(f)) == f:
		s.AddInt(int64(f))
	case size < maxPart:
		s.addToParts(f)
	case size <= math.MaxFloat64:
		s.addWide(newWide().SetFloat64(f), 1)
	case f < 0:
		s.addWeighted(-math.MaxFloat64, math.MaxInt64)
	default:
		s.addWeighted(math.MaxFloat64, math.MaxInt64)
	}
}

func (s *ExactSum) addToParts(f float64) {
	for i := range s.parts {
		if s.parts[i], f = twoSum(s.parts[i], f); f == 0 {
			return
		}
	}
	s.addWide(newWide().SetFloat64(f), 1)
}

func (s *ExactSum) addWide(x *big.Float, weight int64) {
	sum := newWide().SetInt64(weight)
	if sum.Mul(sum, x); s.wide != nil {
		sum.Add(sum, s.wide)
	}
	if s.wide = sum; sum.Sign() == 0 {
		s.wide = nil
	}
}

// Merge adds another sum.
func (s *ExactSum) Merge(other *ExactSum) {
	s.AddInt(other.intSum)
	for _, part := range other.parts {
		if part != 0 {
			s.AddFloat(part)
		}
	}
	if other.wide != nil {
		s.addWide(other.wide, 1)
	}
}

func (s *ExactSum) exact() *big.Float {
	sum := newWide().SetInt64(s.intSum)
	for _, part := range s.parts {
		if part != 0 {
			sum.Add(sum, big.NewFloat(part))
		}
	}
	if s.wide != nil {
		sum.Add(sum, s.wide)
	}
	return sum
}

// Float64 returns the nearest double, which may be infinite.
func (s *ExactSum) Float64() float64 {
	if whole := float64(s.intSum); math.Abs(whole) < maxExactInt {
		folded := *s
		if folded.addToParts(whole); folded.parts[2] == 0 && folded.parts[3] == 0 && folded.wide == nil {
			return folded.parts[0] + folded.parts[1] // one addition rounds once
		}
	}
	f, _ := s.exact().Float64()
	return f
}

// Value returns the sum with all its digits if it is an integer of 64 bits, otherwise the nearest double, and null on overflow.
func (s *ExactSum) Value() value.Value {
	if *s == (ExactSum{intSum: s.intSum}) {
		return value.Int(s.intSum)
	}
	f := s.Float64()
	if math.Abs(f) >= maxExactInt {
		switch n, accuracy := s.exact().Int(nil); {
		case accuracy != big.Exact:
		case n.IsInt64():
			return value.Int(n.Int64())
		case n.IsUint64():
			return value.Uint(n.Uint64())
		}
	}
	return value.Float(f)
}

// Package precise computes powers and logarithms to the last digit, so that results which are whole numbers come out whole:
// math.Pow(4096, 0.25) is 7.999999999999998, and rounding it down gives 7.
//
// Guarantees: special cases give the results of package math. Other results are correctly
// rounded, except for values within about 2^-70 of the midpoint between two doubles.
//
// Not guaranteed: speed. A power takes several times as long as math.Pow does.
//
// Intermediate values are unevaluated sums of two doubles, with the error-free sums and products of Dekker and Knuth.
package precise

import "math"

// doubleDouble is the unevaluated sum of high and low, where low is less than half an ulp of high.
type doubleDouble struct{ high, low float64 }

// The natural logarithms of 2 and 10.
var (
	ln2  = doubleDouble{math.Ln2, 2.3190468138462996e-17}
	ln10 = doubleDouble{math.Ln10, -2.1707562233822494e-16}
)

// fastTwoSum adds two doubles exactly. a must have the larger magnitude.
func fastTwoSum(a, b float64) doubleDouble {
	sum := a + b
	return doubleDouble{sum, b - (sum - a)}
}

// twoSum adds any two doubles exactly.
func twoSum(a, b float64) doubleDouble {
	s := a + b
	bVirtual := s - a
	return doubleDouble{s, (a - (s - bVirtual)) + (b - bVirtual)}
}

func (a doubleDouble) plus(b doubleDouble) doubleDouble {
	s := twoSum(a.high, b.high)
	return fastTwoSum(s.high, s.low+(a.low+b.low))
}

func (a doubleDouble) times(b doubleDouble) doubleDouble {
	product := float64(a.high * b.high) // the conversion prevents a fused multiply-add
	return fastTwoSum(product, math.FMA(a.high, b.high, -product)+(a.high*b.low+a.low*b.high))
}

func (a doubleDouble) dividedBy(b doubleDouble) doubleDouble {
	first := a.high / b.high
	rest := math.FMA(-first, b.high, a.high) + (a.low - first*b.low)
	return fastTwoSum(first, rest/b.high)
}

func fromInt(n int) doubleDouble { return doubleDouble{high: float64(n)} }

// log returns the natural logarithm of a positive, finite number. For x = m * 2^e it is e*ln
// 2 + 2*artanh((m-1)/(m+1)).
func log(x float64) doubleDouble {
	m, e := math.Frexp(x)
	if m < math.Sqrt2/2 {
		m, e = 2*m, e-1
	}
	s := twoSum(m, -1).dividedBy(twoSum(m, 1))
	square := s.times(s)
	const terms, preciseTerms = 15, 5 // the number of terms, and how many of them need doubleDouble precision
	tail := 0.0
	for k := terms; k >= preciseTerms; k-- {
		tail = tail*square.high + 1/float64(2*k+1)
	}
	series := doubleDouble{high: tail}
	for k := preciseTerms - 1; k >= 0; k-- {
		series = series.times(square).plus(fromInt(1).dividedBy(fromInt(2*k + 1)))
	}
	out := series.times(s)
	return ln2.times(fromInt(e)).plus(doubleDouble{2 * out.high, 2 * out.low})
}

// exp raises e to x, as e^x = 2^k * (e^(r/16))^16. The result must fit a double.
func exp(x doubleDouble) float64 {
	k := math.Round(x.high / math.Ln2)
	r := x.plus(ln2.times(doubleDouble{high: -k}))
	r = doubleDouble{r.high / 16, r.low / 16}
	series := fromInt(1)
	for n := 14; n > 0; n-- {
		series = series.times(r).dividedBy(fromInt(n)).plus(fromInt(1))
	}
	for range 4 {
		series = series.times(series)
	}
	return math.Ldexp(series.high, int(k))
}

// Pow raises x to the power y.
func Pow(x, y float64) float64 {
	estimate := math.Pow(x, y)
	size := math.Abs(estimate)
	const lower, upper = 1e-300, 1e300 // outside this range a doubleDouble loses its low part
	if !(size > lower && size < upper) || size == 1 || y == 1 || math.IsInf(y, 0) {
		return estimate
	}
	return math.Copysign(exp(log(math.Abs(x)).times(doubleDouble{high: y})), estimate)
}

// Log is the natural logarithm.
func Log(x float64) float64 { return logarithm(x, fromInt(1)) }

// Log2 is the logarithm to base 2.
func Log2(x float64) float64 { return logarithm(x, ln2) }

// Log10 is the logarithm to base 10.
func Log10(x float64) float64 { return logarithm(x, ln10) }

// logarithm returns the logarithm of x, given the natural logarithm of the base.
func logarithm(x float64, base doubleDouble) float64 {
	if !(x > 0) || math.IsInf(x, 0) {
		return math.Log(x)
	}
	return log(x).dividedBy(base).high
}

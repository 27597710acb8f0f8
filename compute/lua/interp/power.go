package interp

import "math"

// Powers and logarithms. Those of C almost always give the nearest number, while Go's can miss it, so that 9^1.5 is not 27. A script
// that rounds such a result down would be off by one. So the functions here compute with twice the precision, and round once.

// wide is a number of about 100 bits: the nearest float64, and the rest.
type wide struct{ high, low float64 }

// exactSum adds without rounding.
func exactSum(a, b float64) wide {
	high := a + b
	partOfB := high - a
	return wide{high, (a - (high - partOfB)) + (b - partOfB)}
}

func (a wide) plus(b wide) wide {
	sum := exactSum(a.high, b.high)
	return exactSum(sum.high, sum.low+a.low+b.low)
}

func (a wide) times(b wide) wide {
	high := float64(a.high * b.high) // the conversion prevents a fused operation
	return exactSum(high, math.FMA(a.high, b.high, -high)+a.high*b.low+a.low*b.high)
}

func (a wide) over(n float64) wide {
	high := a.high / n
	return exactSum(high, (math.FMA(-high, n, a.high)+a.low)/n)
}

// exp returns e^a as fraction * 2^exponent, from Taylor's series.
func (a wide) exp() (fraction wide, exponent int) {
	const terms, ln2Low = 20, math.Ln2 - 0x1.62e42fefa39efp-1
	twos := math.Round(a.high / math.Ln2)
	rest := a.plus(wide{math.Ln2, ln2Low}.times(wide{high: -twos}))
	for n := float64(terms); n > 0; n-- {
		fraction = fraction.times(rest).over(n).plus(wide{high: 1})
	}
	return fraction, int(twos)
}

// wideLog refines the logarithm of a positive number by a step of Newton's method.
func wideLog(n float64) wide {
	rough := math.Log(n)
	if n < 0x1p-1000 { // on some processors math.Log is wrong for subnormal numbers
		rough = math.Log(n*0x1p64) - 64*math.Ln2
	}
	inverse, exponent := wide{high: -rough}.exp()
	return inverse.times(wide{high: math.Ldexp(n, exponent)}).plus(wide{high: -1}).plus(wide{high: rough})
}

// isSpecial reports a result that more precision cannot improve.
func isSpecial(n float64) bool { return n == 0 || math.IsInf(n, 0) || math.IsNaN(n) }

// Pow is the operator ^.
func Pow(base, exponent float64) float64 {
	rough := math.Pow(base, exponent)
	isExact := base == math.Trunc(base) && exponent == math.Trunc(exponent) && exponent >= 0 && math.Abs(rough) < 1<<53
	if isExact || isSpecial(rough) || isSpecial(base) || isSpecial(exponent) {
		return rough
	}
	fraction, twos := wideLog(math.Abs(base)).times(wide{high: exponent}).exp()
	return math.Copysign(math.Ldexp(fraction.high, twos), rough)
}

// Exp is math.exp.
func Exp(n float64) float64 {
	if !(math.Abs(n) < 1000) {
		return math.Exp(n)
	}
	fraction, twos := wide{high: n}.exp()
	return math.Ldexp(fraction.high, twos)
}

// Log is math.log.
func Log(n float64) float64 {
	if rough := math.Log(n); isSpecial(rough) {
		return rough
	}
	return wideLog(n).high
}

// Log10 is math.log10.
func Log10(n float64) float64 {
	if rough := math.Log(n); isSpecial(rough) {
		return rough
	}
	const log10ELow = math.Log10E - 0x1.bcb7b1526e50ep-2
	return wideLog(n).times(wide{math.Log10E, log10ELow}).high
}

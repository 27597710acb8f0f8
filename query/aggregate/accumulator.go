// Package aggregate computes the aggregates of queries, pipelines and incremental queries.
//
// An Accumulator has a bounded size, so it fits into one cell (key-value entry) of a state table. A Multiset keeps one cell for each distinct value,
// for distinct counts and for minima and maxima with retractions. Sums are exact, so results do not depend on the order of
// values or on how they were divided and merged. Callers deal with nulls and values of the wrong type before they add a value.
package aggregate

import (
	"math"
	"math/big"

	"github.com/selvedge-db/selvedge/value"
)

// Kind is an aggregate function.
type Kind uint8

// The kinds. Those from Sum to SampleStdDev take numbers only.
const (
	Count Kind = iota
	Sum
	Mean
	Variance // of a population
	SampleVariance
	StdDev // of a population
	SampleStdDev
	Min
	Max
	First
	Last
)

// Invertible reports whether an Accumulator of this kind takes negative weights.
func (k Kind) Invertible() bool { return k < Min }

func (k Kind) hasSum() bool     { return k >= Sum && k < Min }
func (k Kind) hasSquares() bool { return k >= Variance && k < Min }

// Accumulator is one aggregate of one group. With only its Kind set it is empty. Copies are independent.
type Accumulator struct {
	Kind         Kind
	count        int64
	sum, squares ExactSum
	selected     value.Value // the result of a kind that is not invertible
	order        string      // the position of selected, see AddOrdered
}

// FromMoments returns the accumulator of count numbers with this sum. deviations is the sum of their squared distances from the mean.
func FromMoments(kind Kind, count int64, sum ExactSum, deviations float64) Accumulator {
	a := Accumulator{Kind: kind, count: count, sum: sum}
	if kind.hasSquares() && count > 0 {
		const precision = 192 // far more than the given deviations have
		square := sum.exact()
		square.Mul(square, square)
		a.squares.AddFloat(deviations)
		a.squares.addWide(new(big.Float).SetPrec(precision).SetMode(big.ToZero).Quo(square, newWide().SetInt64(count)), 1)
	}
	return a
}

// Moments is the inverse of FromMoments.
func (a *Accumulator) Moments() (sum ExactSum, deviations float64) {
	if a.Kind.hasSquares() && a.count > 0 {
		deviations = a.deviationsOver(1)
	}
	return a.sum, deviations
}

// Count returns the sum of the weights.
func (a *Accumulator) Count() int64 { return a.count }

// Order returns the position that AddOrdered gave the selected value.
func (a *Accumulator) Order() string { return a.order }

// Add adds a value weight times, and copies what it keeps of it. A negative weight retracts the value, and needs an invertible kind.
func (a *Accumulator) Add(v value.Value, weight int64) {
	switch {
	case a.Kind.hasSum():
		f := v.Float64()
		if a.sum.addNumber(v, f, weight); a.Kind.hasSquares() {
			a.squares.addSquare(v, f, weight)
		}
	case a.Kind != Count && a.replacesSelected(v, a.order):
		a.selected = v.Clone()
	}
	a.count += weight
}

// AddOrdered adds a value once. First and Last choose by the bytes of order, and only among equal ones by arrival.
func (a *Accumulator) AddOrdered(v value.Value, order []byte) {
	if a.Kind != First && a.Kind != Last {
		a.Add(v, 1)
		return
	}
	if a.replacesSelected(v, string(order)) {
		a.selected, a.order = v.Clone(), string(order)
	}
	a.count++
}

// replacesSelected reports whether a later value replaces the selected one.
func (a *Accumulator) replacesSelected(v value.Value, order string) bool {
	switch {
	case a.count == 0:
		return true
	case a.Kind == First:
		return order < a.order
	case a.Kind == Last:
		return order >= a.order
	case a.Kind == Min:
		return value.Compare(v, a.selected) < 0
	}
	return value.Compare(v, a.selected) > 0
}

// Merge adds the state of another accumulator of the same kind, whose rows come after those of a.
func (a *Accumulator) Merge(later *Accumulator) {
	switch {
	case a.Kind.hasSum():
		a.sum.Merge(&later.sum)
		a.squares.Merge(&later.squares)
	case a.Kind != Count && later.count > 0 && a.replacesSelected(later.selected, later.order):
		a.selected, a.order = later.selected, later.order
	}
	a.count += later.count
}

// Result returns the aggregate. Without values, Count is 0 and all others are null.
func (a *Accumulator) Result() value.Value {
	divisor := a.count
	if a.Kind == SampleVariance || a.Kind == SampleStdDev {
		divisor--
	}
	if a.Kind != Count && (a.count <= 0 || divisor == 0) {
		return value.Null()
	}
	switch a.Kind {
	case Count:
		return value.Int(a.count)
	case Sum:
		return a.sum.Value()
	case Mean:
		return value.Float(a.sum.Float64() / float64(divisor))
	case Variance, SampleVariance:
		return value.Float(a.deviationsOver(divisor))
	case StdDev, SampleStdDev:
		return value.Float(math.Sqrt(a.deviationsOver(divisor)))
	}
	return a.selected
}

// deviationsOver returns (n·Σx² − (Σx)²) / (n·divisor). Only the division rounds, so the difference loses no digits.
func (a *Accumulator) deviationsOver(divisor int64) float64 {
	const doublePrecision = 53
	n, sum, squares := newWide().SetInt64(a.count), a.sum.exact(), a.squares.exact()
	squares.Sub(squares.Mul(squares, n), sum.Mul(sum, sum))
	f, _ := new(big.Float).SetPrec(doublePrecision).Quo(squares, n.Mul(n, newWide().SetInt64(divisor))).Float64()
	return max(f, 0)
}

package materialized

import (
	"math"
	"math/big"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// Aggregate is the state of an aggregate function in one group, to which values can be added, and from which they can be removed.
//
// Counts, sums and averages are invertible. Removing the current MIN or MAX, or changing any other aggregate, sets Stale: the
// aggregate must then be recomputed from all rows.
type Aggregate struct {
	function   string
	numbers    int64 // how many numbers SUM or AVERAGE has
	nonNumbers int64 // how many of its values are neither numbers nor null
	sum        exactSum
	result     value.Value // the result of an aggregate that is not invertible
	Stale      bool
}

// The aggregates that incremental plans support.
const (
	length  = "LENGTH"
	sum     = "SUM"
	average = "AVERAGE"
	minimum = "MIN"
	maximum = "MAX"
)

// NewAggregate returns the aggregate of no rows.
func NewAggregate(function string) Aggregate {
	t := Aggregate{function: function}
	t.Stale = !t.invertible() && function != minimum && function != maximum
	return t
}

func (t *Aggregate) invertible() bool {
	return t.function == length || t.function == sum || t.function == average
}

// Add adds the argument of a row.
func (t *Aggregate) Add(v value.Value) {
	switch t.function {
	case minimum, maximum:
		sign := 1
		if t.function == minimum {
			sign = -1
		}
		if !v.IsNull() && (t.result.IsNull() || value.Compare(v, t.result)*sign > 0) {
			t.result = v.Clone()
		}
	default:
		t.change(v, 1)
	}
}

// Remove removes the argument of a row.
func (t *Aggregate) Remove(v value.Value) {
	switch t.function {
	case minimum, maximum:
		t.Stale = t.Stale || !v.IsNull() && value.Equal(v, t.result)
	default:
		t.change(v, -1)
	}
}

func (t *Aggregate) change(v value.Value, delta int64) {
	switch {
	case t.function == length:
	case !t.invertible():
		t.Stale = true
	case v.Kind() == value.KindNumber:
		t.numbers += delta
		t.sum.add(v, delta < 0)
	case !v.IsNull():
		t.nonNumbers += delta
	}
}

// Recomputation computes a stale aggregate from the arguments of all rows.
type Recomputation struct{ accumulator fn.Accumulator }

// Recompute begins the recomputation of an aggregate.
func (t *Aggregate) Recompute() Recomputation {
	f, _ := fn.LookupAggregate(t.function)
	return Recomputation{f.New()}
}

// Add adds the argument of a row.
func (r Recomputation) Add(v value.Value) { r.accumulator.Add(v) }

// Done puts the result into the aggregate.
func (r Recomputation) Done(t *Aggregate) { t.result, t.Stale = r.accumulator.Result().Clone(), false }

// Result returns the value of the aggregate for a group with this number of rows.
func (t *Aggregate) Result(rows int64) value.Value {
	switch t.function {
	case length:
		return value.Int(rows)
	case sum, average:
		switch {
		case t.nonNumbers > 0 || rows == 0 || t.function == average && t.numbers == 0:
			return value.Null()
		case t.function == average:
			return value.Float(t.sum.float() / float64(t.numbers))
		}
		return t.sum.value()
	}
	return t.result
}

// Value returns the stored form of the aggregate.
func (t *Aggregate) Value() value.Value {
	if t.invertible() {
		if t.function == length {
			return value.Null()
		}
		return value.Array(value.Int(t.numbers), value.Int(t.nonNumbers), value.String(t.sum.mantissa.Text(exactBase)), value.Int(int64(t.sum.exponent)))
	}
	return value.Array(t.result)
}

// ReadAggregate decodes the result of Aggregate.Value.
func ReadAggregate(function string, v value.Value) Aggregate {
	t := Aggregate{function: function}
	parts := v.Items()
	switch {
	case t.invertible() && len(parts) == 4:
		t.numbers, _ = parts[0].Int64()
		t.nonNumbers, _ = parts[1].Int64()
		t.sum.mantissa.SetString(parts[2].Str(), exactBase)
		exponent, _ := parts[3].Int64()
		t.sum.exponent = int(exponent)
	case !t.invertible() && len(parts) == 1:
		t.result = parts[0]
	}
	return t
}

const exactBase = 62

// exactSum is a sum of numbers without any rounding: mantissa times two to the power of exponent, which is not above 0. A double has at
// most 1074 binary digits after the point, so the mantissa stays small.
type exactSum struct {
	mantissa big.Int
	exponent int
}

// doubleBits is the precision of a float64 in bits.
const doubleBits = 53

func (s *exactSum) add(v value.Value, negative bool) {
	var term big.Int
	exponent := 0
	if n, whole := v.Whole(); whole {
		term.SetUint64(n.Bits())
		if n.Negative() { // in two's complement
			term.Sub(&term, new(big.Int).Lsh(big.NewInt(1), 64))
		}
	} else {
		fraction, power := math.Frexp(v.Float64())
		term.SetInt64(int64(math.Ldexp(fraction, doubleBits)))
		exponent = power - doubleBits
		if zeros := int(term.TrailingZeroBits()); term.Sign() != 0 && zeros > 0 {
			term.Rsh(&term, uint(zeros))
			exponent += zeros
		}
		if exponent > 0 {
			term.Lsh(&term, uint(exponent))
			exponent = 0
		}
	}
	if negative {
		term.Neg(&term)
	}
	switch {
	case exponent < s.exponent:
		s.mantissa.Lsh(&s.mantissa, uint(s.exponent-exponent))
		s.exponent = exponent
	case exponent > s.exponent:
		term.Lsh(&term, uint(exponent-s.exponent))
	}
	if s.mantissa.Add(&s.mantissa, &term); s.mantissa.Sign() == 0 {
		s.exponent = 0
	}
}

func (s *exactSum) float() float64 {
	f := new(big.Float).SetInt(&s.mantissa)
	out, _ := f.SetMantExp(f, s.exponent).Float64()
	return out
}

// value returns the sum as an integer if it is whole and fits in 64 bits, and otherwise as the nearest float64.
func (s *exactSum) value() value.Value {
	whole := s.mantissa
	if zeros := int(whole.TrailingZeroBits()); s.exponent == 0 || zeros >= -s.exponent {
		whole := new(big.Int).Rsh(&whole, uint(-s.exponent))
		switch {
		case whole.IsInt64():
			return value.Int(whole.Int64())
		case whole.IsUint64():
			return value.Uint(whole.Uint64())
		}
	}
	return value.Float(s.float())
}

// NeedsRecomputation reports whether a plan has aggregates that can become stale.
func (p *Plan) NeedsRecomputation() bool {
	for _, function := range p.Aggregates {
		if t := (Aggregate{function: function}); !t.invertible() {
			return true
		}
	}
	return false
}

package operator

import (
	"math"
	"strconv"

	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// Steps iterates over the numbers of a range.
type Steps struct {
	Left   uint64 // how many numbers remain
	at     uint64 // the next number; an int64 unless unsigned is set
	stride uint64 // 1, or -1 in two's complement
	// unsigned means that the numbers may exceed an int64. No query iterates from such a number all the way to a negative one.
	unsigned bool
}

// StepsOf returns the range from..to, which descends if from is greater.
func StepsOf(from, to value.Value) Steps {
	first, last := fn.ToWhole(from), fn.ToWhole(to)
	s := Steps{at: first.Bits(), stride: 1, unsigned: !first.Negative() && (!last.Negative() || first.Bits() > math.MaxInt64)}
	if first.Compare(last) > 0 {
		s.stride = math.MaxUint64
		first, last = last, first
	}
	s.Left = math.MaxUint64 // no query can iterate further
	if distance, ok := last.Subtract(first); ok && distance.Bits() < math.MaxUint64 {
		s.Left = distance.Bits() + 1
	}
	return s
}

// Next returns the next number. Left must be positive.
func (s *Steps) Next() value.Value {
	at := s.at
	s.at += s.stride
	s.Left--
	if s.unsigned && at > math.MaxInt64 {
		return value.Uint(at)
	}
	return value.Int(int64(at))
}

// LongestRange is the maximum length of a range that is materialised as an array.
const LongestRange = 10_000_000

// Range returns from..to as an array. It fails the query above LongestRange elements.
func Range(c *fn.Context, from, to value.Value) value.Value {
	s := StepsOf(from, to)
	if s.Left > LongestRange {
		fail(c, &fn.Error{Number: resourceLimit, Text: "range of " + strconv.FormatUint(s.Left, 10) +
			" numbers is longer than the 10000000 that fit an array: use it in FOR, which reads it piece by piece"})
		return value.Null()
	}
	if !grow(c, int(s.Left)*bytesOfNumber) {
		return value.Null()
	}
	items := make([]value.Value, s.Left)
	for i := range items {
		items[i] = s.Next()
	}
	return value.OwnItems(items)
}

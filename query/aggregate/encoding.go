package aggregate

import (
	"encoding/binary"
	"errors"
	"math"
	"math/big"

	"github.com/selvedge-db/selvedge/value"
)

// An encoded accumulator has no kind and no version: the caller that stores it must know both. Numbers are varints, and byte
// strings are length-prefixed. The selected value is the result of an aggregate such as Min, and order is its position (see
// AddOrdered). An ExactSum is the total of an integer (intSum), four doubles (parts), and a big.Float (wide) for what those
// cannot hold.
//
//	accumulator: count | sum, if the kind has one | sum of squares, likewise | JSON of the selected value and its order, if there is one
//	sum:         flags u8 | whole | each part that has its flag, as a little-endian double | with wideFlag: exponent, bytes of the mantissa
const (
	wideFlag     = 1 << 4 // the lower bits are those of the parts
	negativeFlag = 1 << 5 // of the mantissa
)

// ErrDamaged is the error for bytes that do not encode an accumulator.
var ErrDamaged = errors.New("a stored aggregate is damaged")

// Append appends the encoded accumulator.
func (a *Accumulator) Append(b []byte) []byte {
	if b = binary.AppendVarint(b, a.count); a.Kind.hasSum() {
		b = a.sum.Append(b)
	}
	if a.Kind.hasSquares() {
		b = a.squares.Append(b)
	}
	if !a.Kind.Invertible() && a.count != 0 {
		start := len(b)
		b = value.AppendJSON(b, a.selected)
		end := len(b)
		b = appendBytes(b, b[start:]) // the spare capacity of b serves as the buffer, since the length comes first
		b = appendBytes(append(b[:start], b[end:]...), a.order)
	}
	return b
}

func appendBytes[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

// Decode replaces the sum by the encoded one.
func (s *ExactSum) Decode(b []byte) error {
	d := decoder{rest: b}
	*s = ExactSum{}
	if d.sum(s); d.failed {
		return ErrDamaged
	}
	return nil
}

// Append appends the encoded sum.
func (s *ExactSum) Append(b []byte) []byte {
	flags := len(b)
	b = binary.AppendVarint(append(b, 0), s.intSum)
	for i, part := range s.parts {
		if part != 0 {
			b[flags] |= 1 << i
			b = binary.LittleEndian.AppendUint64(b, math.Float64bits(part))
		}
	}
	if s.wide == nil {
		return b
	}
	if b[flags] |= wideFlag; s.wide.Sign() < 0 {
		b[flags] |= negativeFlag
	}
	exponent := s.wide.MantExp(nil) - int(s.wide.MinPrec())
	mantissa, _ := newWide().SetMantExp(s.wide, -exponent).Int(nil)
	return appendBytes(binary.AppendVarint(b, int64(exponent)), mantissa.Bytes())
}

// Decode replaces all but the Kind by the accumulator at the beginning of b. The selected value refers to b, which must not change.
func (a *Accumulator) Decode(b []byte) (rest []byte, err error) {
	d := decoder{rest: b}
	if *a = (Accumulator{Kind: a.Kind, count: d.number()}); a.Kind.hasSum() {
		d.sum(&a.sum)
	}
	if a.Kind.hasSquares() {
		d.sum(&a.squares)
	}
	if !a.Kind.Invertible() && a.count != 0 {
		a.selected = value.Lazy(d.bytes(d.number()))
		a.order = string(d.bytes(d.number()))
	}
	if d.failed {
		return nil, ErrDamaged
	}
	return d.rest, nil
}

type decoder struct {
	rest   []byte
	failed bool
}

func (d *decoder) number() int64 {
	n, size := binary.Varint(d.rest)
	d.rest, d.failed = d.rest[max(size, 0):], d.failed || size <= 0
	return n
}

func (d *decoder) bytes(n int64) (b []byte) {
	if d.failed = d.failed || n < 0 || n > int64(len(d.rest)); !d.failed {
		b, d.rest = d.rest[:n], d.rest[n:]
	}
	return b
}

func (d *decoder) sum(s *ExactSum) {
	flags := d.bytes(1)
	if s.intSum = d.number(); d.failed || flags[0] == 0 {
		return
	}
	for i := range s.parts {
		if flags[0]&(1<<i) == 0 {
			continue
		}
		if bits := d.bytes(8); !d.failed {
			s.parts[i] = math.Float64frombits(binary.LittleEndian.Uint64(bits))
			d.failed = !(math.Abs(s.parts[i]) < maxPart*(1<<64)) // NaN fails too
		}
	}
	if flags[0]&wideFlag == 0 {
		return
	}
	exponent := d.number()
	mantissa := d.bytes(d.number())
	if d.failed = d.failed || exponent < -widePrecision || exponent > widePrecision || len(mantissa) > widePrecision/8; d.failed {
		return
	}
	s.wide = newWide().SetInt(new(big.Int).SetBytes(mantissa))
	if s.wide.SetMantExp(s.wide, int(exponent)); flags[0]&negativeFlag != 0 {
		s.wide.Neg(s.wide)
	}
}

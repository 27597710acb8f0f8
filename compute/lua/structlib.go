package lua

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
)

// The library struct, with the sizes and the byte order of Redis on a 64-bit little-endian processor.

const (
	wordBytes       = 8
	maxIntegerBytes = 32
)

// openStruct creates the table struct.
func (s *state) openStruct() {
	s.library("struct", functions{"pack": structPack, "unpack": structUnpack, "size": structSize})
}

// layout reads the format of a struct.
type layout struct {
	l         *interp.Machine
	rest      string
	bigEndian bool
	alignment int // the largest one

	// The current field.
	option byte
	size   int // 0 if it depends on the data
}

func newLayout(l *interp.Machine) *layout { return &layout{l: l, rest: l.CheckString(1), alignment: 1} }

// next moves to the next field, and reports whether there is one.
func (f *layout) next() bool {
	for f.rest != "" && f.l.Step() {
		switch f.option, f.rest = f.rest[0], f.rest[1:]; f.option {
		case ' ':
		case '<', '>':
			f.bigEndian = f.option == '>'
		case '!':
			if f.alignment = f.number(wordBytes); f.alignment == 0 || f.alignment&(f.alignment-1) != 0 {
				f.l.Fail("alignment %d is not a power of 2", f.alignment)
			}
		default:
			f.size = f.fieldSize()
			return !f.l.Failed()
		}
	}
	return false
}

func (f *layout) fieldSize() int {
	switch f.option {
	case 'b', 'B', 'x':
		return 1
	case 'h', 'H':
		return 2
	case 'f':
		return 4
	case 'l', 'L', 'T', 'd':
		return wordBytes
	case 'c':
		return f.number(1)
	case 'i', 'I':
		size := f.number(4)
		if size > maxIntegerBytes {
			f.l.Fail("integral size %d is larger than limit of %d", size, maxIntegerBytes)
		}
		return size
	case 's':
		return 0
	}
	return f.l.FailArg(1, fmt.Sprintf("invalid format option '%c'", f.option))
}

// number reads the digits after an option.
func (f *layout) number(fallback int) (n int) {
	rest := strings.TrimLeft(f.rest, "0123456789")
	if len(rest) == len(f.rest) {
		return fallback
	}
	for ; len(f.rest) > len(rest); f.rest = f.rest[1:] {
		if n = 10*n + int(f.rest[0]-'0'); n > math.MaxInt32 {
			return f.l.Fail("integral size overflow")
		}
	}
	return n
}

// padding returns the bytes between an offset and the current field.
func (f *layout) padding(offset int) int {
	if f.size == 0 || f.option == 'c' {
		return 0
	}
	mask := min(f.size, f.alignment) - 1
	return (mask + 1 - offset&mask) & mask
}

// appendNumber appends the current field, which is numeric.
func (f *layout) appendNumber(out []byte, n float64) []byte {
	word := toUnsigned(n)
	switch f.option {
	case 'f':
		word = uint64(math.Float32bits(float32(n)))
	case 'd':
		word = math.Float64bits(n)
	}
	for i := range f.size {
		out = append(out, byte(word>>(8*i)))
	}
	if f.bigEndian {
		slices.Reverse(out[len(out)-f.size:])
	}
	return out
}

// readNumber decodes the current field, which is numeric.
func (f *layout) readNumber(data []byte) float64 {
	if f.bigEndian {
		slices.Reverse(data)
	}
	var word uint64
	for i, c := range data {
		word |= uint64(c) << (8 * i)
	}
	switch f.option {
	case 'f':
		return float64(math.Float32frombits(uint32(word)))
	case 'd':
		return math.Float64frombits(word)
	case 'b', 'h', 'i', 'l':
		unused := 8 * max(wordBytes-f.size, 0)
		return float64(int64(word<<unused) >> unused)
	}
	return float64(word)
}

func structPack(l *interp.Machine) int {
	var out []byte
	for f, argument := newLayout(l), 1; f.next() && l.Reserve(float64(len(out))); {
		if out = append(out, make([]byte, f.padding(len(out)))...); f.option == 'x' {
			out = append(out, 0)
			continue
		}
		if argument++; f.option != 'c' && f.option != 's' {
			out = f.appendNumber(out, l.CheckNumber(argument))
			continue
		}
		switch text := l.CheckString(argument); {
		case len(text) < f.size:
			return l.FailArg(argument+1, "string too short") // Redis counts one too far
		case f.option == 's':
			out = append(append(out, text...), 0)
		case f.size == 0:
			out = append(out, text...)
		default:
			out = append(out, text[:f.size]...)
		}
	}
	return l.Push(string(out))
}

func structUnpack(l *interp.Machine) int {
	f, data, offset := newLayout(l), l.CheckString(2), l.OptInt(3, 1)-1
	if offset == -1 {
		return l.FailArg(3, "offset must be 1 or greater")
	}
	var values []interp.Value
	for ; f.next() && len(values) < interp.MaxResults; offset += f.size {
		if offset += f.padding(offset); f.option == 'c' && f.size == 0 {
			length, ok := 0.0, false
			if last := len(values) - 1; last >= 0 {
				length, ok = interp.ToNumber(values[last])
				values = values[:last]
			}
			if f.size = int(interp.ToInteger(length)); !ok {
				return l.Fail("format 'c0' needs a previous size")
			}
		}
		if offset < 0 || f.size < 0 || f.size > len(data)-offset {
			return l.FailArg(2, "data string too short")
		}
		switch f.option {
		case 'x':
		case 'c':
			values = append(values, data[offset:offset+f.size])
		case 's':
			text, _, found := strings.Cut(data[offset:], "\x00")
			if !found {
				return l.Fail("unfinished string in data")
			}
			values, f.size = append(values, text), len(text)+1
		default:
			values = append(values, f.readNumber([]byte(data[offset:offset+f.size])))
		}
	}
	if len(values) == interp.MaxResults {
		return l.Fail("too many results")
	}
	return l.Push(values...) + l.Push(float64(offset+1))
}

func structSize(l *interp.Machine) int {
	total := 0
	for f := newLayout(l); f.next(); total += f.padding(total) + f.size {
		if f.option == 's' {
			return l.FailArg(1, "option 's' has no fixed size")
		}
		if f.option == 'c' && f.size == 0 {
			return l.FailArg(1, "option 'c0' has no fixed size")
		}
	}
	return l.Push(float64(total))
}

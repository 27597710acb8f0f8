package lua

import (
	"encoding/binary"
	"math"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
)

// The library cmsgpack. Its choice of formats, and the formats that it refuses, are those of Redis 7.0, so a general codec would not do.

const (
	maxPackDepth   = 16 // a table at this depth is packed as nil, as in Redis; that also ends a cycle
	maxUnpackDepth = 4000
)

// The first bytes of MessagePack's formats. A sized format has one byte for each size of its number, in ascending order.
const (
	packFixMap    = 0x80
	packFixArray  = 0x90
	packFixString = 0xa0
	packNil       = 0xc0
	packFalse     = 0xc2
	packTrue      = 0xc3
	packFloat32   = 0xca
	packFloat64   = 0xcb
	packUnsigned  = 0xcc // 1, 2, 4 and 8 bytes
	packSigned    = 0xd0 // 1, 2, 4 and 8 bytes
	packString    = 0xd9 // 1, 2 and 4 bytes
	packArray     = 0xdc // 2 and 4 bytes
	packMap       = 0xde // 2 and 4 bytes
	packNegative  = 0xe0
)

// openMessagePack creates the table cmsgpack.
func (s *state) openMessagePack() {
	s.library("cmsgpack", functions{
		"pack": func(l *interp.Machine) int {
			if l.ArgCount() == 0 {
				return l.FailArg(0, "MessagePack pack needs input.")
			}
			p := packer{l: l}
			for i := 1; i <= l.ArgCount(); i++ {
				p.pack(l.Arg(i), 0)
			}
			return l.Push(string(p.out))
		},
		"unpack":       func(l *interp.Machine) int { return unpackMessages(l, 0, 0) },
		"unpack_one":   func(l *interp.Machine) int { return unpackMessages(l, 1, l.OptInt(2, 0)) },
		"unpack_limit": func(l *interp.Machine) int { return unpackMessages(l, l.CheckInt(2), l.OptInt(3, 0)) },
	})
}

type packer struct {
	l   *interp.Machine
	out []byte
}

func (p *packer) pack(v interp.Value, depth int) {
	if !p.l.Step() || !p.l.Reserve(float64(len(p.out))) {
		return
	}
	switch v := v.(type) {
	case bool:
		if v {
			p.out = append(p.out, packTrue)
		} else {
			p.out = append(p.out, packFalse)
		}
	case float64:
		p.number(v)
	case string:
		p.header(len(v), packFixString, 32, packString, 1)
		p.out = append(p.out, v...)
	default:
		if t, isTable := v.(*interp.Table); isTable && depth < maxPackDepth {
			p.table(t, depth+1)
		} else {
			p.out = append(p.out, packNil)
		}
	}
}

// sized appends the shortest format that holds the magnitude, and the low bytes of n. The format first has size bytes.
func (p *packer) sized(first byte, size int, magnitude, n uint64) {
	for size < 8 && magnitude>>(8*size) != 0 {
		first, size = first+1, 2*size
	}
	var all [8]byte
	binary.BigEndian.PutUint64(all[:], n)
	p.out = append(append(p.out, first), all[8-size:]...)
}

// header appends a length. One below fixedLimit is part of the first byte.
func (p *packer) header(length int, fixed byte, fixedLimit int, first byte, size int) {
	if length < fixedLimit {
		p.out = append(p.out, fixed|byte(length))
	} else {
		p.sized(first, size, uint64(length), uint64(length))
	}
}

func (p *packer) number(n float64) {
	switch i := interp.ToInteger(n); {
	case float64(i) != n && float64(float32(n)) == n:
		p.out = binary.BigEndian.AppendUint32(append(p.out, packFloat32), math.Float32bits(float32(n)))
	case float64(i) != n:
		p.out = binary.BigEndian.AppendUint64(append(p.out, packFloat64), math.Float64bits(n))
	case i >= -32 && i < 128:
		p.out = append(p.out, byte(i))
	case i > 0:
		p.sized(packUnsigned, 1, uint64(i), uint64(i))
	default:
		p.sized(packSigned, 1, uint64(^i)<<1, uint64(i)) // the sign takes a bit
	}
}

// table packs a table with exactly the keys 1 to n as an array, also an empty one, and any other as a map.
func (p *packer) table(t *interp.Table, depth int) {
	count, highest := 0, 0.0
	for key := range t.All() {
		n, _ := key.(float64)
		if n < 1 || n != math.Trunc(n) {
			n = math.Inf(1)
		}
		count, highest = count+1, max(highest, n)
	}
	if highest == float64(count) {
		p.header(count, packFixArray, 16, packArray, 2)
		for i := range count {
			p.pack(t.GetInt(i+1), depth)
		}
		return
	}
	p.header(count, packFixMap, 16, packMap, 2)
	for key, v := range t.All() {
		p.pack(key, depth)
		p.pack(v, depth)
	}
}

// unpackMessages returns up to limit values from an offset on, after the offset of the next one or -1. With two zeros it returns
// all values and no offset.
func unpackMessages(l *interp.Machine, limit, offset int) int {
	text := l.CheckString(1)
	switch {
	case offset < 0 || limit < 0: // Redis gives the length as the limit
		return l.Fail("Invalid request to unpack with offset of %d and limit of %d.", offset, len(text))
	case offset > len(text):
		return l.Fail("Start offset %d greater than input length %d.", offset, len(text))
	}
	u, all := unpacker{l: l, rest: text[offset:]}, limit == 0 && offset == 0
	var values []interp.Value
	for u.rest != "" && (all || len(values) < limit) && !l.Failed() {
		if values = append(values, u.unpack(0)); len(values) > interp.MaxResults {
			return l.Fail("too many return values at once; use unpack_one or unpack_limit instead.")
		}
	}
	switch {
	case all:
		return l.Push(values...)
	case u.rest == "":
		return l.Push(-1.0) + l.Push(values...)
	}
	return l.Push(float64(len(text)-len(u.rest))) + l.Push(values...)
}

// unpacker allocates nothing for a length before it has read the content, so a false length costs no memory.
type unpacker struct {
	l    *interp.Machine
	rest string
}

func (u *unpacker) take(size uint64) (text string) {
	if size > uint64(len(u.rest)) {
		u.l.Fail("Missing bytes in input.")
		return ""
	}
	text, u.rest = u.rest[:size], u.rest[size:]
	return text
}

func (u *unpacker) unsigned(size uint64) (n uint64) {
	for _, c := range []byte(u.take(size)) {
		n = n<<8 | uint64(c)
	}
	return n
}

func (u *unpacker) unpack(depth int) interp.Value {
	if depth > maxUnpackDepth {
		u.l.Fail("the input of cmsgpack is nested more than %d levels deep", maxUnpackDepth)
	}
	switch first := u.unsigned(1); {
	case !u.l.Step(), first == packNil:
	case first < packFixMap, first >= packNegative:
		return float64(int8(first))
	case first < packFixArray:
		return u.entries(first-packFixMap, depth)
	case first < packFixString:
		return u.elements(first-packFixArray, depth)
	case first < packNil:
		return u.take(first - packFixString)
	case first == packFalse, first == packTrue:
		return first == packTrue
	case first == packFloat32:
		return float64(math.Float32frombits(uint32(u.unsigned(4))))
	case first == packFloat64:
		return math.Float64frombits(u.unsigned(8))
	case first >= packUnsigned && first < packSigned: // Redis reads 2^63 and more as negative
		return float64(int64(u.unsigned(1 << (first - packUnsigned))))
	case first >= packSigned && first < packSigned+4:
		size := uint64(1) << (first - packSigned)
		return float64(int64(u.unsigned(size)<<(64-8*size)) >> (64 - 8*size))
	case first >= packMap:
		return u.entries(u.unsigned(2<<(first-packMap)), depth)
	case first >= packArray:
		return u.elements(u.unsigned(2<<(first-packArray)), depth)
	case first >= packString:
		return u.take(u.unsigned(1 << (first - packString)))
	default: // binary data and extensions
		u.l.Fail("Bad data format in input.")
	}
	return nil
}

func (u *unpacker) elements(count uint64, depth int) *interp.Table {
	t := &interp.Table{}
	for i := uint64(1); i <= count && !u.l.Failed(); i++ {
		t.SetInt(int(i), u.unpack(depth+1))
	}
	return t
}

func (u *unpacker) entries(count uint64, depth int) *interp.Table {
	t := &interp.Table{}
	for ; count > 0 && !u.l.Failed(); count-- {
		u.l.RawSet(t, u.unpack(depth+1), u.unpack(depth+1))
	}
	return t
}

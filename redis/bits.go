package redis

import (
	"math/bits"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

func (v *check) bitOffset(text string) int64 {
	const errOffset = "ERR bit offset is not an integer or out of range"
	offset := v.atLeast(text, 0, errOffset)
	v.require(offset < 1<<32, errOffset)
	return offset
}

// bitAt counts from the highest bit of the first byte. Bits after the end are clear.
func bitAt(value string, offset int64) bool {
	return offset/8 < int64(len(value)) && value[offset/8]&(0x80>>(offset%8)) != 0
}

func getbit(ks Keyspace, args []string) Reply {
	var v check
	offset := v.bitOffset(args[2])
	value, found := v.getString(ks, args[1])
	return v.or(oneIf(found && bitAt(value, offset)))
}

func setbit(ks Keyspace, args []string) Reply {
	var v check
	offset := v.bitOffset(args[2])
	v.require(args[3] == "0" || args[3] == "1", "ERR bit is not an integer or out of range")
	old, _ := v.getString(ks, args[1])
	if v.fits(ks, offset/8, 1); v.Failed() {
		return v.Reply
	}
	value, mask := padded(old, int(offset/8)+1), byte(0x80)>>(offset%8)
	value[offset/8] &^= mask
	if args[3] == "1" {
		value[offset/8] |= mask
	}
	ks.Put(args[1], rediskey.String, "", string(value))
	if string(value) != old {
		notify(ks, stringEvents, "setbit", args[1])
	}
	return oneIf(bitAt(old, offset))
}

// bitSpan resolves a range of bytes, or of bits, to one of bits.
func bitSpan(value string, start, end int64, inBits bool) span {
	if inBits {
		return stringSpan(start, end, 8*int64(len(value)))
	}
	s := stringSpan(start, end, int64(len(value)))
	return span{8 * s.from, 8 * s.to}
}

// mask returns the bits of byte i that are within a span of bits.
func (s span) mask(i int64) byte {
	return byte(0xff) >> max(0, s.from-8*i) & (byte(0xff) << max(0, 8*i+8-s.to))
}

func bitcount(ks Keyspace, args []string) Reply {
	var v check
	value, found := v.getString(ks, args[1])
	if !found {
		return v.or(Integer(0))
	}
	s := span{0, 8 * int64(len(value))}
	switch len(args) {
	case 2:
	case 4, 5:
		start, end := v.integer(args[2]), v.integer(args[3])
		if start < 0 && start > end {
			return v.or(Integer(0))
		}
		s = bitSpan(value, start, end, len(args) == 5 && v.either(args[4], "byte", "bit"))
	default:
		return Error(errSyntax)
	}
	n := 0
	for i := s.from / 8; 8*i < s.to; i++ {
		n += bits.OnesCount8(value[i] & s.mask(i))
	}
	return v.or(Integer(int64(n)))
}

func bitpos(ks Keyspace, args []string) Reply {
	var v check
	wanted := v.integer(args[2])
	v.require(wanted == 0 || wanted == 1, "ERR The bit argument must be 1 or 0.")
	value, found := v.getString(ks, args[1])
	if !found {
		return v.or(Integer(-wanted))
	}
	v.require(len(args) <= 6, errSyntax)
	start, end := int64(0), int64(-1)
	if len(args) > 3 {
		start = v.integer(args[3])
	}
	inBits := len(args) > 5 && v.either(args[5], "byte", "bit")
	if len(args) > 4 {
		end = v.integer(args[4])
	}
	s := bitSpan(value, start, end, inBits)
	if v.Failed() || s.size() == 0 {
		return v.or(Integer(-1))
	}
	for i := s.from / 8; 8*i < s.to; i++ {
		b := value[i]
		if wanted == 0 {
			b = ^b
		}
		if b &= s.mask(i); b != 0 {
			return Integer(8*i + int64(bits.LeadingZeros8(b)))
		}
	}
	if wanted == 0 && len(args) <= 4 {
		return Integer(s.to) // without an end, the string continues with zeros
	}
	return Integer(-1)
}

func bitop(ks Keyspace, args []string) Reply {
	var v check
	and, or, xor, not := is(args[1], "and"), is(args[1], "or"), is(args[1], "xor"), is(args[1], "not")
	v.require(and || or || xor || not, errSyntax)
	v.require(!not || len(args) == 4, "ERR BITOP NOT must be called with a single source key.")
	var result []byte
	for n, key := range args[3:] {
		value, _ := v.getString(ks, key)
		result = append(result, make([]byte, max(0, len(value)-len(result)))...)
		for i := range len(value) {
			switch {
			case not:
				result[i] = ^value[i]
			case xor:
				result[i] ^= value[i]
			case or || n == 0:
				result[i] |= value[i]
			default:
				result[i] &= value[i]
			}
		}
		if and {
			clear(result[len(value):])
		}
	}
	switch {
	case v.Failed():
		return v.Reply
	case len(result) == 0:
		deleteKey(ks, args[2])
	default:
		setString(ks, args[2], string(result), 0)
	}
	return Integer(int64(len(result)))
}

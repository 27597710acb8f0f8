package redis

import (
	"math"
	"math/big"
	"strings"

	"github.com/selvedge-db/selvedge/crdt/rediskey"
)

// field is an integer within a string.
type field struct {
	signed       bool
	bits, offset int64
}

// fieldOperation is a GET, SET or INCRBY of BITFIELD.
type fieldOperation struct {
	field
	sets, adds bool
	operand    int64
	overflow   string // wrap, sat or fail
}

func (v *check) field(typeText, offsetText string) (f field) {
	const errType = "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is."
	const errOffset = "ERR bit offset is not an integer or out of range"
	f.signed = strings.HasPrefix(typeText, "i")
	if v.require(f.signed || strings.HasPrefix(typeText, "u"), errType); v.Failed() {
		return f
	}
	f.bits = v.atLeast(typeText[1:], 1, errType)
	v.require(f.bits < 64 || f.bits == 64 && f.signed, errType)
	offsetText, isIndex := strings.CutPrefix(offsetText, "#")
	if f.offset = v.bitOffset(offsetText); isIndex {
		f.offset *= f.bits
		v.require(f.offset < 1<<32, errOffset)
	}
	return f
}

// fieldOperations also returns the bytes that the string needs for the writes among them.
func (v *check) fieldOperations(words []string) (operations []fieldOperation, bytes int64) {
	for overflow := "wrap"; len(words) > 0 && !v.Failed(); {
		switch sets, adds := is(words[0], "set"), is(words[0], "incrby"); {
		case is(words[0], "get") && len(words) >= 3:
			operations, words = append(operations, fieldOperation{field: v.field(words[1], words[2])}), words[3:]
		case (sets || adds) && len(words) >= 4:
			f := v.field(words[1], words[2])
			operations, words = append(operations, fieldOperation{f, sets, adds, v.integer(words[3]), overflow}), words[4:]
			bytes = max(bytes, (f.offset+f.bits+7)/8)
		case is(words[0], "overflow") && len(words) >= 2:
			v.require(is(words[1], "wrap") || is(words[1], "sat") || is(words[1], "fail"), "ERR Invalid OVERFLOW type specified")
			overflow, words = strings.ToLower(words[1]), words[2:]
		default:
			v.fail(errSyntax)
		}
	}
	return operations, bytes
}

// bitfield returns BITFIELD, or BITFIELD_RO.
func bitfield(mayWrite bool) runner {
	return func(ks Keyspace, args []string) Reply {
		var v check
		operations, bytes := v.fieldOperations(args[2:])
		v.require(mayWrite || bytes == 0, "ERR BITFIELD_RO only supports the GET subcommand")
		old, _ := v.getString(ks, args[1])
		if bytes > 0 {
			v.fits(ks, bytes, 0)
		}
		if v.Failed() {
			return v.Reply
		}
		value, replies := padded(old, int(bytes)), make([]Reply, len(operations))
		written := len(value) > len(old) // as in Redis, also an operation that fails makes the string grow
		changed := false                 // growth alone has no event
		for i, op := range operations {
			before := op.read(value)
			if !op.sets && !op.adds {
				replies[i] = Integer(before)
			} else if after, ok := op.result(before); ok {
				op.write(value, after)
				changed = changed || len(value) > len(old) || op.read(value) != before
				if replies[i], written = Integer(before), true; op.adds {
					replies[i] = Integer(op.read(value))
				}
			}
		}
		if written {
			ks.Put(args[1], rediskey.String, "", string(value))
		}
		if changed {
			notify(ks, stringEvents, "setbit", args[1])
		}
		return Array(replies...)
	}
}

// read takes the bits after the end of the string as clear.
func (f field) read(value []byte) (n int64) {
	for at := f.offset; at < f.offset+f.bits; at++ {
		if n <<= 1; at/8 < int64(len(value)) {
			n |= int64(value[at/8] >> (7 - at%8) & 1)
		}
	}
	if f.signed {
		return n << (64 - f.bits) >> (64 - f.bits)
	}
	return n
}

// write stores the lowest bits of a number.
func (f field) write(value []byte, n int64) {
	for at := f.offset + f.bits - 1; at >= f.offset; at, n = at-1, n>>1 {
		value[at/8] = value[at/8]&^(0x80>>(at%8)) | byte(n&1)<<(7-at%8)
	}
}

// result returns the number to write, or false if an overflow fails the operation.
func (op fieldOperation) result(before int64) (int64, bool) {
	lowest, highest := int64(0), int64(math.MaxInt64)>>max(63-op.bits, 0)
	if op.signed {
		highest = math.MaxInt64 >> (64 - op.bits)
		lowest = -highest - 1
	}
	exact, wrapped := big.NewInt(op.operand), op.operand
	if op.adds {
		exact, wrapped = exact.Add(exact, big.NewInt(before)), wrapped+before
	} else if !op.signed {
		exact.SetUint64(uint64(op.operand)) // so Redis saturates a negative value to the highest
	}
	above, below := exact.Cmp(big.NewInt(highest)) > 0, exact.Cmp(big.NewInt(lowest)) < 0
	switch {
	case !above && !below || op.overflow == "wrap":
		return wrapped, true
	case above:
		return highest, op.overflow == "sat"
	}
	return lowest, op.overflow == "sat"
}

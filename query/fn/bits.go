package fn

import (
	binary "math/bits"
	"strconv"

	"github.com/selvedge-db/selvedge/value"
)

const bitsDoc = " Operands are integers from 0 to 4294967295, and bit positions are 0 to 31; other values give null and a warning."

// bitFunction declares a function of integers. Its first argument is the bit pattern, and limits holds the maximum of each further argument.
func bitFunction(name, doc, query, result string, returns Types, others []Param, limits []uint64, f func(n uint64, a []uint64) value.Value) Function {
	return Function{
		Name: name, Family: "numeric", Deterministic: true, Cost: 3, Returns: returns | Null,
		Params: append([]Param{one("number", Number)}, others...), Doc: doc + bitsDoc, Examples: []Example{{query, result}},
		Eval: func(c *Context, a []value.Value) value.Value {
			numbers := make([]uint64, len(a))
			for i, v := range a {
				n, ok := bitNumber(v)
				if !ok || i > 0 && n > limits[i-1] {
					return c.badType(name)
				}
				numbers[i] = n
			}
			return f(numbers[0], numbers[1:])
		},
	}
}

// lowBits keeps the lowest count bits.
func lowBits(n, count uint64) value.Value { return value.Int(int64(n & (1<<count - 1))) }

var bitFunctions = []Function{
	bitFunction("BIT_NEGATE", "Inverts the given number of low bits and clears the others.", `RETURN BIT_NEGATE(5, 4)`, `[10]`, Number,
		[]Param{one("bits", Number)}, []uint64{32}, func(n uint64, a []uint64) value.Value { return lowBits(^n, a[0]) }),
	bitFunction("BIT_SHIFT_LEFT", "Shifts left and keeps the given number of low bits.", `RETURN BIT_SHIFT_LEFT(5, 2, 4)`, `[4]`, Number,
		[]Param{one("shift", Number), one("bits", Number)}, []uint64{32, 32}, func(n uint64, a []uint64) value.Value { return lowBits(n<<a[0], a[1]) }),
	bitFunction("BIT_SHIFT_RIGHT", "Shifts right and keeps the given number of low bits.", `RETURN BIT_SHIFT_RIGHT(20, 2, 8)`, `[5]`, Number,
		[]Param{one("shift", Number), one("bits", Number)}, []uint64{32, 32}, func(n uint64, a []uint64) value.Value { return lowBits(n>>a[0], a[1]) }),
	bitFunction("BIT_TEST", "Tells whether the bit at a position is 1.", `RETURN [BIT_TEST(4, 2), BIT_TEST(4, 1)]`, `[[true, false]]`, Bool,
		[]Param{one("position", Number)}, []uint64{31}, func(n uint64, a []uint64) value.Value { return value.Bool(n>>a[0]&1 == 1) }),
	bitFunction("BIT_TO_STRING", "Formats the given number of low bits as a binary string.", `RETURN BIT_TO_STRING(5, 8)`, `["00000101"]`, Text,
		[]Param{one("bits", Number)}, []uint64{32}, func(n uint64, a []uint64) value.Value {
			digits := make([]byte, a[0])
			for i := range digits {
				digits[len(digits)-1-i] = '0' + byte(n>>i&1)
			}
			return value.String(string(digits))
		}),
	bitFunction("BIT_DECONSTRUCT", "Lists the positions of the bits that are 1.", `RETURN BIT_DECONSTRUCT(10)`, `[[1, 3]]`, List, nil, nil, func(n uint64, _ []uint64) value.Value {
		out := make([]value.Value, 0, binary.OnesCount64(n))
		for ; n != 0; n &= n - 1 {
			out = append(out, value.Int(int64(binary.TrailingZeros64(n))))
		}
		return value.OwnItems(out)
	}),
	{
		Name: "BIT_CONSTRUCT", Family: "numeric", Deterministic: true, Cost: 3, Returns: Number | Null,
		Params: unary("positions", List), Doc: "Gives the number whose bits are 1 at these positions." + bitsDoc,
		Examples: []Example{{`RETURN BIT_CONSTRUCT([1, 3])`, `[10]`}},
		Eval: func(c *Context, a []value.Value) value.Value {
			if a[0].Kind() != value.KindArray {
				return c.badType("BIT_CONSTRUCT")
			}
			out := uint64(0)
			for _, v := range a[0].Items() {
				at, ok := bitNumber(v)
				if !ok || at > 31 {
					return c.badType("BIT_CONSTRUCT")
				}
				out |= 1 << at
			}
			return value.Int(int64(out))
		},
	},
	{
		Name: "BIT_FROM_STRING", Family: "numeric", Deterministic: true, Cost: 3, Returns: Number | Null,
		Params: unary("text", Text), Doc: "Parses a string of at most 32 binary digits." + bitsDoc,
		Examples: []Example{{`RETURN BIT_FROM_STRING("0101")`, `[5]`}},
		Eval: func(c *Context, a []value.Value) value.Value {
			n, err := strconv.ParseUint(a[0].Str(), 2, 32)
			if err != nil || len(a[0].Str()) > 32 {
				return c.badText("BIT_FROM_STRING", a[0], "up to 32 digits 0 and 1")
			}
			return value.Int(int64(n))
		},
	},
}

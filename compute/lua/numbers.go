package lua

import (
	"errors"
	"math"
	"math/bits"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/compute/lua/interp"
)

// toUnsigned converts a number as a cast to an unsigned long does in C, where a negative one wraps around.
func toUnsigned(n float64) uint64 {
	if n >= 1<<63 && n < 1<<64 {
		return uint64(n)
	}
	return uint64(interp.ToInteger(n))
}

func toNumber(l *interp.Machine) int {
	if base := l.OptInt(2, 10); base != 10 {
		text := strings.ToLower(strings.Trim(l.CheckString(1), interp.Spaces))
		text, negative := strings.CutPrefix(text, "-")
		if !negative {
			text = strings.TrimPrefix(text, "+")
		}
		if base == 16 {
			text = strings.TrimPrefix(text, "0x")
		}
		if base < 2 || base > 36 {
			l.FailArg(2, "base out of range")
		}
		if n, err := strconv.ParseUint(text, base, 64); err == nil || errors.Is(err, strconv.ErrRange) {
			if negative && err == nil {
				n = -n // it wraps around, as in C
			}
			return l.Push(float64(n))
		}
	} else if n, ok := interp.ToNumber(l.CheckAny(1)); ok {
		return l.Push(n)
	}
	return l.Push(nil)
}

// openMath creates the table math.
func (s *state) openMath() {
	library := functions{
		"random": s.random,
		"randomseed": func(l *interp.Machine) int {
			if seed := l.CheckInt(1); !l.Failed() {
				s.run.random = uint64(uint32(seed))<<16 | 0x330e
			}
			return 0
		},
		"frexp": func(l *interp.Machine) int {
			fraction, exponent := math.Frexp(l.CheckNumber(1))
			return l.Push(fraction, float64(exponent))
		},
		"modf": func(l *interp.Machine) int {
			whole, fraction := math.Modf(l.CheckNumber(1))
			if math.IsInf(whole, 0) {
				fraction = math.Copysign(0, whole)
			}
			return l.Push(whole, fraction)
		},
		"ldexp": func(l *interp.Machine) int { return l.Push(math.Ldexp(l.CheckNumber(1), int(int32(l.CheckInt(2))))) },
		"max":   func(l *interp.Machine) int { return extreme(l, 1) },
		"min":   func(l *interp.Machine) int { return extreme(l, -1) },
	}
	const degree = float64(math.Pi) / 180
	for name, apply := range map[string]func(float64) float64{
		"abs": math.Abs, "ceil": math.Ceil, "floor": math.Floor, "sqrt": math.Sqrt, "exp": interp.Exp, "log": interp.Log, "log10": interp.Log10,
		"sin": math.Sin, "cos": math.Cos, "tan": math.Tan, "asin": math.Asin, "acos": math.Acos, "atan": math.Atan,
		"sinh": math.Sinh, "cosh": math.Cosh, "tanh": math.Tanh,
		"deg": func(n float64) float64 { return n / degree }, "rad": func(n float64) float64 { return n * degree },
	} {
		library[name] = func(l *interp.Machine) int { return l.Push(apply(l.CheckNumber(1))) }
	}
	for name, apply := range map[string]func(a, b float64) float64{"fmod": math.Mod, "mod": math.Mod, "pow": interp.Pow, "atan2": math.Atan2} {
		library[name] = func(l *interp.Machine) int { return l.Push(apply(l.CheckNumber(1), l.CheckNumber(2))) }
	}
	t := s.library("math", library)
	t.Set("huge", math.Inf(1))
	t.Set("pi", math.Pi)
}

// extreme returns the greatest argument for the sign 1, and the least for -1.
func extreme(l *interp.Machine, sign float64) int {
	best := l.CheckNumber(1)
	for i := 2; i <= l.ArgCount(); i++ {
		if n := l.CheckNumber(i); sign*n > sign*best {
			best = n
		}
	}
	return l.Push(best)
}

// openBit creates the table bit.
func (s *state) openBit() {
	library := functions{"tohex": toHex}
	for name, apply := range map[string]func(uint32) uint32{
		"tobit": func(a uint32) uint32 { return a }, "bnot": func(a uint32) uint32 { return ^a }, "bswap": bits.ReverseBytes32,
	} {
		library[name] = func(l *interp.Machine) int { return l.Push(float64(int32(apply(checkBits(l, 1))))) }
	}
	for name, apply := range map[string]func(a, b uint32) uint32{
		"band": func(a, b uint32) uint32 { return a & b }, "bor": func(a, b uint32) uint32 { return a | b }, "bxor": func(a, b uint32) uint32 { return a ^ b },
	} {
		library[name] = func(l *interp.Machine) int {
			result := checkBits(l, 1)
			for i := 2; i <= l.ArgCount(); i++ {
				result = apply(result, checkBits(l, i))
			}
			return l.Push(float64(int32(result)))
		}
	}
	for name, apply := range map[string]func(a uint32, n int) uint32{
		"lshift": func(a uint32, n int) uint32 { return a << n }, "rshift": func(a uint32, n int) uint32 { return a >> n },
		"arshift": func(a uint32, n int) uint32 { return uint32(int32(a) >> n) },
		"rol":     bits.RotateLeft32, "ror": func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) },
	} {
		library[name] = func(l *interp.Machine) int {
			return l.Push(float64(int32(apply(checkBits(l, 1), int(checkBits(l, 2)%32)))))
		}
	}
	s.library("bit", library)
}

// random is math.random with the generator of POSIX's lrand48, so that a seed gives the numbers that it gives in Redis.
func (s *state) random(l *interp.Machine) int {
	s.run.random = (s.run.random*0x5deece66d + 0xb) % (1 << 48)
	fraction := float64(s.run.random>>17%math.MaxInt32) / math.MaxInt32
	if l.ArgCount() == 0 {
		return l.Push(fraction)
	}
	if l.ArgCount() > 2 {
		return l.Fail("wrong number of arguments")
	}
	low, high := 1.0, math.Trunc(l.CheckNumber(1))
	if l.ArgCount() > 1 {
		low, high = high, math.Trunc(l.CheckNumber(2))
	}
	if low > high {
		l.FailArg(l.ArgCount(), "interval is empty")
	}
	return l.Push(math.Floor(fraction*(high-low+1)) + low)
}

func checkBits(l *interp.Machine, i int) uint32 {
	return uint32(interp.ToInteger(math.Mod(math.RoundToEven(l.CheckNumber(i)), 1<<32)))
}

func toHex(l *interp.Machine) int {
	text, digits := strconv.FormatUint(1<<32|uint64(checkBits(l, 1)), 16), max(l.OptInt(2, 8), -8)
	if digits < 0 {
		text, digits = strings.ToUpper(text), -digits
	}
	return l.Push(text[len(text)-min(digits, 8):])
}

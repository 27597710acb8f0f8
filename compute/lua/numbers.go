package lua

import (
	"errors"
	"math"
	"math/bits"
	"strconv"
	"strings"

	glua "github.com/yuin/gopher-lua"
)

const spaces = " \t\n\v\f\r"

// formatNumber formats like %.Ng in C.
func formatNumber(n float64, digits int) string {
	switch {
	case math.IsNaN(n):
		return "nan"
	case math.IsInf(n, 1):
		return "inf"
	case math.IsInf(n, -1):
		return "-inf"
	}
	return strconv.FormatFloat(n, 'g', digits, 64)
}

// toString converts a string or number as Lua 5.1 does.
func toString(v glua.LValue) (string, bool) {
	switch v := v.(type) {
	case glua.LString:
		return string(v), true
	case glua.LNumber:
		return formatNumber(float64(v), 14), true
	}
	return "", false
}

// toNumber converts a number or string as Lua 5.1 does.
func toNumber(v glua.LValue) (float64, bool) {
	switch v := v.(type) {
	case glua.LNumber:
		return float64(v), true
	case glua.LString:
		text := strings.Trim(string(v), spaces)
		if strings.ContainsAny(text, "xX") && !strings.ContainsAny(text, "pP") {
			text += "p0" // Go requires the exponent of a hexadecimal number
		}
		n, err := strconv.ParseFloat(text, 64)
		return n, (err == nil || errors.Is(err, strconv.ErrRange)) && !strings.Contains(text, "_")
	}
	return 0, false
}

func checkString(l *glua.LState, i int) string {
	text, ok := toString(l.Get(i))
	if !ok {
		l.TypeError(i, glua.LTString)
	}
	return text
}

func checkNumber(l *glua.LState, i int) float64 {
	n, ok := toNumber(l.Get(i))
	if !ok {
		l.TypeError(i, glua.LTNumber)
	}
	return n
}

func optInt(l *glua.LState, i, fallback int) int {
	if l.Get(i) == glua.LNil {
		return fallback
	}
	return int(toInteger(checkNumber(l, i)))
}

// coerce makes a function of the interpreter's library convert its arguments as Lua 5.1 does. types has a letter for each:
// s for a string, n for a number, and - for any value.
func coerce(library *glua.LTable, name, types string) {
	before(library, name, func(l *glua.LState) {
		for i := 1; i <= min(len(types), l.GetTop()); i++ {
			switch v := l.Get(i); {
			case types[i-1] == 's' && v.Type() == glua.LTNumber:
				l.Replace(i, glua.LString(checkString(l, i)))
			case types[i-1] == 'n' && v.Type() == glua.LTString:
				l.Replace(i, glua.LNumber(checkNumber(l, i)))
			}
		}
	})
}

// stringArithmetic returns the metamethods of strings. Without them the interpreter reads "010" as an octal number.
func stringArithmetic() functions {
	all := functions{}
	for name, apply := range map[string]func(a, b float64) float64{
		"__add": func(a, b float64) float64 { return a + b }, "__sub": func(a, b float64) float64 { return a - b },
		"__mul": func(a, b float64) float64 { return a * b }, "__div": func(a, b float64) float64 { return a / b },
		"__mod": func(a, b float64) float64 { return a - math.Floor(a/b)*b }, "__pow": math.Pow,
		"__unm": func(a, _ float64) float64 { return -a },
	} {
		all[name] = func(l *glua.LState) int {
			var operands [2]float64
			for i := range min(l.GetTop(), 2) {
				var ok bool
				if operands[i], ok = toNumber(l.Get(i + 1)); ok {
					continue
				}
				if other := l.GetMetaField(l.Get(2), name); l.Get(2).Type() == glua.LTTable && other != glua.LNil {
					l.Insert(other, 1)
					l.Call(2, 1)
					return 1
				}
				return fail(l, "attempt to perform arithmetic on a %s value", l.Get(i+1).Type())
			}
			return push(l, glua.LNumber(apply(operands[0], operands[1])))
		}
	}
	return all
}

func luaToNumber(l *glua.LState) int {
	if base := optInt(l, 2, 10); base != 10 {
		text := strings.ToLower(strings.Trim(checkString(l, 1), spaces))
		if base == 16 {
			text = strings.TrimPrefix(text, "0x")
		}
		if base < 2 || base > 36 {
			l.ArgError(2, "base out of range")
		}
		if n, err := strconv.ParseUint(text, base, 64); err == nil || errors.Is(err, strconv.ErrRange) {
			return push(l, glua.LNumber(n))
		}
	} else if n, ok := toNumber(l.CheckAny(1)); ok {
		return push(l, glua.LNumber(n))
	}
	return push(l, glua.LNil)
}

// openMath corrects the table math, and creates bit.
func (s *state) openMath() {
	t := s.library("math", functions{
		"random": s.random,
		"randomseed": func(l *glua.LState) int {
			s.run.random = uint64(uint32(toInteger(checkNumber(l, 1))))<<16 | 0x330e
			return 0
		},
	})
	t.RawSetString("huge", glua.LNumber(math.Inf(1)))
	t.ForEach(func(name, v glua.LValue) {
		if v.Type() == glua.LTFunction {
			coerce(t, name.String(), "nnnnnnnn")
		}
	})
	t.RawSetString("mod", t.RawGetString("fmod"))
	library := functions{"tohex": toHex}
	for name, apply := range map[string]func(uint32) uint32{
		"tobit": func(a uint32) uint32 { return a }, "bnot": func(a uint32) uint32 { return ^a }, "bswap": bits.ReverseBytes32,
	} {
		library[name] = func(l *glua.LState) int { return push(l, glua.LNumber(int32(apply(checkBits(l, 1))))) }
	}
	for name, apply := range map[string]func(a, b uint32) uint32{
		"band": func(a, b uint32) uint32 { return a & b }, "bor": func(a, b uint32) uint32 { return a | b }, "bxor": func(a, b uint32) uint32 { return a ^ b },
	} {
		library[name] = func(l *glua.LState) int {
			result := checkBits(l, 1)
			for i := 2; i <= l.GetTop(); i++ {
				result = apply(result, checkBits(l, i))
			}
			return push(l, glua.LNumber(int32(result)))
		}
	}
	for name, apply := range map[string]func(a uint32, n int) uint32{
		"lshift": func(a uint32, n int) uint32 { return a << n }, "rshift": func(a uint32, n int) uint32 { return a >> n },
		"arshift": func(a uint32, n int) uint32 { return uint32(int32(a) >> n) },
		"rol":     bits.RotateLeft32, "ror": func(a uint32, n int) uint32 { return bits.RotateLeft32(a, -n) },
	} {
		library[name] = func(l *glua.LState) int {
			return push(l, glua.LNumber(int32(apply(checkBits(l, 1), int(checkBits(l, 2)%32)))))
		}
	}
	s.library("bit", library)
}

// random is math.random with the generator of POSIX's lrand48, so that a seed gives the numbers that it gives in Redis.
func (s *state) random(l *glua.LState) int {
	s.run.random = (s.run.random*0x5deece66d + 0xb) % (1 << 48)
	fraction := float64(s.run.random>>17%math.MaxInt32) / math.MaxInt32
	if l.GetTop() == 0 {
		return push(l, glua.LNumber(fraction))
	}
	low, high := 1.0, math.Trunc(checkNumber(l, 1))
	if l.GetTop() > 1 {
		low, high = high, math.Trunc(checkNumber(l, 2))
	}
	if low > high {
		l.ArgError(l.GetTop(), "interval is empty")
	}
	return push(l, glua.LNumber(math.Floor(fraction*(high-low+1))+low))
}

func checkBits(l *glua.LState, i int) uint32 {
	return uint32(toInteger(math.Mod(math.RoundToEven(checkNumber(l, i)), 1<<32)))
}

func toHex(l *glua.LState) int {
	text, digits := strconv.FormatUint(1<<32|uint64(checkBits(l, 1)), 16), max(optInt(l, 2, 8), -8)
	if digits < 0 {
		text, digits = strings.ToUpper(text), -digits
	}
	return push(l, glua.LString(text[len(text)-min(digits, 8):]))
}

package redis

import (
	"errors"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// The long double of x86, in which Redis computes INCRBYFLOAT: its bits, its binary exponents, and the longest text that Redis reads.
const (
	longDoubleBits     = 64
	longDoubleMaxExp   = 16384
	longDoubleMinExp   = -16444
	maxLongDoubleBytes = 5*1024 - 1
)

// parseInteger accepts only the canonical form: no plus, no space, no leading zero.
func parseInteger(text string) (int64, bool) {
	digits := strings.TrimPrefix(text, "-")
	if digits == "" || len(text) > len("-9223372036854775808") || digits[0] < '1' || digits[0] > '9' {
		return 0, text == "0"
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil
}

func addIntegers(a, b int64) (sum int64, ok bool) {
	sum = a + b
	return sum, sum > a == (b > 0)
}

// strtod reads a number as C does. It is inRange unless it overflowed to infinity or underflowed to zero.
func strtod(text string) (f float64, ok, inRange bool) {
	exponent := "eE"
	if strings.ContainsAny(text, "xX") {
		exponent = "pP"
		if !strings.ContainsAny(text, exponent) {
			text += "p0"
		}
	}
	f, err := strconv.ParseFloat(text, 64)
	if err != nil && !errors.Is(err, strconv.ErrRange) || math.IsNaN(f) || strings.Contains(text, "_") {
		return 0, false, false
	}
	if i := strings.IndexAny(text, exponent); f == 0 && i >= 0 {
		text = text[:i]
	}
	return f, true, err == nil && (f != 0 || strings.Trim(text, "+-.0xX") == "")
}

func parseDouble(text string) (float64, bool) {
	f, ok, inRange := strtod(text)
	return f, ok && inRange
}

// parseLongDouble returns zero if the text is no number.
func parseLongDouble(text string) (*big.Float, bool) {
	zero := new(big.Float).SetPrec(longDoubleBits)
	rounded, ok, inRange := strtod(text)
	switch {
	case !ok || len(text) > maxLongDoubleBytes:
		return zero, false
	case inRange && (rounded == 0 || math.IsInf(rounded, 0)):
		return zero.SetFloat64(rounded), true
	}
	f, _, err := big.ParseFloat(text, 0, longDoubleBits, big.ToNearestEven)
	if err != nil || f.IsInf() || f.Sign() == 0 || f.MantExp(nil) > longDoubleMaxExp || f.MantExp(nil) < longDoubleMinExp {
		return zero, false
	}
	return f, true
}

// addLongDoubles returns the sum with at most 17 decimals, as INCRBYFLOAT stores it.
func (v *check) addLongDoubles(a, b *big.Float) string {
	const errInfinite = "ERR increment would produce NaN or Infinity"
	v.require(!a.IsInf() && !b.IsInf(), errInfinite)
	if v.Failed() {
		return ""
	}
	a.Add(a, b)
	v.require(a.MantExp(nil) <= longDoubleMaxExp, errInfinite)
	text := strings.TrimSuffix(strings.TrimRight(a.Text('f', 17), "0"), ".")
	if text == "-0" {
		return "0"
	}
	return text
}

// Double returns a floating-point number with the digits that Redis 7.0 prints.
func Double(f float64) Reply {
	text := strconv.FormatFloat(f, 'g', 17, 64)
	if math.IsInf(f, 0) {
		text = strings.ToLower(strings.TrimPrefix(text, "+"))
	}
	return Reply{Kind: KindDouble, Text: text}
}

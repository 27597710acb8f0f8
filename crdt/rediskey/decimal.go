package rediskey

import (
	"strconv"

	"github.com/cockroachdb/apd/v3"
)

// Sums are exact decimals in plain digits, so that all locations get the same total in any order.

// maxDigits bounds the length and the exponent of a value that counts as a number. The long doubles of INCRBYFLOAT lie within it.
const maxDigits = 10_000

// smallInteger reads an integer so short that a sum of two cannot overflow.
func smallInteger(text string) (int64, bool) {
	if len(text) > 18 {
		return 0, false
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil
}

// IsNumber reports whether increments can be added to a value.
func IsNumber(text string) bool {
	if _, ok := smallInteger(text); ok {
		return true
	}
	if len(text) > maxDigits {
		return false
	}
	d, _, err := apd.NewFromString(text)
	return err == nil && d.Form == apd.Finite && d.Exponent >= -maxDigits && d.Exponent <= maxDigits
}

// Add returns the exact sum of two numbers.
func Add(a, b string) string { return combine(a, b, 1) }

// Subtract returns the exact difference of two numbers.
func Subtract(a, b string) string { return combine(a, b, -1) }

func combine(a, b string, sign int64) string {
	if x, ok := smallInteger(a); ok {
		if y, ok := smallInteger(b); ok {
			return strconv.FormatInt(x+sign*y, 10)
		}
	}
	x, y := parseDecimal(a), parseDecimal(b)
	if sign < 0 {
		y.Neg(y)
	}
	// The base context does not round, and its range of exponents lies far beyond maxDigits.
	if _, err := apd.BaseContext.Add(x, x, y); err != nil || x.IsZero() {
		return "0"
	}
	x.Reduce(x)
	return x.Text('f')
}

// parseDecimal takes a text that is no number for zero, so that a damaged sum merges alike everywhere.
func parseDecimal(text string) *apd.Decimal {
	d, _, err := apd.NewFromString(text)
	if err != nil || d.Form != apd.Finite {
		return new(apd.Decimal)
	}
	return d
}

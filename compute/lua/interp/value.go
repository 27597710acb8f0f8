// Package interp is an interpreter of Lua 5.1. It has the language and its coroutines; the caller adds the other libraries.
//
// It also follows the reference implementation where the manual of Lua leaves a choice, because scripts depend on that choice: in
// the length of a table with holes, in the order of next, in the order in which operands are read, and in the words of errors.
//
// # Design
//
// Compile parses a chunk in one pass, and builds a Go closure for each expression and statement. A Machine runs these closures.
//
// An error does not unwind the Go stack. The Machine keeps the first one, and until a protected call catches it, expressions
// yield nil while statements, calls and assignments do nothing. A native function that goes on after an error must likewise
// accept zero values, and must check Failed before an effect or a loop.
package interp

import (
	"errors"
	"math"
	"strconv"
	"strings"
)

// Value is nil, a bool, a float64, a string, a *Table, a *Function, a *Coroutine or Null.
type Value = any

// Null is the only userdata. It stands for null where a table cannot hold nil.
type Null struct{}

// Native is a function written in Go. It reads its arguments with Machine.Arg, pushes its results, and returns their number.
type Native = func(m *Machine) int

// Function is a closure or a native function.
type Function struct {
	native   Native
	code     *prototype
	upvalues []*cell
}

// NewFunction returns the Lua value of a native function.
func NewFunction(native Native) *Function { return &Function{native: native} }

// Spaces holds the characters that C counts as white space.
const Spaces = " \t\n\v\f\r"

// TypeName returns what the function type returns.
func TypeName(v Value) string {
	switch v.(type) {
	case nil:
		return "nil"
	case bool:
		return "boolean"
	case float64:
		return "number"
	case string:
		return "string"
	case *Table:
		return "table"
	case *Function:
		return "function"
	case *Coroutine:
		return "thread"
	}
	return "userdata"
}

// Truthy reports whether a value is neither nil nor false.
func Truthy(v Value) bool {
	if b, isBool := v.(bool); isBool {
		return b
	}
	return v != nil
}

// FormatNumber formats like %.Ng in C.
func FormatNumber(n float64, digits int) string {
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

// ToString converts a string or a number.
func ToString(v Value) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case float64:
		return FormatNumber(v, 14), true
	}
	return "", false
}

// ToNumber converts a number, or a string that holds one.
func ToNumber(v Value) (float64, bool) {
	switch v := v.(type) {
	case float64:
		return v, true
	case string:
		text, _, _ := strings.Cut(v, "\x00") // C reads no further
		text = strings.Trim(text, Spaces)
		if strings.ContainsAny(text, "xX") && !strings.ContainsAny(text, "pP") {
			text += "p0" // Go requires the exponent of a hexadecimal number
		}
		n, err := strconv.ParseFloat(text, 64)
		return n, (err == nil || errors.Is(err, strconv.ErrRange)) && !strings.Contains(text, "_")
	}
	return 0, false
}

// ToInteger truncates a number. Outside the range it gives the same on all processors, which Go's conversion does not.
func ToInteger(n float64) int64 {
	if n >= math.MinInt64 && n < math.MaxInt64 {
		return int64(n)
	}
	return math.MinInt64
}

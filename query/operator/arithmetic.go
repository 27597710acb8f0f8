package operator

import (
	"math"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// Exact reports whether f is in the range where doubles represent every integer. Integer
// arithmetic on doubles is exact if both operands and the result are in it.
func Exact(f float64) bool { return f < exactWhole && f > -exactWhole }

// exactWhole is the magnitude above which not every integer is a double.
const exactWhole = 1 << 53

// arithmetic computes with doubles, and with 64-bit integers where a double would round.
func arithmetic(c *fn.Context, op ast.Op, l, r value.Value) value.Value {
	a, b := ToNumber(l), ToNumber(r)
	if b == 0 && (op == ast.OpDivide || op == ast.OpModulo) {
		warn(c, fn.WarnDivision, "division by zero")
		return value.Null()
	}
	f := floatArithmetic(op, a, b)
	if Exact(a) && Exact(b) && Exact(f) {
		return value.Float(f)
	}
	if v, ok := integerArithmetic(op, fn.Numeric(l), fn.Numeric(r)); ok {
		return v
	}
	return finite(c, f)
}

func floatArithmetic(op ast.Op, a, b float64) float64 {
	switch op {
	case ast.OpAdd:
		return a + b
	case ast.OpSubtract:
		return a - b
	case ast.OpMultiply:
		return a * b
	case ast.OpDivide:
		return a / b
	}
	return math.Mod(a, b)
}

// integerArithmetic returns false if an operand or the result is not a 64-bit integer.
func integerArithmetic(op ast.Op, l, r value.Value) (value.Value, bool) {
	a, ok := l.Whole()
	b, rightOK := r.Whole()
	if !ok || !rightOK {
		return value.Value{}, false
	}
	switch op {
	case ast.OpAdd:
		a, ok = a.Add(b)
	case ast.OpSubtract:
		a, ok = a.Subtract(b)
	case ast.OpMultiply:
		a, ok = a.Multiply(b)
	case ast.OpDivide:
		a, ok = a.Divide(b)
	default:
		a, ok = a.Remainder(b)
	}
	return a.Value(), ok
}

// Shift returns at + by, or at - by if down is set, as the bound of a window. A value that
// is not a number counts as 0.
func Shift(at, by value.Value, down bool) value.Value {
	if at.Kind() != value.KindNumber {
		at = value.Int(0)
	}
	if by.Kind() != value.KindNumber {
		by = value.Int(0)
	}
	if down {
		return arithmetic(nil, ast.OpSubtract, at, by)
	}
	return arithmetic(nil, ast.OpAdd, at, by)
}

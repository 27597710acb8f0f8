package pipeline

import (
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/value"
)

// The expressions of a pipeline (a streaming SQL program) are translated to C8QL, the database's query language. Functions that
// pipelines need and C8QL lacks are implemented in Go, and called natives.

// Names of natives to which the type checker generates calls.
const (
	quotientCall  = "QUOTIENT"
	presentCall   = "IS_PRESENT"
	periodKeyCall = "PERIOD_KEY"
	// scriptCall calls a user-defined script. It replaces fn.Script, which with constant arguments would be evaluated only once per batch of events.
	scriptCall = "CALL_SCRIPT"
)

// strictNatives are the functions outside C8QL that give null if an argument is null.
var strictNatives = map[string]evalFunc{
	logicNot:       func(_ *fn.Context, args []value.Value) value.Value { return value.Bool(!fn.ToBool(args[0])) },
	quotientCall:   quotient,
	"CAST_STRING":  func(c *fn.Context, args []value.Value) value.Value { return fn.Call(c, "TO_STRING", args) },
	"CAST_BOOL":    castToBool,
	"CAST_DOUBLE":  castToNumber(func(_ *fn.Context, args []value.Value) value.Value { return fn.Numeric(args[0]) }),
	"CAST_LONG":    castToNumber(func(_ *fn.Context, args []value.Value) value.Value { return truncated(fn.Numeric(args[0])) }),
	"TIME_PARSE":   parseTime,
	"TIME_FORMAT":  formatTime,
	"TIME_ADD":     addTime,
	"TIME_EXTRACT": extractTime,
	"CHANGE_BASE":  changeBase,
	"EXPONENT": func(_ *fn.Context, args []value.Value) value.Value {
		const exponentOfZero = -1023 // as IEEE 754 stores it
		return value.Int(int64(max(exponentOfZero, math.Ilogb(fn.ToNumber(args[0])))))
	},
	"FROM_HEX":      fromHex,
	"FILL_TEMPLATE": fillTemplate,
	"PSEUDONYM":     pseudonym,
	typeNameCall:    typeName,
	pathStepsCall:   pathSteps,
	otherTextCall:   func(c *fn.Context, args []value.Value) value.Value { return fn.Call(c, "JSON_STRINGIFY", args) },
}

// lookupNative returns the Go implementation of a function that C8QL lacks, or nil.
func lookupNative(name string) evalFunc {
	if op, ok := logicOperator(name); ok {
		return threeValued(op)
	}
	if eval := strictNatives[name]; eval != nil {
		return unlessNull(eval, value.Null())
	}
	if eval := shapeNatives[name]; eval != nil {
		return eval
	}
	switch name {
	case logicBetween:
		return between
	case periodKeyCall:
		return periodKey
	case presentCall:
		return func(_ *fn.Context, args []value.Value) value.Value { return value.Bool(!args[0].IsNull()) }
	case scriptCall:
		script, _ := fn.Lookup(fn.Script)
		return script.Eval
	}
	return nil
}

// quotient divides and rounds towards zero. Division by zero gives null.
func quotient(c *fn.Context, args []value.Value) value.Value {
	a, wholeA := args[0].Int64()
	b, wholeB := args[1].Int64()
	if wholeA && wholeB && b != 0 && b != -1 { // math.MinInt64 / -1 overflows
		return value.Int(a / b)
	}
	return truncated(operator.Binary(c, ast.OpDivide, args[0], args[1]))
}

func truncated(v value.Value) value.Value {
	if v.IsNull() || v.Float64() == math.Trunc(v.Float64()) {
		return v
	}
	return value.Int(int64(v.Float64()))
}

// changeBase rewrites the digits of a whole number from one base to another.
func changeBase(_ *fn.Context, args []value.Value) value.Value {
	from, to := operator.Whole(args[1]), operator.Whole(args[2])
	n, err := strconv.ParseInt(fn.ToString(args[0]), from, 64)
	if err != nil || from < 2 || to < 2 || to > 36 {
		return value.Null()
	}
	return value.String(strconv.FormatInt(n, to))
}

func fromHex(_ *fn.Context, args []value.Value) value.Value {
	b, err := hex.DecodeString(fn.ToString(args[0]))
	if err != nil {
		return value.Null()
	}
	return value.String(strings.ToValidUTF8(string(b), "\uFFFD"))
}

// fillTemplate replaces {{1}} by the first element of a list, or {{name}} by a member of its only element.
func fillTemplate(c *fn.Context, args []value.Value) value.Value {
	if slices.ContainsFunc(args[1].Items(), value.Value.IsNull) {
		return value.Null()
	}
	var from, to []value.Value
	add := func(name string, v value.Value) {
		from, to = append(from, value.String("{{"+name+"}}")), append(to, value.String(fn.ToString(v)))
	}
	for i, v := range args[1].Items() {
		if args[1].Len() == 1 && v.Kind() == value.KindObject {
			for _, m := range v.Members() {
				add(m.Name, m.Value)
			}
		}
		add(strconv.Itoa(i+1), v)
	}
	return fn.Call(c, "SUBSTITUTE", []value.Value{args[0], value.Array(from...), value.Array(to...)})
}

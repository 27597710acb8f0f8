package pipeline

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// Version 2 of the pipeline language ("language 2") infers types, for integer division and to cast columns. Long stands for INT
// and LONG, Double for FLOAT and DOUBLE, and the empty type for an unknown one.

// sqlInteger is the type of a conversion to 'integer', 'smallint' or 'bigint'. Stored programs cast and divide it like an unknown type,
// and their state depends on that. It is inferred only to refuse a division that would keep the fraction.
const sqlInteger Type = "INTEGER"

func (t Type) widened() Type {
	switch t {
	case Int:
		return Long
	case Float:
		return Double
	}
	return t
}

// commonType returns the type that can hold values of both a and b, or "" if there is none.
func commonType(a, b Type) Type {
	switch {
	case a == b:
		return a
	case a == Long && b == Double, a == Double && b == Long:
		return Double
	case a == Long && b == sqlInteger, a == sqlInteger && b == Long:
		return sqlInteger
	}
	return ""
}

// typeOf infers the type that resolved expressions have in common. A null fits any type.
func (r *resolver) typeOf(expressions ...ast.Expr) (common Type) {
	first := true
	for _, e := range expressions {
		switch {
		case isNull(e):
		case first:
			common, first = r.nodeType(e), false
		default:
			common = commonType(common, r.nodeType(e))
		}
	}
	return common
}

func (r *resolver) nodeType(e ast.Expr) Type {
	if t, isCall := r.callTypes[e]; isCall {
		return t
	}
	switch e := e.(type) {
	case *ast.Literal:
		if r.doubleLiterals[e] { // written as a floating-point number, such as 2.0 or 2e3
			return Double
		}
		return literalTypes[e.Value.Kind()]
	case *ast.Ref:
		return r.variableType(e.Var)
	case *ast.Ternary:
		return r.typeOf(e.Then, e.Else)
	case *ast.Unary:
		if e.Op != ast.OpNot {
			return arithmeticType(r.typeOf(e.X))
		}
		return Bool
	case *ast.Binary:
		switch e.Op {
		case ast.OpDivide:
			return Double
		case ast.OpAdd, ast.OpSubtract, ast.OpMultiply, ast.OpModulo:
			return arithmeticType(r.typeOf(e.L, e.R))
		}
		return Bool
	case *ast.Call:
		if strings.HasPrefix(e.Name, logicPrefix) {
			return Bool
		}
		if e.Name == quotientCall {
			return Long
		}
	}
	return ""
}

var literalTypes = map[value.Kind]Type{value.KindNumber: Long, value.KindString: String, value.KindBool: Bool}

// arithmeticType returns the result type of arithmetic on operands of type t.
func arithmeticType(t Type) Type {
	if t == Long || t == Double || t == sqlInteger {
		return t
	}
	return ""
}

func (r *resolver) variableType(v *ast.Variable) Type {
	from, w := r.query.From, r.query.Window
	if v == from.EventTime || w != nil && (v == w.EventTime || v == w.Start) {
		return Long
	}
	if i := slices.Index(from.Row, v); i >= 0 {
		return from.Fields[i].Type.widened()
	}
	if w == nil || v == nil {
		return ""
	}
	i := slices.Index(w.Row, v) // a window's row holds its group keys, followed by its aggregates
	if i < len(w.Keys) {
		return r.typeOf(w.Keys[i])
	}
	switch a := w.Aggregates[i-len(w.Keys)]; a.Kind {
	case "count", "distinctcount":
		return Long
	case "avg", "stddev":
		return Double
	case "sum":
		return arithmeticType(r.typeOf(a.Arg))
	case "min", "max", "first", "last", OwnValue: // OwnValue yields its argument for the row that enters or leaves the window
		return r.typeOf(a.Arg)
	}
	return Object
}

// resultType is the type of a call.
func (r *resolver) resultType(f *Function, args []ast.Expr) Type {
	switch f.qualifiedName() {
	case "convert", "cast":
		name, _ := stringLiteral(withoutGuards(args[1]))
		if name = strings.ToLower(name); name != "long" && conversionTypes[name] == "long" {
			return sqlInteger
		}
		return Type(strings.ToUpper(name)).widened()
	case "ifThenElse":
		return r.typeOf(args[1:]...)
	case "coalesce", "default", "minimum", "maximum":
		return r.typeOf(args...)
	case "currentTimeMillis", "sizeOfSet", "str:length", "str:charFrequency", "str:strcmp", "math:round", "math:signum", "math:parseInt", "math:parseLong", "math:getExponent",
		"time:dateDiff", "time:extract", "time:timestampInMilliseconds", "time:truncate", "json:getInt", "json:getLong", "list:size", "list:indexOf", "list:lastIndexOf", "map:size", "cache:count":
		return Long
	}
	return ""
}

// castPrefix, followed by a type, names the function that casts to it.
const castPrefix = "CAST_"

// cast converts a column to the type that its field is declared with, in language 2.
func (r *resolver) cast(e ast.Expr, into *Stream, field int) ast.Expr {
	if r.Language == 1 || r.err != nil || isNull(e) {
		return e
	}
	actual, declared := r.typeOf(e), into.Fields[field].Type.widened()
	if into.inferred { // all queries that write the stream come before those that read it
		if into.written { // an earlier query has already given the field a type
			actual = commonType(actual, declared)
		}
		into.Fields[field].Type = actual
		return e
	}
	if declared == "" || declared == Object || commonType(actual, declared) == declared {
		return e
	}
	if actual != "" {
		r.recordDifference(castsColumns) // notes that the program behaves differently in language 1
	}
	return callOf(e.At(), castPrefix+string(declared), e)
}

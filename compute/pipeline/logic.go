package pipeline

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/query/operator"
	"github.com/selvedge-db/selvedge/value"
)

// Version 2 of the pipeline language has the three-valued logic of SQL. Its operators compile to function calls, because the
// operators of C8QL, the underlying query language, never return null.

// logicPrefix begins the names of these calls.
const logicPrefix = "SQL_"

// The calls that have no binary operator.
const (
	logicNot     = logicPrefix + "NOT"
	logicBetween = logicPrefix + "BETWEEN"
)

// logicCalls names the call for each binary operator.
var logicCalls = map[ast.Op]string{
	ast.OpAnd: "SQL_AND", ast.OpOr: "SQL_OR", ast.OpIn: "SQL_IN", ast.OpLike: "SQL_LIKE", ast.OpEqual: "SQL_EQ", ast.OpNotEqual: "SQL_NE",
	ast.OpLess: "SQL_LT", ast.OpLessEqual: "SQL_LE", ast.OpGreater: "SQL_GT", ast.OpGreaterEqual: "SQL_GE",
}

func logicOperator(call string) (ast.Op, bool) {
	for op, name := range logicCalls {
		if name == call {
			return op, true
		}
	}
	return 0, false
}

// binary returns the expression for an operator with resolved operands.
func (r *resolver) binary(pos ast.Pos, op ast.Op, left, right ast.Expr) ast.Expr {
	testsNull := (op == ast.OpEqual || op == ast.OpNotEqual) && (isNull(left) || isNull(right))
	switch {
	case r.Language == 1 || testsNull:
	case logicCalls[op] != "":
		return callOf(pos, logicCalls[op], left, right)
	case op == ast.OpDivide && r.typeOf(left) == Long && r.typeOf(right) == Long:
		return callOf(pos, quotientCall, left, right)
	case op == ast.OpDivide && r.typeOf(left, right) == sqlInteger:
		r.reportMistake(pos.Offset, "this division keeps the fraction, although it follows a conversion to an SQL integer type", "convert to 'long' or 'double'")
	}
	return &ast.Binary{Pos: pos, Op: op, L: left, R: right}
}

func callOf(pos ast.Pos, function string, args ...ast.Expr) ast.Expr {
	return &ast.Call{Pos: pos, Name: function, Args: args}
}

func stringExpr(pos ast.Pos, s string) ast.Expr {
	return &ast.Literal{Pos: pos, Value: value.String(s)}
}

func isNull(e ast.Expr) bool {
	l, ok := e.(*ast.Literal)
	return ok && l.Value.IsNull()
}

// simplifyCondition turns three-valued calls back into ordinary operators, for contexts in which null and false have the same
// effect. Ordinary operators are faster, and joins and patterns can extract their lookup keys from them.
func simplifyCondition(e ast.Expr) ast.Expr {
	call, ok := e.(*ast.Call)
	if !ok {
		return e
	}
	if call.Name == logicBetween {
		return findFunction("between", len(call.Args)).expandCall(call.Pos, call.Args)
	}
	op, ok := logicOperator(call.Name)
	if !ok {
		return e
	}
	plain := &ast.Binary{Pos: call.Pos, Op: op, L: call.Args[0], R: call.Args[1]}
	switch op {
	case ast.OpAnd, ast.OpOr:
		plain.L, plain.R = simplifyCondition(plain.L), simplifyCondition(plain.R)
	case ast.OpNotEqual:
		return e
	case ast.OpIn:
		if list, ok := plain.R.(*ast.Array); !ok || slices.ContainsFunc(list.Items, canBeNull) {
			return e
		}
	case ast.OpEqual:
		if !canBeNull(plain.L) || !canBeNull(plain.R) {
			return plain
		}
		for _, side := range call.Args {
			if _, isField := side.(*ast.Ref); isField {
				return conjoin(plain, callOf(call.Pos, presentCall, side))
			}
		}
		return e
	}
	return plain
}

func canBeNull(e ast.Expr) bool {
	_, isLiteral := e.(*ast.Literal)
	return !isLiteral || isNull(e)
}

// threeValued returns the implementation of a binary operator under three-valued logic.
func threeValued(op ast.Op) evalFunc {
	if op == ast.OpAnd || op == ast.OpOr {
		return func(_ *fn.Context, args []value.Value) value.Value {
			return connective(op == ast.OpOr, args[0], args[1])
		}
	}
	return unlessNull(func(c *fn.Context, args []value.Value) value.Value {
		result := operator.Binary(c, op, args[0], args[1])
		if op == ast.OpIn && !result.Bool() && operator.In(value.Null(), args[1]) {
			return value.Null()
		}
		return result
	}, value.Null())
}

// connective computes a three-valued OR if decisive is true, and AND otherwise. An operand equal to decisive decides the result
// even if the other is null.
func connective(decisive bool, a, b value.Value) value.Value {
	switch {
	case !a.IsNull() && fn.ToBool(a) == decisive, !b.IsNull() && fn.ToBool(b) == decisive:
		return value.Bool(decisive)
	case a.IsNull() || b.IsNull():
		return value.Null()
	}
	return value.Bool(!decisive)
}

func between(_ *fn.Context, args []value.Value) value.Value {
	atMost := func(a, b value.Value) value.Value {
		if a.IsNull() || b.IsNull() {
			return value.Null()
		}
		return value.Bool(operator.Compare(ast.OpLessEqual, a, b))
	}
	return connective(false, atMost(args[1], args[0]), atMost(args[0], args[2]))
}

package pipeline

import (
	"slices"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/fn"
	"github.com/selvedge-db/selvedge/value"
)

// The expressions of a pipeline (a streaming SQL program) are translated to C8QL, the database's query language. C8QL treats null as 0
// or as the empty string, which would turn a missing sensor reading into a value. This file makes nulls propagate, as in SQL.
//
// It must do so without changing how an expression prints (see Text). The stored state of an aggregate such as sum(abs(x)) is
// identified by that text, and would no longer match.

// nullGuard names a function that gives its first argument, or null if any other is null. The function Text omits these guards.
const nullGuard = "NULL_GUARD"

// maxGuardedNodes limits the AST nodes of an expression including its null guards, which duplicate arguments.
const maxGuardedNodes = 8 * maxExprNodes

// strictFunctions are the functions of C8QL that give null in a pipeline if an argument is null.
var strictFunctions = []string{
	"ABS", "ACOS", "ASIN", "ATAN", "ATAN2", "CEIL", "COS", "DEGREES", "EXP", "FLOOR", "LOG", "LOG10", "LOG2", "POW", "RADIANS", "ROUND", "SIN", "SQRT", "TAN",
	"CHAR_LENGTH", "CONTAINS", "LEFT", "LOWER", "REGEX_MATCHES", "REGEX_REPLACE", "REGEX_SPLIT", "REGEX_TEST", "REPEAT", "SPLIT", "STARTS_WITH", "SUBSTITUTE", "TO_HEX", "TO_STRING", "TRIM", "UPPER",
	"DATE_ADD", "DATE_FORMAT", "DATE_SUBTRACT",
}

// evalFunc is the type of fn.Function.Eval.
type evalFunc = func(*fn.Context, []value.Value) value.Value

// Lookup finds a function that the expressions of a Program call. It is fn.Lookup with the rules of pipelines for nulls and casts.
func Lookup(name string) (*fn.Function, bool) {
	if name == nullGuard {
		first := func(_ *fn.Context, args []value.Value) value.Value { return args[0] }
		return &fn.Function{Name: name, Eval: unlessNull(first, value.Null())}, true
	}
	if eval := lookupNative(name); eval != nil {
		return &fn.Function{Name: name, Eval: eval}, true
	}
	original, ok := fn.Lookup(name)
	if !ok {
		return nil, false
	}
	f := *original
	switch {
	case name == "TO_BOOL":
		f.Eval = castToBool
	case name == "TO_NUMBER":
		f.Eval = castToNumber(f.Eval)
	case name == "IN_RANGE":
		f.Eval = unlessNull(f.Eval, value.Bool(false))
	case name == "SUBSTRING": // a length of null stands for the rest of the text
		f.Eval = func(c *fn.Context, args []value.Value) value.Value {
			if args[0].IsNull() || args[1].IsNull() {
				return value.Null()
			}
			return original.Eval(c, args)
		}
	case slices.Contains(strictFunctions, name):
		f.Eval = unlessNull(f.Eval, value.Null())
	}
	return &f, true
}

// unlessNull returns a function that yields nullResult if an argument is null, and otherwise calls eval.
func unlessNull(eval evalFunc, nullResult value.Value) evalFunc {
	return func(c *fn.Context, args []value.Value) value.Value {
		if slices.ContainsFunc(args, value.Value.IsNull) {
			return nullResult
		}
		return eval(c, args)
	}
}

// Text returns an expression of a Program as C8QL. Stored state is identified by it, so it must not change between versions.
func Text(e ast.Expr) string { return ast.String(withoutGuards(e)) }

// sameText reports whether two expressions have the same Text, and so share one entry in the stored state.
func sameText(a, b ast.Expr) bool { return ast.Same(withoutGuards(a), withoutGuards(b)) }

func withoutGuards(e ast.Expr) ast.Expr {
	return ast.Rewrite(e, func(e ast.Expr) ast.Expr {
		if call, ok := e.(*ast.Call); ok && (call.Name == nullGuard || call.Name == typeNameCall || call.Name == pathStepsCall) {
			return call.Args[0]
		} else if ok && call.Name == otherTextCall {
			return nullLiteral(call.Pos.Offset)
		}
		return e
	})
}

// guardKeys makes the equalities between different rows of a join or pattern fail for null. Otherwise all rows that lack a key
// would match each other. s describes the joined row.
func (s *Stream) guardKeys(condition ast.Expr) ast.Expr {
	b, ok := condition.(*ast.Binary)
	if !ok {
		return condition
	}
	switch b.Op {
	case ast.OpAnd, ast.OpOr:
		return &ast.Binary{Pos: b.Pos, Op: b.Op, L: s.guardKeys(b.L), R: s.guardKeys(b.R)}
	case ast.OpEqual:
		if len(s.qualifiersIn(b.L)) > 0 && len(s.qualifiersIn(b.R)) > 0 && len(s.qualifiersIn(b)) > 1 {
			return &ast.Call{Pos: b.Pos, Name: nullGuard, Args: []ast.Expr{b, b.L}}
		}
	}
	return condition
}

// qualifiersIn returns the aliases of the rows whose fields an expression reads: a and b for a.id == b.id.
func (s *Stream) qualifiersIn(e ast.Expr) map[string]bool {
	qualifiers := map[string]bool{}
	ast.Walk(e, func(e ast.Expr) bool {
		if x, ok := e.(*ast.Ref); ok && x.Var != nil && x.Var.ID < len(s.Fields) {
			qualifiers[s.Fields[x.Var.ID].qualifier] = true
		}
		return true
	})
	return qualifiers
}

// resolveRunningTotal resolves the names in an update that reads the stored document, such as SET t.total = t.total + amount. As an
// exception, its + and - treat null as 0, so that a total can start in a document that lacks the field, and survives an event that
// lacks its amount.
func (r *resolver) resolveRunningTotal(e ast.Expr) ast.Expr {
	orZero := func(term ast.Expr) ast.Expr {
		return &ast.Call{Pos: term.At(), Name: "NOT_NULL", Args: []ast.Expr{r.resolveRunningTotal(term), &ast.Literal{Pos: term.At(), Value: value.Int(0)}}}
	}
	return r.walk(e, func(e ast.Expr) (ast.Expr, bool) {
		if b, ok := e.(*ast.Binary); ok && (b.Op == ast.OpAdd || b.Op == ast.OpSubtract) {
			return &ast.Binary{Pos: b.Pos, Op: b.Op, L: orZero(b.L), R: orZero(b.R)}, true
		}
		return nil, false
	})
}

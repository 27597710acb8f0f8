package pipeline

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
)

// An ad hoc query runs as C8QL, the database's query language, which applies the caller's permissions and uses indexes. The
// functions (see Lookup) and operators of pipelines treat nulls and casts differently from C8QL, so this file reproduces their
// behaviour with rules. A rule is a C8QL template, in which @a0 is the first operand.

const (
	numberText     = `'^\\s*[+-]?([0-9]+[.]?[0-9]*|[.][0-9]+)([eE][+-]?[0-9]+)?\\s*$'`
	scalarOperand  = `(IS_ARRAY(@a0) && LENGTH(@a0) == 1 ? @a0[0] : @a0)`
	numericOperand = `(IS_BOOL(` + scalarOperand + `) || REGEX_TEST(TO_STRING(` + scalarOperand + `), ` + numberText + `))`
)

var callRules = map[string]string{
	"TO_NUMBER":   numericOperand + ` ? TO_NUMBER(@a0) : null`,
	"TO_BOOL":     numericOperand + ` ? TO_NUMBER(@a0) != 0 : LOWER(TRIM(@a0)) IN ['true', 't', 'yes', 'y', 'on'] ? true : LOWER(TRIM(@a0)) IN ['false', 'f', 'no', 'n', 'off'] ? false : null`,
	"IN_RANGE":    `@a0 != null && @a1 != null && @a2 != null && IN_RANGE(@a0, @a1, @a2, @a3, @a4)`,
	typeNameCall:  typeNameRule(),
	pathStepsCall: pathStepsRule,
	otherTextCall: `@a0 == null ? null : JSON_STRINGIFY(@a0)`,
	presentCall:   `@a0 != null`,
	quotientCall:  `@a0 == null || @a1 == null || @a1 == 0 ? null : (@a0 - @a0 % @a1) / @a1`,
	logicNot:      `@a0 == null ? null : !@a0`,
	logicBetween:  `@a0 == null ? null : @a1 != null && @a0 < @a1 || @a2 != null && @a0 > @a2 ? false : @a1 == null || @a2 == null ? null : true`,
	"SQL_AND":     `@a0 != null && !@a0 || @a1 != null && !@a1 ? false : @a0 == null || @a1 == null ? null : true`,
	"SQL_OR":      `@a0 || @a1 ? true : @a0 == null || @a1 == null ? null : false`,
	"SQL_IN":      `@a0 == null || @a1 == null ? null : @a0 IN @a1 ? true : null IN @a1 ? null : false`,
}

// translate returns a resolved expression as C8QL over the document d.
func (r *resolver) translate(e ast.Expr) string {
	if r.err != nil {
		return ""
	}
	return ast.String(ast.Rewrite(e, func(e ast.Expr) ast.Expr {
		switch e := e.(type) {
		case *ast.Ref:
			return &ast.Attribute{Pos: e.Pos, Of: &ast.Ref{Pos: e.Pos, Name: "d"}, Name: e.Name}
		case *ast.Unary:
			if e.Op != ast.OpNot {
				return applyRule(propagateNull([]ast.Expr{e.X}, e.Op.String()+"@a0"), e.X)
			}
		case *ast.Binary:
			operands, unguarded := []ast.Expr{e.L, e.R}, "@a0 "+e.Op.String()+" @a1"
			switch e.Op {
			case ast.OpAdd, ast.OpSubtract, ast.OpMultiply, ast.OpDivide, ast.OpModulo:
				return applyRule(propagateNull(operands, unguarded), operands...)
			case ast.OpLess, ast.OpLessEqual, ast.OpGreater, ast.OpGreaterEqual, ast.OpLike:
				return applyRule(unguarded+" && "+noneNull(operands), operands...)
			}
		case *ast.Call:
			if rule := callRule(e); rule != "" {
				return applyRule(rule, e.Args...)
			}
			if lookupNative(e.Name) != nil {
				r.fail(0, "the query calls a function that only programs have", "select its arguments, or write the query in C8QL")
			}
		}
		return e
	}))
}

// callRule returns the rule for a call, or "" if it has none.
func callRule(e *ast.Call) string {
	operands := make([]string, len(e.Args))
	for i := range operands {
		operands[i] = "@a" + strconv.Itoa(i)
	}
	unguarded := e.Name + "(" + strings.Join(operands, ", ") + ")"
	switch op, isOperator := logicOperator(e.Name); {
	case callRules[e.Name] != "":
		return callRules[e.Name]
	case isOperator:
		return propagateNull(e.Args, "@a0 "+op.String()+" @a1")
	case e.Name == nullGuard:
		return propagateNull(e.Args, "@a0")
	case e.Name == "SUBSTRING":
		return propagateNull(e.Args[:2], unguarded)
	case slices.Contains(strictFunctions, e.Name):
		return propagateNull(e.Args, unguarded)
	}
	return ""
}

// noneNull returns the condition that no operand is null.
func noneNull(operands []ast.Expr) string {
	var tests []string
	for i, operand := range operands {
		if canBeNull(operand) {
			tests = append(tests, fmt.Sprintf("@a%d != null", i))
		}
	}
	return cmp.Or(strings.Join(tests, " && "), "true")
}

// propagateNull returns a rule that yields null if any operand is null, and result otherwise.
func propagateNull(operands []ast.Expr, result string) string {
	if present := noneNull(operands); present != "true" {
		return present + " ? " + result + " : null"
	}
	return result
}

var ruleOperand = regexp.MustCompile(`@a(\d+)`)

// applyRule substitutes the operands of a rule. A rule repeats them, so nested rules could grow exponentially.
// Large operands are therefore evaluated once, into an array that the rule reads as CURRENT. A comparison in that form cannot use an index,
// so the fewer repetitions a rule has, the larger the operands that stay inline.
func applyRule(rule string, operands ...ast.Expr) ast.Expr {
	const maxRepeatedNodes = 256
	limit := maxRepeatedNodes / max(1, strings.Count(rule, "@a"))
	bindings := map[string]ast.Expr{"all": &ast.Array{Items: operands}}
	for i, operand := range operands {
		bindings["a"+strconv.Itoa(i)] = operand
	}
	if slices.ContainsFunc(operands, func(e ast.Expr) bool { return exceedsNodes(e, limit) }) {
		rule = "FIRST([@all][* RETURN " + ruleOperand.ReplaceAllString(rule, "CURRENT[$1]") + "])"
	}
	return expand(rule, ast.Pos{}, bindings)
}

package pipeline

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// Expressions are parsed into the AST of C8QL, the database's query language. Names are not resolved yet: a Ref has no
// variable, and a Call has the name that was written.

// precedence lists the binary operators, from the lowest precedence to the highest.
var precedence = []map[string]ast.Op{
	{"OR": ast.OpOr},
	{"AND": ast.OpAnd},
	{"==": ast.OpEqual, "=": ast.OpEqual, "!=": ast.OpNotEqual, "<>": ast.OpNotEqual, "<": ast.OpLess, "<=": ast.OpLessEqual, ">": ast.OpGreater, ">=": ast.OpGreaterEqual},
	{"+": ast.OpAdd, "-": ast.OpSubtract},
	{"*": ast.OpMultiply, "/": ast.OpDivide, "%": ast.OpModulo},
}

// comparisonLevel is the precedence of comparisons. NOT binds more weakly, and IS NULL equally.
const comparisonLevel = 2

func posAt(offset int) ast.Pos { return ast.Pos{Offset: offset} }

func (p *parser) expr() ast.Expr {
	if p.depth == 0 {
		p.nodes = 0
	}
	return p.binaryExpr(0)
}

// maxExprNodes limits the operators, names and calls of an expression, after functions are expanded.
const maxExprNodes = 2000

const tooManyNodesFormat = "the expression has more than %d parts"

// binaryExpr reads an expression whose operators have at least precedence n.
func (p *parser) binaryExpr(n int) ast.Expr {
	if n == len(precedence) {
		return p.unary()
	}
	begin := p.current.at
	if n == comparisonLevel && p.acceptKeyword("NOT") {
		if !p.enter(begin) {
			return nullLiteral(begin)
		}
		defer p.leave()
		return &ast.Unary{Pos: posAt(begin), Op: ast.OpNot, X: p.binaryExpr(n)}
	}
	left := p.binaryExpr(n + 1)
	for count := 0; p.err == nil; count++ {
		if count == maxOperatorChain {
			p.fail(p.current.at, fmt.Sprintf("more than %d operators in a row", maxOperatorChain), "divide the expression")
		}
		if n == comparisonLevel {
			if e := p.comparison(left); e != nil {
				left = e
				continue
			}
		}
		offset := p.current.at
		op, ok := precedence[n][strings.ToUpper(p.current.text)]
		if !ok || p.current.kind != tokenSymbol && p.current.kind != tokenWord {
			break
		}
		p.next()
		left = &ast.Binary{Pos: posAt(offset), Op: op, L: left, R: p.binaryExpr(n + 1)}
	}
	return left
}

// comparison reads a keyword comparison: IS NULL, IN, LIKE or BETWEEN, each with an optional NOT. It returns nil when there is none.
func (p *parser) comparison(left ast.Expr) (e ast.Expr) {
	begin := p.current.at
	if p.acceptKeyword("IS") {
		op := ast.OpEqual
		if p.acceptKeyword("NOT") {
			op = ast.OpNotEqual
		}
		p.expectKeyword("NULL")
		return &ast.Binary{Pos: posAt(begin), Op: op, L: left, R: nullLiteral(begin)}
	}
	keyword := &p.current
	negated := p.current.is("NOT")
	if negated {
		keyword = &p.tokens[0]
	}
	if !keyword.is("IN") && !keyword.is("LIKE") && !keyword.is("BETWEEN") {
		return nil
	}
	if negated {
		p.next()
	}
	switch {
	case p.acceptKeyword("IN"):
		e = &ast.Binary{Pos: posAt(begin), Op: ast.OpIn, L: left, R: p.list()}
	case p.acceptKeyword("LIKE"):
		e = &ast.Binary{Pos: posAt(begin), Op: ast.OpLike, L: left, R: p.binaryExpr(comparisonLevel + 1)}
	default:
		p.next()
		low := p.binaryExpr(comparisonLevel + 1)
		p.expectKeyword("AND")
		e = &ast.Call{Pos: posAt(begin), Name: "between", Args: []ast.Expr{left, low, p.binaryExpr(comparisonLevel + 1)}}
	}
	if negated {
		e = &ast.Unary{Pos: posAt(begin), Op: ast.OpNot, X: e}
	}
	return e
}

// list reads what follows IN: values in brackets, or an expression that is a list.
func (p *parser) list() ast.Expr {
	begin := p.current.at
	if !p.isSymbol("(") {
		return p.binaryExpr(comparisonLevel + 1)
	}
	p.next()
	if !p.enter(begin) {
		return nullLiteral(begin)
	}
	defer p.leave()
	all := &ast.Array{Pos: posAt(begin)}
	for more := true; more && p.err == nil; more = p.accept(",") {
		all.Items = append(all.Items, p.expr())
	}
	p.expect(")")
	return all
}

// caseExpr reads CASE WHEN condition THEN value ELSE value END, or CASE field WHEN value THEN ... The keyword CASE has been consumed.
func (p *parser) caseExpr(begin int) ast.Expr {
	var subject ast.Expr
	if !p.current.is("WHEN") {
		n := p.name("WHEN") // only a field is allowed, because each case repeats the expression
		subject = &ast.Ref{Pos: posAt(n.at), Name: n.text}
		for p.err == nil && p.accept(".") {
			subject = &ast.Attribute{Pos: posAt(n.at), Of: subject, Name: p.name("the name of a field").text}
		}
	}
	out := &ast.Ternary{Pos: posAt(begin), Else: nullLiteral(begin)}
	last := out
	for count := 0; p.err == nil; count++ {
		p.expectKeyword("WHEN")
		if last.Cond = p.expr(); subject != nil {
			last.Cond = &ast.Binary{Pos: last.Cond.At(), Op: ast.OpEqual, L: subject, R: last.Cond}
		}
		p.expectKeyword("THEN")
		if last.Then = p.expr(); !p.current.is("WHEN") {
			break
		}
		if count == maxOperatorChain {
			p.fail(p.current.at, fmt.Sprintf("more than %d cases", maxOperatorChain), "divide the expression")
		}
		next := &ast.Ternary{Pos: posAt(p.current.at), Else: nullLiteral(begin)}
		last.Else, last = next, next
	}
	if p.acceptKeyword("ELSE") {
		last.Else = p.expr()
	}
	p.expectKeyword("END")
	return out
}

// maxOperatorChain limits a chain of operators, because the tree is as deep as the chain is long.
const maxOperatorChain = 500

func nullLiteral(offset int) ast.Expr { return &ast.Literal{Pos: posAt(offset), Value: value.Null()} }

// enter starts one more level of nesting, and fails when there are too many. leave ends it.
func (p *parser) enter(offset int) bool {
	if p.depth++; p.depth > maxDepth {
		p.fail(offset, fmt.Sprintf("the expression has more than %d levels", maxDepth), "divide it into several queries")
	}
	return p.err == nil
}

func (p *parser) leave() { p.depth-- }

func (p *parser) unary() ast.Expr {
	begin := p.current.at
	if p.isSymbol("-") || p.isSymbol("+") {
		op := ast.OpMinus
		if p.isSymbol("+") {
			op = ast.OpPlus
		}
		p.next()
		if !p.enter(begin) {
			return nullLiteral(begin)
		}
		defer p.leave()
		return &ast.Unary{Pos: posAt(begin), Op: op, X: p.unary()}
	}
	e := p.primary()
	for p.err == nil {
		switch {
		case p.accept("."):
			e = &ast.Attribute{Pos: posAt(begin), Of: e, Name: p.name("the name of a field").text}
		case p.accept("["):
			e = &ast.Index{Pos: posAt(begin), Of: e, Index: p.subscript()}
			p.expect("]")
		default:
			return e
		}
		if p.nodes++; p.nodes > maxExprNodes {
			p.fail(begin, fmt.Sprintf(tooManyNodesFormat, maxExprNodes), "divide it into several queries")
		}
	}
	return e
}

// subscript reads the subscript of a list: an expression, last, or last - 1.
func (p *parser) subscript() ast.Expr {
	begin := p.current.at
	if p.current.is("LAST") && (p.tokens[0].text == "]" || p.tokens[0].text == "-") {
		p.next()
		fromEnd := 0
		if p.accept("-") {
			fromEnd = p.rowCount()
		}
		return &ast.Literal{Pos: posAt(begin), Value: value.Int(-1 - int64(fromEnd))}
	}
	if !p.enter(begin) {
		return nullLiteral(begin)
	}
	defer p.leave()
	return p.expr()
}

func (p *parser) primary() ast.Expr {
	t := p.current
	if !p.enter(t.at) {
		return nullLiteral(t.at)
	}
	defer p.leave()
	if p.nodes++; p.nodes > maxExprNodes {
		p.fail(t.at, fmt.Sprintf(tooManyNodesFormat, maxExprNodes), "divide it into several queries")
	}
	switch {
	case t.kind == tokenNumber:
		p.next()
		return p.numberLiteral(&t)
	case t.kind == tokenString:
		p.next()
		return &ast.Literal{Pos: posAt(t.at), Value: value.String(t.text)}
	case p.accept("("):
		e := p.expr()
		p.expect(")")
		return e
	case p.acceptKeyword("TRUE"), p.acceptKeyword("FALSE"):
		return &ast.Literal{Pos: posAt(t.at), Value: value.Bool(t.is("TRUE"))}
	case p.acceptKeyword("NULL"):
		return nullLiteral(t.at)
	}
	if p.current.is("CASE") && (p.tokens[0].is("WHEN") || len(p.tokens) > 1 && p.tokens[0].kind == tokenWord && (p.tokens[1].is("WHEN") || p.tokens[1].text == ".")) {
		p.next()
		return p.caseExpr(t.at)
	}
	n := p.name("an expression")
	if p.accept(":") {
		if n.text += ":" + p.current.text; p.current.kind != tokenWord || p.tokens[0].text != "(" {
			p.unexpected("the name of a function and (")
		}
		p.next()
	}
	if !p.accept("(") {
		return &ast.Ref{Pos: posAt(n.at), Name: n.text}
	}
	call := &ast.Call{Pos: posAt(n.at), Name: n.text}
	if p.isSymbol("*") && p.tokens[0].text == ")" { // count(*)
		p.next()
	}
	for p.err == nil && !p.accept(")") {
		if call.Args = append(call.Args, p.expr()); !p.isSymbol(")") {
			p.expect(",")
		}
	}
	return call
}

func (p *parser) numberLiteral(t *token) ast.Expr {
	v, err := value.Parse([]byte(strings.TrimLeft(t.text[:len(t.text)-1], "0")+t.text[len(t.text)-1:]), value.DefaultLimits)
	if err != nil { // for example 0.5, which needs its leading zero
		f, parseErr := strconv.ParseFloat(t.text, 64)
		if parseErr != nil || math.IsInf(f, 0) {
			p.fail(t.at, "the number "+abbreviate(t.text)+" is too large", "write a smaller one")
			return nullLiteral(t.at)
		}
		v = value.Float(f)
	}
	literal := &ast.Literal{Pos: posAt(t.at), Value: v}
	if strings.ContainsAny(p.src[t.at:t.end], ".eEfFdD") {
		p.doubleLiterals[literal] = true // the literal has the type DOUBLE, even if its value is whole
	}
	return literal
}

// unitMillis maps the names of time units to their length in milliseconds.
var unitMillis = map[string]int64{"ms": 1, "millisec": 1, "millisecond": 1, "milliseconds": 1, "sec": 1000, "second": 1000, "seconds": 1000,
	"min": 60_000, "minute": 60_000, "minutes": 60_000, "hour": 3_600_000, "hours": 3_600_000, "day": 86_400_000, "days": 86_400_000,
	"week": 7 * 86_400_000, "weeks": 7 * 86_400_000, "month": 30 * 86_400_000, "months": 30 * 86_400_000, "year": 365 * 86_400_000, "years": 365 * 86_400_000}

// maxDuration is the longest duration that a program can specify: 10 years, in milliseconds.
const maxDuration = 3650 * 86_400_000

// monthsPerUnit maps the units of the calendar to their number of months.
var monthsPerUnit = map[string]int64{"month": 1, "months": 1, "year": 12, "years": 12}

// duration reads a time such as 1 min 30 sec, in milliseconds. months is its length by the calendar, or 0 if it has a unit below a month.
func (p *parser) duration() (ms, months int64) {
	begin, calendar := p.current.at, true
	for p.current.kind == tokenNumber && unitMillis[strings.ToLower(p.tokens[0].text)] > 0 {
		n, err := strconv.ParseInt(p.current.text, 10, 64)
		p.next()
		name := strings.ToLower(p.current.text)
		unit := unitMillis[name]
		p.next()
		if err != nil || n > maxDuration/unit || ms+n*unit > maxDuration {
			p.fail(begin, "the time is not a whole number of units, or longer than 10 years", "write a time such as 90 sec or 1 min 30 sec")
			return 0, 0
		}
		ms += n * unit
		months += n * monthsPerUnit[name]
		calendar = calendar && monthsPerUnit[name] > 0
	}
	if !calendar {
		return ms, 0
	}
	return ms, months
}

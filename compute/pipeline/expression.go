package pipeline

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/value"
)

// Expressions are parsed into the AST of C8QL. Names are not resolved yet: a Ref has no variable, and a Call has the name that
// was written.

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

func at(offset int) ast.Pos { return ast.Pos{Offset: offset} }

func (p *parser) expr() ast.Expr {
	if p.depth == 0 {
		p.nodes = 0
	}
	return p.level(0)
}

// maxExprNodes limits the operators, names and calls of an expression, after functions are expanded.
const maxExprNodes = 2000

const tooLong = "the expression has more than %d parts"

// level reads an expression whose operators have at least precedence n.
func (p *parser) level(n int) ast.Expr {
	if n == len(precedence) {
		return p.unary()
	}
	begin := p.current.at
	if n == comparisonLevel && p.acceptKeyword("NOT") {
		if !p.enter(begin) {
			return null(begin)
		}
		defer p.leave()
		return &ast.Unary{Pos: at(begin), Op: ast.OpNot, X: p.level(n)}
	}
	left := p.level(n + 1)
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
		if !ok || p.current.kind != sign && p.current.kind != word {
			break
		}
		p.next()
		left = &ast.Binary{Pos: at(offset), Op: op, L: left, R: p.level(n + 1)}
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
		return &ast.Binary{Pos: at(begin), Op: op, L: left, R: null(begin)}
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
		e = &ast.Binary{Pos: at(begin), Op: ast.OpIn, L: left, R: p.list()}
	case p.acceptKeyword("LIKE"):
		e = &ast.Binary{Pos: at(begin), Op: ast.OpLike, L: left, R: p.level(comparisonLevel + 1)}
	default:
		p.next()
		low := p.level(comparisonLevel + 1)
		p.expectKeyword("AND")
		e = &ast.Call{Pos: at(begin), Name: "between", Args: []ast.Expr{left, low, p.level(comparisonLevel + 1)}}
	}
	if negated {
		e = &ast.Unary{Pos: at(begin), Op: ast.OpNot, X: e}
	}
	return e
}

// list reads what follows IN: values in brackets, or an expression that is a list.
func (p *parser) list() ast.Expr {
	begin := p.current.at
	if !p.isSign("(") {
		return p.level(comparisonLevel + 1)
	}
	p.next()
	if !p.enter(begin) {
		return null(begin)
	}
	defer p.leave()
	all := &ast.Array{Pos: at(begin)}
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
		subject = &ast.Ref{Pos: at(n.at), Name: n.text}
		for p.err == nil && p.accept(".") {
			subject = &ast.Attribute{Pos: at(n.at), Of: subject, Name: p.name("the name of a field").text}
		}
	}
	out := &ast.Ternary{Pos: at(begin), Else: null(begin)}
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
		next := &ast.Ternary{Pos: at(p.current.at), Else: null(begin)}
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

func null(offset int) ast.Expr { return &ast.Literal{Pos: at(offset), Value: value.Null()} }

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
	if p.isSign("-") || p.isSign("+") {
		op := ast.OpMinus
		if p.isSign("+") {
			op = ast.OpPlus
		}
		p.next()
		if !p.enter(begin) {
			return null(begin)
		}
		defer p.leave()
		return &ast.Unary{Pos: at(begin), Op: op, X: p.unary()}
	}
	e := p.primary()
	for p.err == nil {
		switch {
		case p.accept("."):
			e = &ast.Attribute{Pos: at(begin), Of: e, Name: p.name("the name of a field").text}
		case p.accept("["):
			e = &ast.Index{Pos: at(begin), Of: e, Index: p.position()}
			p.expect("]")
		default:
			return e
		}
		if p.nodes++; p.nodes > maxExprNodes {
			p.fail(begin, fmt.Sprintf(tooLong, maxExprNodes), "divide it into several queries")
		}
	}
	return e
}

// position reads the subscript of a list: an expression, last, or last - 1.
func (p *parser) position() ast.Expr {
	begin := p.current.at
	if p.current.is("LAST") && (p.tokens[0].text == "]" || p.tokens[0].text == "-") {
		p.next()
		fromEnd := 0
		if p.accept("-") {
			fromEnd = p.rowCount()
		}
		return &ast.Literal{Pos: at(begin), Value: value.Int(-1 - int64(fromEnd))}
	}
	if !p.enter(begin) {
		return null(begin)
	}
	defer p.leave()
	return p.expr()
}

func (p *parser) primary() ast.Expr {
	t := p.current
	if !p.enter(t.at) {
		return null(t.at)
	}
	defer p.leave()
	if p.nodes++; p.nodes > maxExprNodes {
		p.fail(t.at, fmt.Sprintf(tooLong, maxExprNodes), "divide it into several queries")
	}
	switch {
	case t.kind == number:
		p.next()
		return p.numeral(&t)
	case t.kind == text:
		p.next()
		return &ast.Literal{Pos: at(t.at), Value: value.String(t.text)}
	case p.accept("("):
		e := p.expr()
		p.expect(")")
		return e
	case p.acceptKeyword("TRUE"), p.acceptKeyword("FALSE"):
		return &ast.Literal{Pos: at(t.at), Value: value.Bool(t.is("TRUE"))}
	case p.acceptKeyword("NULL"):
		return null(t.at)
	}
	if p.current.is("CASE") && (p.tokens[0].is("WHEN") || len(p.tokens) > 1 && p.tokens[0].kind == word && (p.tokens[1].is("WHEN") || p.tokens[1].text == ".")) {
		p.next()
		return p.caseExpr(t.at)
	}
	n := p.name("an expression")
	if p.accept(":") {
		if n.text += ":" + p.current.text; p.current.kind != word || p.tokens[0].text != "(" {
			p.unexpected("the name of a function and (")
		}
		p.next()
	}
	if !p.accept("(") {
		return &ast.Ref{Pos: at(n.at), Name: n.text}
	}
	call := &ast.Call{Pos: at(n.at), Name: n.text}
	if p.isSign("*") && p.tokens[0].text == ")" { // count(*)
		p.next()
	}
	for p.err == nil && !p.accept(")") {
		if call.Args = append(call.Args, p.expr()); !p.isSign(")") {
			p.expect(",")
		}
	}
	return call
}

func (p *parser) numeral(t *token) ast.Expr {
	v, err := value.Parse([]byte(strings.TrimLeft(t.text[:len(t.text)-1], "0")+t.text[len(t.text)-1:]), value.DefaultLimits)
	if err != nil { // for example 0.5, which needs its leading zero
		f, parseErr := strconv.ParseFloat(t.text, 64)
		if parseErr != nil || math.IsInf(f, 0) {
			p.fail(t.at, "the number "+shortened(t.text)+" is too large", "write a smaller one")
			return null(t.at)
		}
		v = value.Float(f)
	}
	literal := &ast.Literal{Pos: at(t.at), Value: v}
	if strings.ContainsAny(p.src[t.at:t.end], ".eEfFdD") {
		p.fractions[literal] = true
	}
	return literal
}

// units maps the names of time units to their length in milliseconds.
var units = map[string]int64{"ms": 1, "millisec": 1, "millisecond": 1, "milliseconds": 1, "sec": 1000, "second": 1000, "seconds": 1000,
	"min": 60_000, "minute": 60_000, "minutes": 60_000, "hour": 3_600_000, "hours": 3_600_000, "day": 86_400_000, "days": 86_400_000,
	"week": 7 * 86_400_000, "weeks": 7 * 86_400_000, "month": 30 * 86_400_000, "months": 30 * 86_400_000, "year": 365 * 86_400_000, "years": 365 * 86_400_000}

// maxDuration is the longest time that a program can name: 10 years.
const maxDuration = 3650 * 86_400_000

// monthsIn maps the units of the calendar to their number of months.
var monthsIn = map[string]int64{"month": 1, "months": 1, "year": 12, "years": 12}

// duration reads a time such as 1 min 30 sec, in milliseconds. months is its length by the calendar, or 0 if it has a unit below a month.
func (p *parser) duration() (ms, months int64) {
	begin, calendar := p.current.at, true
	for p.current.kind == number && units[strings.ToLower(p.tokens[0].text)] > 0 {
		n, err := strconv.ParseInt(p.current.text, 10, 64)
		p.next()
		name := strings.ToLower(p.current.text)
		unit := units[name]
		p.next()
		if err != nil || n > maxDuration/unit || ms+n*unit > maxDuration {
			p.fail(begin, "the time is not a whole number of units, or longer than 10 years", "write a time such as 90 sec or 1 min 30 sec")
			return 0, 0
		}
		ms += n * unit
		months += n * monthsIn[name]
		calendar = calendar && monthsIn[name] > 0
	}
	if !calendar {
		return ms, 0
	}
	return ms, months
}

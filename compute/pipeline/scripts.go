package pipeline

import (
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
)

// readScript reads what follows CREATE FUNCTION: name[javascript] RETURN type { body }.
func (c *checker) readScript(p *parser) {
	n := p.name("the name of the function")
	if p.expect("["); !p.acceptKeyword("JAVASCRIPT") && !p.acceptKeyword("JS") {
		p.fail(p.current.at, "functions are written in JavaScript", "write CREATE FUNCTION name[javascript] RETURN STRING { return data[0]; }")
	}
	p.expect("]")
	p.expectKeyword("RETURN")
	returns := typeNamed(&p.current)
	if returns == "" {
		p.unexpected("the type of the result: STRING, INT, LONG, DOUBLE, FLOAT, BOOL or OBJECT")
	}
	if p.next(); p.current.kind != tokenScript {
		p.unexpected("{ and the code")
	}
	lower := strings.ToLower(n.text)
	if _, isAggregate := aggregateTable[lower]; isAggregate || findFunction(n.text, 0) != nil || c.scriptIndex(n.text) >= 0 || lower == "eventtimestamp" || lower == "windowstart" || !identifierRegexp.MatchString(n.text) {
		p.fail(n.at, "a function cannot be named "+abbreviate(n.text), "give it a name of its own, of letters, digits and _")
	}
	c.Scripts = append(c.Scripts, Script{Name: n.text, Body: p.current.text, Returns: returns})
	c.usesReferenceForms = c.usesReferenceForms || argumentsWord.MatchString(p.current.text) && !dataWord.MatchString(p.current.text)
	p.next()
}

// scriptIndex returns the index of a function in Scripts, or -1.
func (p *Program) scriptIndex(name string) int {
	return slices.IndexFunc(p.Scripts, func(s Script) bool { return s.Name == name })
}

// call returns the expression that calls the function and casts its result.
func (s *Script) call(pos ast.Pos, args []ast.Expr) ast.Expr {
	out := callOf(pos, scriptCall, append([]ast.Expr{stringExpr(pos, s.Name)}, args...)...)
	if s.Returns == Object {
		return out
	}
	return callOf(pos, castPrefix+string(s.Returns.widened()), out)
}

var argumentsWord, dataWord = regexp.MustCompile(`\barguments\b`), regexp.MustCompile(`\bdata\b`)

// The parts of JavaScript in which braces do not count.
var (
	scriptComment = regexp.MustCompile(`^(?://.*|/\*(?s:.*?)(?:\*/|$))`)
	scriptString  = regexp.MustCompile(`^(?s:"(?:\\.|[^"\\\n])*"?|'(?:\\.|[^'\\\n])*'?|\x60(?:\\.|[^\x60\\])*\x60?)`)
	scriptRegexp  = regexp.MustCompile(`^/(?:\\.|\[(?:\\.|[^\]\\\n])*\]?|[^/\\\n\[])*/?`)
)

// scriptBody reads JavaScript from an opening brace to the one that closes it.
func scriptBody(src string, begin int) (token, *parse.Error) {
	depth, previous := 0, begin // previous is the end of the last token
	for i := begin; i < len(src); {
		length := 1
		switch c := src[i]; c {
		case ' ', '\t', '\r', '\n':
			i++
			continue
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return token{kind: tokenScript, text: src[begin+1 : i], at: begin, end: i + 1}, nil
			}
		case '"', '\'', '`':
			length = len(scriptString.FindString(src[i:]))
		case '/':
			if comment := scriptComment.FindString(src[i:]); comment != "" {
				i += len(comment)
				continue
			}
			if expectsOperand(src[:previous]) {
				length = len(scriptRegexp.FindString(src[i:]))
			}
		}
		i += length
		previous = i
	}
	return token{}, errorAt(src, begin, "the function does not end", "close it with }")
}

// expectsOperand reports whether a slash after some JavaScript begins a regular expression, and does not divide.
func expectsOperand(before string) bool {
	if strings.HasSuffix(before, "++") || strings.HasSuffix(before, "--") {
		return false
	}
	return strings.ContainsAny(before[len(before)-1:], "(,=:[!&|?{};+-*%<>~^") || strings.HasSuffix(before, "return")
}

package pipeline

import (
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
)

type tokenKind uint8

const (
	tokenEOF        tokenKind = iota // the end of the text
	tokenWord                        // a name or a keyword
	tokenQuotedName                  // a name in backquotes
	tokenString                      // a string
	tokenNumber
	tokenScript // the body of a function in JavaScript
	tokenSymbol // an operator or punctuation
)

type token struct {
	kind tokenKind
	text string // without quotes
	at   int    // offset in the program
	end  int    // offset after it
}

// is reports whether the token is the given keyword, ignoring case.
func (t *token) is(keyword string) bool {
	return t.kind == tokenWord && strings.EqualFold(t.text, keyword)
}

// String is the token as errors show it.
func (t *token) String() string {
	switch t.kind {
	case tokenEOF:
		return "the end of the text"
	case tokenString:
		return "a string"
	}
	return "'" + abbreviate(t.text) + "'"
}

func abbreviate(s string) string {
	const maxLen = 40
	if len(s) <= maxLen {
		return s
	}
	return strings.ToValidUTF8(s[:maxLen], "") + "..."
}

// errorAt returns the error for an offset in the text.
func errorAt(src string, at int, message, hint string) *parse.Error {
	at = min(at, len(src))
	line := 1 + strings.Count(src[:at], "\n")
	column := 1 + utf8.RuneCountInString(src[strings.LastIndexByte(src[:at], '\n')+1:at])
	return parse.Fault(src, ast.Pos{Offset: at, Line: line, Column: column}, parse.Syntax, message, hint)
}

// scan splits a text into tokens. The last one is tokenEOF.
func scan(src string) (out []token, err *parse.Error) {
	at := 0
	for err == nil {
		if at, err = skipSpace(src, at); err != nil {
			break
		}
		t := token{kind: tokenEOF, at: at, end: at}
		switch n := len(out); {
		case at == len(src):
		case src[at] == '{' && n > 1 && out[n-2].is("RETURN"): // CREATE FUNCTION ... RETURN type {body}
			t, err = scriptBody(src, at)
		case src[at] == '!' && at+1 < len(src) && isLetter(src[at+1]) && n > 0 && (out[n-1].is("FROM") || out[n-1].is("JOIN") || out[n-1].is("STREAM")):
			// !name is the error stream of name: it receives the rows on which a query fails.
			t, err = scanToken(src, at+1)
			t.text, t.at = faultPrefix+t.text, at
		default:
			t, err = scanToken(src, at)
		}
		if out = append(out, t); t.kind == tokenEOF {
			break
		}
		at = t.end
	}
	return out, err
}

// scanToken reads the token that begins at an offset.
func scanToken(src string, at int) (token, *parse.Error) {
	t := token{at: at, end: at + 1}
	switch c := src[at]; {
	case isLetter(c):
		t.kind = tokenWord
		for t.end < len(src) && (isLetter(src[t.end]) || isDigit(src[t.end])) {
			t.end++
		}
	case isDigit(c):
		t.kind, t.end = tokenNumber, numberEnd(src, at)
		t.text = src[at:t.end]
		if t.end < len(src) && strings.IndexByte("lLfFdD", src[t.end]) >= 0 && (t.end+1 == len(src) || !isLetter(src[t.end+1]) && !isDigit(src[t.end+1])) {
			t.end++ // 5L is a number, too
		}
		return t, nil
	case c == '\'' || c == '"' || c == '`':
		return scanQuoted(src, at)
	default:
		t.kind = tokenSymbol
		if at+2 <= len(src) && strings.Contains("== != <= >= <> ->", src[at:at+2]) && src[at+1] != ' ' {
			t.end++
		} else if !strings.Contains("()[],;:.+-*/%<>=@#?", src[at:at+1]) {
			r, _ := utf8.DecodeRuneInString(src[at:])
			hint := foreignSymbols[r]
			if hint == "" {
				hint = "put text into quotes"
			}
			return t, errorAt(src, at, "unexpected character "+strings.ToValidUTF8(string(r), "?"), hint)
		}
	}
	t.text = src[at:t.end]
	return t, nil
}

// skipSpace consumes blanks and comments.
func skipSpace(src string, at int) (int, *parse.Error) {
	for at < len(src) {
		switch rest := src[at:]; {
		case strings.IndexByte(" \t\r\n", rest[0]) >= 0:
			at++
		case strings.HasPrefix(rest, "--"):
			n := strings.IndexByte(rest, '\n')
			if n < 0 {
				return len(src), nil
			}
			at += n
		case strings.HasPrefix(rest, "/*"):
			n := strings.Index(rest, "*/")
			if n < 0 {
				return at, errorAt(src, at, "unterminated comment", "close it with */")
			}
			at += n + len("*/")
		default:
			return at, nil
		}
	}
	return at, nil
}

// scanQuoted reads a string or a quoted name. There are no escape sequences.
func scanQuoted(src string, at int) (token, *parse.Error) {
	quote := src[at : at+1]
	if strings.HasPrefix(src[at:], `"""`) {
		quote = `"""`
	}
	from := at + len(quote)
	n := strings.Index(src[from:], quote)
	if n < 0 {
		return token{}, errorAt(src, at, "unterminated string", "close it with "+quote)
	}
	t := token{kind: tokenString, text: src[from : from+n], at: at, end: from + n + len(quote)}
	if quote == "`" {
		t.kind = tokenQuotedName
	}
	if !utf8.ValidString(t.text) {
		return t, errorAt(src, at, "the string is not UTF-8", "save the program in UTF-8")
	}
	return t, nil
}

func isLetter(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c == '$'
}
func isDigit(c byte) bool { return c >= '0' && c <= '9' }

// numberEnd finds the end of a number: digits, a fraction, an exponent.
func numberEnd(src string, at int) int {
	digits := func() {
		for at < len(src) && isDigit(src[at]) {
			at++
		}
	}
	digits()
	if at+1 < len(src) && src[at] == '.' && isDigit(src[at+1]) {
		at++
		digits()
	}
	if at < len(src) && (src[at] == 'e' || src[at] == 'E') {
		e := at + 1
		if e < len(src) && (src[e] == '+' || src[e] == '-') {
			e++
		}
		if e < len(src) && isDigit(src[e]) {
			at = e
			digits()
		}
	}
	return at
}

package pipeline

import (
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/query/parse"
)

type kind uint8

const (
	endOfText kind = iota // the end of the text
	word                  // a name or a keyword
	quoted                // a name in backquotes
	text                  // a string
	number
	code // the body of a function in JavaScript
	sign // an operator or punctuation
)

type token struct {
	kind kind
	text string // without quotes
	at   int    // offset in the program
	end  int    // offset after it
}

// is reports whether the token is a keyword, in any case.
func (t *token) is(keyword string) bool { return t.kind == word && strings.EqualFold(t.text, keyword) }

// String is the token as errors show it.
func (t *token) String() string {
	switch t.kind {
	case endOfText:
		return "the end of the text"
	case text:
		return "a string"
	}
	return "'" + shortened(t.text) + "'"
}

func shortened(s string) string {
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

// scan splits a text into tokens. The last token is the end.
func scan(src string) (out []token, err *parse.Error) {
	at := 0
	for err == nil {
		if at, err = skip(src, at); err != nil {
			break
		}
		t := token{kind: endOfText, at: at, end: at}
		switch n := len(out); {
		case at == len(src):
		case src[at] == '{' && n > 1 && out[n-2].is("RETURN"):
			t, err = scriptBody(src, at)
		case src[at] == '!' && at+1 < len(src) && letter(src[at+1]) && n > 0 && (out[n-1].is("FROM") || out[n-1].is("JOIN") || out[n-1].is("STREAM")):
			t, err = next(src, at+1)
			t.text, t.at = faultPrefix+t.text, at
		default:
			t, err = next(src, at)
		}
		if out = append(out, t); t.kind == endOfText {
			break
		}
		at = t.end
	}
	return out, err
}

// next reads the token that begins at an offset.
func next(src string, at int) (token, *parse.Error) {
	t := token{at: at, end: at + 1}
	switch c := src[at]; {
	case letter(c):
		t.kind = word
		for t.end < len(src) && (letter(src[t.end]) || digit(src[t.end])) {
			t.end++
		}
	case digit(c):
		t.kind, t.end = number, numberEnd(src, at)
		t.text = src[at:t.end]
		if t.end < len(src) && strings.IndexByte("lLfFdD", src[t.end]) >= 0 && (t.end+1 == len(src) || !letter(src[t.end+1]) && !digit(src[t.end+1])) {
			t.end++ // 5L is a number, too
		}
		return t, nil
	case c == '\'' || c == '"' || c == '`':
		return quotation(src, at)
	default:
		t.kind = sign
		if at+2 <= len(src) && strings.Contains("== != <= >= <> ->", src[at:at+2]) && src[at+1] != ' ' {
			t.end++
		} else if !strings.Contains("()[],;:.+-*/%<>=@#?", src[at:at+1]) {
			r, _ := utf8.DecodeRuneInString(src[at:])
			hint := foreignSigns[r]
			if hint == "" {
				hint = "put text into quotes"
			}
			return t, errorAt(src, at, "unexpected character "+strings.ToValidUTF8(string(r), "?"), hint)
		}
	}
	t.text = src[at:t.end]
	return t, nil
}

// skip consumes blanks and comments.
func skip(src string, at int) (int, *parse.Error) {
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
				return at, errorAt(src, at, "the comment does not end", "close it with */")
			}
			at += n + len("*/")
		default:
			return at, nil
		}
	}
	return at, nil
}

// quotation reads a string or a quoted name. There are no escape sequences.
func quotation(src string, at int) (token, *parse.Error) {
	quote := src[at : at+1]
	if strings.HasPrefix(src[at:], `"""`) {
		quote = `"""`
	}
	from := at + len(quote)
	n := strings.Index(src[from:], quote)
	if n < 0 {
		return token{}, errorAt(src, at, "the string does not end", "close it with "+quote)
	}
	t := token{kind: text, text: src[from : from+n], at: at, end: from + n + len(quote)}
	if quote == "`" {
		t.kind = quoted
	}
	if !utf8.ValidString(t.text) {
		return t, errorAt(src, at, "the string is not UTF-8", "save the program in UTF-8")
	}
	return t, nil
}

func letter(c byte) bool { return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c == '_' || c == '$' }
func digit(c byte) bool  { return c >= '0' && c <= '9' }

// numberEnd finds the end of a number: digits, a fraction, an exponent.
func numberEnd(src string, at int) int {
	digits := func() {
		for at < len(src) && digit(src[at]) {
			at++
		}
	}
	digits()
	if at+1 < len(src) && src[at] == '.' && digit(src[at+1]) {
		at++
		digits()
	}
	if at < len(src) && (src[at] == 'e' || src[at] == 'E') {
		e := at + 1
		if e < len(src) && (src[e] == '+' || src[e] == '-') {
			e++
		}
		if e < len(src) && digit(src[e]) {
			at = e
			digits()
		}
	}
	return at
}

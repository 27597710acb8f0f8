package interp

import (
	"fmt"
	"strings"
)

// The kinds of tokens. The kind of a keyword or symbol is its text.
const (
	nameToken   = "<name>"
	numberToken = "<number>"
	stringToken = "<string>"
	endToken    = "<eof>"
)

type token struct {
	kind  string
	text  string // as in the source
	value Value  // of a number or string
}

// lexer reads the tokens of a chunk. After an error it yields only endToken, which ends every loop of the parser.
type lexer struct {
	chunk    string // the name for errors
	rest     string
	token    token
	lastKind string // of the previous token
	line     int    // on which token ends
	lastLine int    // on which the previous token ends
	err      error
}

// failNear records a syntax error, unless there is one already.
func (l *lexer) failNear(text, message string) {
	if l.err == nil {
		l.err = fmt.Errorf("%s:%d: %s near '%.80s'", l.chunk, l.line, message, text)
	}
	l.rest, l.token = "", token{kind: endToken, text: endToken}
}

func (l *lexer) fail(format string, args ...any) {
	l.failNear(l.token.text, fmt.Sprintf(format, args...))
}

func (l *lexer) advance() {
	l.lastLine, l.lastKind = l.line, l.token.kind
	l.skipSpace()
	start := l.rest
	kind, value := l.scan()
	if l.token = (token{kind, start[:len(start)-len(l.rest)], value}); l.err != nil || kind == endToken {
		l.token = token{kind: endToken, text: endToken}
	}
}

// peek returns the kind of the token after the current one.
func (l *lexer) peek() string {
	ahead := *l
	ahead.advance()
	return ahead.token.kind
}

func (l *lexer) skipSpace() {
	for l.rest != "" {
		switch {
		case l.skipLineBreak():
		case strings.IndexByte(Spaces, l.rest[0]) >= 0:
			l.rest = l.rest[1:]
		case strings.HasPrefix(l.rest, "--"):
			if l.rest = l.rest[2:]; l.longBracket() > 0 {
				l.scanLong("comment")
			} else {
				l.take(func(c byte) bool { return c != '\n' && c != '\r' })
			}
		default:
			return
		}
	}
}

// skipLineBreak skips and counts one of \n, \r, \r\n and \n\r.
func (l *lexer) skipLineBreak() bool {
	switch {
	case l.rest == "" || l.rest[0] != '\n' && l.rest[0] != '\r':
		return false
	case strings.HasPrefix(l.rest, "\r\n"), strings.HasPrefix(l.rest, "\n\r"):
		l.rest = l.rest[2:]
	default:
		l.rest = l.rest[1:]
	}
	l.line++
	return true
}

// take consumes the longest prefix of accepted bytes.
func (l *lexer) take(accept func(byte) bool) (text string) {
	i := 0
	for i < len(l.rest) && accept(l.rest[i]) {
		i++
	}
	text, l.rest = l.rest[:i], l.rest[i:]
	return text
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isWordByte(c byte) bool {
	return isDigit(c) || c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

func (l *lexer) scan() (kind string, value Value) {
	if l.rest == "" {
		return endToken, nil
	}
	switch c := l.rest[0]; {
	case isDigit(c), c == '.' && len(l.rest) > 1 && isDigit(l.rest[1]):
		return numberToken, l.scanNumber()
	case isWordByte(c):
		switch word := l.take(isWordByte); word {
		case "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local", "nil", "not", "or",
			"repeat", "return", "then", "true", "until", "while":
			return word, nil
		}
		return nameToken, nil
	case c == '"', c == '\'':
		return stringToken, l.scanQuoted()
	case l.longBracket() > 0:
		return stringToken, l.scanLong("string")
	}
	kind = l.rest[:1]
	for _, symbol := range [...]string{"..", "...", "==", "~=", "<=", ">=", "::"} {
		if strings.HasPrefix(l.rest, symbol) {
			kind = symbol
		}
	}
	l.rest = l.rest[len(kind):]
	return kind, nil
}

func (l *lexer) scanNumber() float64 {
	start := l.rest
	l.take(func(c byte) bool { return isDigit(c) || c == '.' })
	if len(l.rest) > 1 && (l.rest[0] == 'e' || l.rest[0] == 'E') && (l.rest[1] == '+' || l.rest[1] == '-') {
		l.rest = l.rest[2:]
	}
	l.take(isWordByte)
	text := start[:len(start)-len(l.rest)]
	if n, ok := ToNumber(text); ok {
		return n
	}
	for _, keyword := range [...]string{"and", "do", "or", "then"} { // release 0.4.0 needs no space before them
		if digits, found := strings.CutSuffix(text, keyword); found {
			if n, ok := ToNumber(digits); ok {
				l.rest = start[len(digits):]
				return n
			}
		}
	}
	l.failNear(text, "malformed number")
	return 0
}

// longBracket returns the length of the opening long bracket that follows, such as [==[, or 0.
func (l *lexer) longBracket() int {
	if rest, found := strings.CutPrefix(l.rest, "["); found {
		if rest = strings.TrimLeft(rest, "="); strings.HasPrefix(rest, "[") {
			return len(l.rest) - len(rest) + 1
		}
	}
	return 0
}

func (l *lexer) scanLong(what string) string {
	size := l.longBracket()
	closing := strings.ReplaceAll(l.rest[:size], "[", "]")
	l.rest = l.rest[size:]
	l.skipLineBreak()
	var text []byte
	for !strings.HasPrefix(l.rest, closing) {
		switch {
		case l.rest == "":
			l.failNear(endToken, "unfinished long "+what)
			return ""
		case l.skipLineBreak():
			text = append(text, '\n')
		default:
			text, l.rest = append(text, l.rest[0]), l.rest[1:]
		}
	}
	l.rest = l.rest[size:]
	return string(text)
}

func (l *lexer) scanQuoted() string {
	quote := l.rest[0]
	text := []byte{quote} // errors show it
	for l.rest = l.rest[1:]; l.rest != ""; {
		c := l.rest[0]
		switch l.rest = l.rest[1:]; {
		case c == quote:
			return string(text[1:])
		case c == '\n', c == '\r':
			l.failNear(string(text), "unfinished string")
		case c == '\\' && l.rest != "":
			code := l.scanEscape()
			if code > 0xff {
				l.failNear(string(text), "escape sequence too large")
			}
			c = byte(code)
		}
		text = append(text, c)
	}
	l.failNear(endToken, "unfinished string")
	return ""
}

// scanEscape reads what follows a backslash. A character without a meaning stands for itself.
func (l *lexer) scanEscape() (code int) {
	c := l.rest[0]
	switch {
	case l.skipLineBreak():
		return '\n'
	case isDigit(c):
		for i := 0; i < 3 && l.rest != "" && isDigit(l.rest[0]); i++ {
			code, l.rest = code*10+int(l.rest[0]-'0'), l.rest[1:]
		}
		return code
	}
	l.rest = l.rest[1:]
	if i := strings.IndexByte("abfnrtv", c); i >= 0 {
		c = "\a\b\f\n\r\t\v"[i]
	}
	return int(c)
}

package lua

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	glua "github.com/yuin/gopher-lua"
)

const maxJSONDepth = 1000

// openJSON creates the table cjson, with the default settings of Redis.
func (s *state) openJSON() {
	null := s.root.NewUserData()
	s.library("cjson", functions{
		"encode": func(l *glua.LState) int {
			e := jsonEncoder{state: s, l: l, null: null}
			e.encode(l.CheckAny(1), 1)
			return push(l, glua.LString(e.out))
		},
		"decode": func(l *glua.LState) int {
			d := jsonDecoder{l: l, null: null, rest: checkString(l, 1)}
			// encoding/json only validates: its decoder would replace bytes that are not UTF-8.
			if text := []byte(d.rest); !json.Valid(text) {
				var syntax *json.SyntaxError
				if errors.As(json.Unmarshal(text, new(any)), &syntax) {
					return fail(l, "Expected value but found invalid token at character %d", syntax.Offset)
				}
			}
			return push(l, d.decode(1))
		},
	}).RawSetString("null", null)
}

type jsonEncoder struct {
	state *state
	l     *glua.LState
	null  glua.LValue
	out   []byte
}

func (e *jsonEncoder) encode(v glua.LValue, depth int) {
	e.state.reserve(e.l, float64(len(e.out)))
	switch v := v.(type) {
	case glua.LString:
		e.quote(string(v))
	case glua.LNumber:
		if math.IsInf(float64(v), 0) || math.IsNaN(float64(v)) {
			fail(e.l, "Cannot serialise number: must not be NaN or Inf")
		}
		e.out = append(e.out, describe(v)...)
	case glua.LBool:
		e.out = strconv.AppendBool(e.out, bool(v))
	case *glua.LTable:
		if depth > maxJSONDepth {
			fail(e.l, "Cannot serialise, excessive nesting (%d)", depth)
		}
		e.table(v, depth)
	default:
		if v != glua.LNil && v != e.null {
			fail(e.l, "Cannot serialise %s: type not supported", v.Type())
		}
		e.out = append(e.out, "null"...)
	}
}

// arrayLength returns the highest key of a table that has only positive integers as keys, and otherwise 0.
func (e *jsonEncoder) arrayLength(t *glua.LTable) int {
	highest, count := 0.0, 0.0
	for k, _ := t.Next(glua.LNil); k != glua.LNil; k, _ = t.Next(k) {
		n, _ := k.(glua.LNumber)
		if n < 1 || float64(n) != math.Floor(float64(n)) {
			return 0
		}
		highest, count = max(highest, float64(n)), count+1
	}
	if highest > 10 && highest > 2*count {
		fail(e.l, "Cannot serialise table: excessively sparse array")
	}
	return int(highest)
}

func (e *jsonEncoder) table(t *glua.LTable, depth int) {
	if length := e.arrayLength(t); length > 0 {
		for i, separator := 1, byte('['); i <= length; i, separator = i+1, ',' {
			e.out = append(e.out, separator)
			e.encode(t.RawGetInt(i), depth+1)
		}
		e.out = append(e.out, ']')
		return
	}
	e.out = append(e.out, '{')
	start := len(e.out)
	for k, v := t.Next(glua.LNil); k != glua.LNil; k, v = t.Next(k) {
		name, ok := toString(k)
		if !ok {
			fail(e.l, "Cannot serialise %s: table key must be a number or string", k.Type())
		}
		if len(e.out) > start {
			e.out = append(e.out, ',')
		}
		e.quote(name)
		e.out = append(e.out, ':')
		e.encode(v, depth+1)
	}
	e.out = append(e.out, '}')
}

// The characters with a short escape, and their letters.
const (
	escaped       = "\"\\/\b\f\n\r\t"
	escapeLetters = `"\/bfnrt`
)

func (e *jsonEncoder) quote(text string) {
	e.out = append(e.out, '"')
	for _, c := range []byte(text) {
		switch i := strings.IndexByte(escaped, c); {
		case i >= 0:
			e.out = append(e.out, '\\', escapeLetters[i])
		case c < ' ' || c == 0x7f:
			e.out = fmt.Appendf(e.out, `\u%04x`, c)
		default:
			e.out = append(e.out, c)
		}
	}
	e.out = append(e.out, '"')
}

// jsonDecoder reads valid JSON.
type jsonDecoder struct {
	l    *glua.LState
	null glua.LValue
	rest string
}

// peek skips spaces and separators, and returns the next byte.
func (d *jsonDecoder) peek() byte {
	d.rest = strings.TrimLeft(d.rest, " \t\r\n,:")
	return d.rest[0]
}

func (d *jsonDecoder) decode(depth int) glua.LValue {
	switch first := d.peek(); first {
	case '"':
		return d.text()
	case '[', '{':
		if depth > maxJSONDepth {
			fail(d.l, "Found too many nested data structures (%d)", depth)
		}
		var t *glua.LTable
		if first == '[' {
			t = d.l.CreateTable(1, 0)
		} else {
			t = d.l.CreateTable(0, 1)
		}
		for d.rest = d.rest[1:]; d.peek() != ']' && d.peek() != '}'; {
			if v := d.decode(depth + 1); first == '[' {
				t.Append(v)
			} else {
				t.RawSet(v, d.decode(depth+1))
			}
		}
		d.rest = d.rest[1:]
		return t
	}
	word := d.rest
	if end := strings.IndexAny(word, " \t\r\n,]}"); end >= 0 {
		word = word[:end]
	}
	switch d.rest = d.rest[len(word):]; word {
	case "null":
		return d.null
	case "true", "false":
		return glua.LBool(word == "true")
	}
	n, _ := strconv.ParseFloat(word, 64) // beyond the range it is infinite, as in C
	return glua.LNumber(n)
}

func (d *jsonDecoder) text() glua.LString {
	var out []byte
	for d.rest = d.rest[1:]; ; {
		end := strings.IndexAny(d.rest, `"\`)
		switch out, d.rest = append(out, d.rest[:end]...), d.rest[end:]; {
		case d.rest[0] == '"':
			d.rest = d.rest[1:]
			return glua.LString(out)
		case d.rest[1] == 'u':
			r := d.codeUnit()
			if utf16.IsSurrogate(r) {
				if r = utf16.DecodeRune(r, d.codeUnit()); r == utf8.RuneError {
					fail(d.l, "Expected value but found invalid unicode escape code")
				}
			}
			out = utf8.AppendRune(out, r)
		default:
			out, d.rest = append(out, escaped[strings.IndexByte(escapeLetters, d.rest[1])]), d.rest[2:]
		}
	}
}

// codeUnit reads an escape such as \u00e9. It returns 0 if none follows.
func (d *jsonDecoder) codeUnit() rune {
	if !strings.HasPrefix(d.rest, `\u`) {
		return 0
	}
	n, _ := strconv.ParseUint(d.rest[2:6], 16, 16) // the text is valid
	d.rest = d.rest[6:]
	return rune(n)
}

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

	"github.com/selvedge-db/selvedge/compute/lua/interp"
)

const maxJSONDepth = 1000

// openJSON creates the table cjson, with the default settings of Redis.
func (s *state) openJSON() {
	s.library("cjson", functions{
		"encode": func(l *interp.Machine) int {
			e := jsonEncoder{l: l}
			e.encode(l.CheckAny(1), 1)
			return l.Push(string(e.out))
		},
		"decode": func(l *interp.Machine) int {
			d := jsonDecoder{l: l, rest: l.CheckString(1)}
			// encoding/json only validates: its decoder would replace bytes that are not UTF-8.
			if text := []byte(d.rest); !json.Valid(text) {
				var syntax *json.SyntaxError
				if errors.As(json.Unmarshal(text, new(any)), &syntax) {
					return l.Fail("Expected value but found invalid token at character %d", syntax.Offset)
				}
			}
			return l.Push(d.decode(1))
		},
	}).Set("null", interp.Null{})
}

type jsonEncoder struct {
	l   *interp.Machine
	out []byte
}

func (e *jsonEncoder) encode(v interp.Value, depth int) {
	if !e.l.Step() || !e.l.Reserve(float64(len(e.out))) {
		return
	}
	switch v := v.(type) {
	case string:
		e.quote(v)
	case float64:
		if math.IsInf(v, 0) || math.IsNaN(v) {
			e.l.Fail("Cannot serialise number: must not be NaN or Inf")
		}
		e.out = append(e.out, describe(v)...)
	case bool:
		e.out = strconv.AppendBool(e.out, v)
	case *interp.Table:
		if depth > maxJSONDepth {
			e.l.Fail("Cannot serialise, excessive nesting (%d)", depth)
		}
		e.table(v, depth)
	default:
		if v != nil && v != (interp.Null{}) {
			e.l.Fail("Cannot serialise %s: type not supported", interp.TypeName(v))
		}
		e.out = append(e.out, "null"...)
	}
}

// arrayLength returns the highest key of a table that has only positive integers as keys, and otherwise 0.
func (e *jsonEncoder) arrayLength(t *interp.Table) int {
	highest, count := 0.0, 0.0
	for k := range t.All() {
		n, _ := k.(float64)
		if n < 1 || n != math.Floor(n) {
			return 0
		}
		highest, count = max(highest, n), count+1
	}
	if highest > 10 && highest > 2*count {
		e.l.Fail("Cannot serialise table: excessively sparse array")
		return 0
	}
	return int(highest)
}

func (e *jsonEncoder) table(t *interp.Table, depth int) {
	if length := e.arrayLength(t); length > 0 {
		for i, separator := 1, byte('['); i <= length && !e.l.Failed(); i, separator = i+1, ',' {
			e.out = append(e.out, separator)
			e.encode(t.GetInt(i), depth+1)
		}
		e.out = append(e.out, ']')
		return
	}
	e.out = append(e.out, '{')
	start := len(e.out)
	for k, v := range t.All() {
		name, ok := interp.ToString(k)
		if !ok {
			e.l.Fail("Cannot serialise %s: table key must be a number or string", interp.TypeName(k))
		}
		if e.l.Failed() {
			return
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
	l    *interp.Machine
	rest string
}

// peek skips spaces and separators, and returns the next byte.
func (d *jsonDecoder) peek() byte {
	d.rest = strings.TrimLeft(d.rest, " \t\r\n,:")
	return d.rest[0]
}

func (d *jsonDecoder) decode(depth int) interp.Value {
	switch first := d.peek(); first {
	case '"':
		return d.text()
	case '[', '{':
		if depth > maxJSONDepth {
			d.l.Fail("Found too many nested data structures (%d)", depth)
			return nil
		}
		t := &interp.Table{}
		d.rest = d.rest[1:]
		for i := 1; d.l.Step() && d.peek() != ']' && d.peek() != '}'; i++ {
			if v := d.decode(depth + 1); first == '[' {
				t.SetInt(i, v)
			} else {
				t.Set(v, d.decode(depth+1))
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
		return interp.Null{}
	case "true", "false":
		return word == "true"
	}
	n, _ := strconv.ParseFloat(word, 64) // beyond the range it is infinite, as in C
	return n
}

func (d *jsonDecoder) text() string {
	var out []byte
	for d.rest = d.rest[1:]; ; {
		end := strings.IndexAny(d.rest, `"\`)
		switch out, d.rest = append(out, d.rest[:end]...), d.rest[end:]; {
		case d.rest[0] == '"':
			d.rest = d.rest[1:]
			return string(out)
		case d.rest[1] == 'u':
			r := d.codeUnit()
			if utf16.IsSurrogate(r) {
				if r = utf16.DecodeRune(r, d.codeUnit()); r == utf8.RuneError {
					d.l.Fail("Expected value but found invalid unicode escape code")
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

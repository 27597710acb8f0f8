package rowfile

import (
	"bytes"
	"encoding/json"
	"iter"
)

// valueScanner finds the end of a JSON value that may come in parts. It follows brackets and strings and checks nothing else.
type valueScanner struct {
	depth             int
	inString, escaped bool
	maxDepth          int // if not 0, scan gives up on a value that is nested more deeply
}

// scan returns the remaining size of the value, or -1 if the value continues beyond the text.
func (s *valueScanner) scan(text []byte) int {
	for at, c := range text {
		switch {
		case s.escaped:
			s.escaped = false
		case s.inString:
			if s.escaped, s.inString = c == '\\', c != '"'; !s.inString && s.depth == 0 {
				return at + 1
			}
		case c == '"':
			s.inString = true
		case c == '{' || c == '[':
			if s.depth++; s.depth == s.maxDepth+1 && s.maxDepth > 0 {
				return -1
			}
		case s.depth == 0 && (c == ',' || c == '}' || c == ']' || c <= ' '):
			return at
		case c == '}' || c == ']':
			if s.depth--; s.depth == 0 {
				return at + 1
			}
		}
	}
	return -1
}

func valueSize(text []byte) int { return (&valueScanner{}).scan(text) }

// jsonMember is a member of an object as it is written.
type jsonMember struct {
	name       string // with its escapes
	value      []byte // the rest of the text if the value does not end within it
	start, end int    // offsets in the object, from the start of the name to the end of the value
}

// members yields the members of the object at the start of a text, until the text ends or becomes invalid.
func members(object []byte) iter.Seq[jsonMember] {
	return func(yield func(jsonMember) bool) {
		for rest := object; len(rest) > 0 && (rest[0] == '{' && len(rest) == len(object) || rest[0] == ','); {
			rest = skipSpace(rest[1:])
			size := valueSize(rest)
			if size < 2 || rest[0] != '"' {
				return
			}
			m := jsonMember{name: string(rest[1 : size-1]), start: len(object) - len(rest)}
			if rest = skipSpace(rest[size:]); len(rest) == 0 || rest[0] != ':' {
				return
			}
			rest = skipSpace(rest[1:])
			if size = valueSize(rest); size < 0 {
				size = len(rest)
			}
			m.value, m.end = rest[:size], len(object)-len(rest)+size
			if rest = skipSpace(rest[size:]); size == 0 || !yield(m) {
				return
			}
		}
	}
}

// memberOf returns a member of an object. Its value is nil if there is none.
func memberOf(object []byte, name string) jsonMember {
	for m := range members(object) {
		if m.name == name {
			return m
		}
	}
	return jsonMember{}
}

// stringOf returns the text of a JSON string, and false for other values.
func stringOf(value []byte) (text string, ok bool) {
	ok = bytes.HasPrefix(value, []byte{'"'}) && json.Unmarshal(value, &text) == nil
	return text, ok
}

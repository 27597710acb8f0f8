package fastjson

import (
	"encoding/binary"
	"encoding/json"
	"math/bits"
	"unicode/utf8"
)

const maxDepth = 200

// scanner reads JSON without white space. A method returns false for any other text, valid or not.
type scanner struct {
	text       []byte
	at         int
	depth      int
	escapeHTML bool       // escape HTML characters when decoding into a json.RawMessage, as json.Marshal does
	names      [16]string // the last name at each position of a map, because rows repeat their names
}

func (s *scanner) peek() byte {
	if s.at < len(s.text) {
		return s.text[s.at]
	}
	return 0
}

func (s *scanner) take(c byte) bool {
	if s.peek() != c {
		return false
	}
	s.at++
	return true
}

func (s *scanner) literal(word string) bool {
	end := s.at + len(word)
	if end > len(s.text) || string(s.text[s.at:end]) != word {
		return false
	}
	s.at = end
	return true
}

// plainEnd returns the position of the next quote, backslash, control character or byte beyond ASCII. It tests eight bytes at a time.
func plainEnd(text []byte, at int) int {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	for ; at+8 <= len(text); at += 8 {
		word := binary.LittleEndian.Uint64(text[at:])
		if found := (word | (word - ones*' ') | ((word ^ ones*'"') - ones) | ((word ^ ones*'\\') - ones)) & highBits; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}
	for at < len(text) && text[at] >= ' ' && text[at] < utf8.RuneSelf && text[at] != '"' && text[at] != '\\' {
		at++
	}
	return at
}

// quoted returns the content of a string, which may share the scanner's text.
func (s *scanner) quoted() ([]byte, bool) {
	token, verbatim := s.stringToken()
	if verbatim {
		return token[1 : len(token)-1], true
	}
	var text string
	err := json.Unmarshal(token, &text)
	return []byte(text), err == nil
}

// stringToken returns a string with its quotes, or nil. Unless it is verbatim, it has escapes or invalid UTF-8, and is not yet validated.
func (s *scanner) stringToken() (token []byte, verbatim bool) {
	start, ascii, escaped := s.at, true, false
	if !s.take('"') {
		return nil, false
	}
	for {
		s.at = plainEnd(s.text, s.at)
		switch c := s.peek(); {
		case c == '"':
			s.at++
			token = s.text[start:s.at]
			return token, !escaped && (ascii || utf8.Valid(token))
		case c == '\\':
			s.at, escaped = min(s.at+2, len(s.text)), true
		case c >= utf8.RuneSelf:
			for ascii = false; s.peek() >= utf8.RuneSelf; {
				s.at++
			}
		default:
			return nil, false
		}
	}
}

func (s *scanner) digits() bool {
	start := s.at
	for s.peek()-'0' <= 9 {
		s.at++
	}
	return s.at > start
}

// number returns the text of a number, or nil.
func (s *scanner) number() []byte {
	start := s.at
	if s.take('-'); !s.take('0') && !s.digits() || s.take('.') && !s.digits() {
		return nil
	}
	if s.take('e') || s.take('E') {
		if !s.take('+') {
			s.take('-')
		}
		if !s.digits() {
			return nil
		}
	}
	return s.text[start:s.at]
}

// list calls item for each element between two brackets.
func (s *scanner) list(opening, closing byte, item func() bool) bool {
	if s.depth++; s.depth > maxDepth || !s.take(opening) {
		return false
	}
	for more := s.peek() != closing; more; more = s.take(',') {
		if !item() {
			return false
		}
	}
	s.depth--
	return s.take(closing)
}

func (s *scanner) object(member func(name []byte) bool) bool {
	return s.list('{', '}', func() bool {
		name, ok := s.quoted()
		return ok && s.take(':') && member(name)
	})
}

// entries is like object, but passes the names as strings for use as map keys. It reuses the strings of earlier maps.
func (s *scanner) entries(entry func(key string) bool) bool {
	position := 0
	return s.object(func(name []byte) bool {
		key := &s.names[position%len(s.names)]
		if position++; *key != string(name) {
			*key = string(name)
		}
		return entry(*key)
	})
}

func (s *scanner) skip() bool {
	switch s.peek() {
	case '"':
		token, verbatim := s.stringToken()
		return verbatim || json.Valid(token)
	case '{':
		return s.list('{', '}', func() bool { return s.peek() == '"' && s.skip() && s.take(':') && s.skip() })
	case '[':
		return s.list('[', ']', s.skip)
	case 't', 'f', 'n':
		return s.literal("true") || s.literal("false") || s.literal("null")
	}
	return s.number() != nil
}

// raw returns the text of the next value.
func (s *scanner) raw() ([]byte, bool) {
	start := s.at
	ok := s.skip()
	return s.text[start:s.at:s.at], ok
}

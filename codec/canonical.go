package codec

import (
	"bytes"
	"encoding/binary"
	"unicode/utf8"
)

// The recogniser below accepts only JSON that value.Parse accepts and value.AppendJSON writes again unchanged, so that a caller may copy
// the text instead. It allocates nothing. It rejects what is rare, such as escapes and exponents, and the caller then parses the text.

const (
	maxCanonicalDepth  = 32
	maxCanonicalDigits = 64 // far fewer than would overflow a double
)

func isCanonicalObject(text []byte) bool {
	if len(text) == 0 || text[0] != '{' || needsEscapes(text) || !utf8.Valid(text) {
		return false
	}
	rest, ok := cutCanonical(text, 0)
	return ok && len(rest) == 0
}

// needsEscapes reports whether the text has a backslash or a control character.
func needsEscapes(text []byte) bool {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	rest := text
	for ; len(rest) >= 8; rest = rest[8:] {
		if word := binary.LittleEndian.Uint64(rest); (word-' '*ones)&^word&highBits != 0 {
			return true
		}
	}
	for _, c := range rest {
		if c < ' ' {
			return true
		}
	}
	return bytes.IndexByte(text, '\\') >= 0
}

// cutCanonical returns what follows the value at the start of text.
func cutCanonical(text []byte, depth int) (rest []byte, ok bool) {
	if len(text) == 0 || depth > maxCanonicalDepth {
		return nil, false
	}
	switch text[0] {
	case '"':
		_, rest, ok = cutString(text)
		return rest, ok
	case '{':
		return cutElements(text[1:], '}', depth+1)
	case '[':
		return cutElements(text[1:], ']', depth+1)
	case 't':
		return bytes.CutPrefix(text, []byte("true"))
	case 'f':
		return bytes.CutPrefix(text, []byte("false"))
	case 'n':
		return bytes.CutPrefix(text, []byte("null"))
	}
	return cutNumber(text)
}

// cutElements returns what follows an array or object. The text begins after its opening bracket.
func cutElements(text []byte, closing byte, depth int) (rest []byte, ok bool) {
	if len(text) > 0 && text[0] == closing {
		return text[1:], true
	}
	var name, previous []byte
	for first := true; ; first = false {
		if closing == '}' {
			name, text, ok = cutString(text)
			if !ok || len(text) == 0 || text[0] != ':' || !first && bytes.Compare(previous, name) >= 0 {
				return nil, false
			}
			previous, text = name, text[1:]
		}
		if text, ok = cutCanonical(text, depth); !ok || len(text) == 0 {
			return nil, false
		}
		if text[0] != ',' {
			return text[1:], text[0] == closing
		}
		text = text[1:]
	}
}

func cutString(text []byte) (content, rest []byte, ok bool) {
	if len(text) == 0 || text[0] != '"' {
		return nil, nil, false
	}
	end := 1 + bytes.IndexByte(text[1:], '"')
	if end == 0 {
		return nil, nil, false
	}
	return text[1:end], text[end+1:], true
}

func cutNumber(text []byte) (rest []byte, ok bool) {
	text, _ = bytes.CutPrefix(text, []byte("-"))
	n := countDigits(text)
	if n == 0 || n > maxCanonicalDigits || n > 1 && text[0] == '0' {
		return nil, false
	}
	if rest, ok = bytes.CutPrefix(text[n:], []byte(".")); !ok {
		return rest, true
	}
	n = countDigits(rest)
	return rest[n:], n > 0 && n <= maxCanonicalDigits
}

func countDigits(text []byte) (n int) {
	for n < len(text) && text[n]-'0' <= 9 {
		n++
	}
	return n
}

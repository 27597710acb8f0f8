package flow

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/value"
)

// Longer payloads and numbers, and objects with more members, are left to value.Parse, which has the limits for them.
const (
	maxFlatBytes   = 64 << 10
	maxFlatDigits  = 32
	maxFlatMembers = 24
)

// decodeFlat is the allocation-free fast path for filling a row. It handles a valid JSON object without nesting, escapes or
// exponents whose members have their declared types, and returns false for any other payload. The values alias the payload.
func decodeFlat(text []byte, fields []pipeline.Field, row []value.Value) bool {
	at := skipSpace(text, 0)
	if byteAt(text, at) != '{' || len(text) > maxFlatBytes || !utf8.Valid(text) {
		return false
	}
	clear(row[:len(fields)])
	var names [maxFlatMembers][]byte
	for n := range names {
		at = skipSpace(text, at+1)
		end := stringEnd(text, at)
		colon := skipSpace(text, end)
		if end == 0 || byteAt(text, colon) != ':' {
			return false
		}
		names[n] = text[at+1 : end-1]
		for _, earlier := range names[:n] {
			if bytes.Equal(earlier, names[n]) {
				return false
			}
		}
		at = skipSpace(text, colon+1)
		if end = scalarEnd(text, at); end == 0 {
			return false
		}
		for i := range fields {
			if fields[i].Name != string(names[n]) {
				continue
			}
			if row[i] = value.Lazy(text[at:end]); !hasType(row[i], fields[i].Type) {
				return false
			}
		}
		if at = skipSpace(text, end); byteAt(text, at) != ',' {
			return byteAt(text, at) == '}' && skipSpace(text, at+1) == len(text)
		}
	}
	return false
}

func byteAt(text []byte, at int) byte {
	if at < len(text) {
		return text[at]
	}
	return 0
}

func skipSpace(text []byte, at int) int {
	for at < len(text) && text[at] <= ' ' && (text[at] == ' ' || text[at] == '\n' || text[at] == '\t' || text[at] == '\r') {
		at++
	}
	return at
}

// stringEnd returns the offset after a string without escapes, or 0 if there is none.
func stringEnd(text []byte, at int) int {
	if byteAt(text, at) != '"' {
		return 0
	}
	for at++; at+8 <= len(text); at += 8 {
		if special := specialBytes(binary.LittleEndian.Uint64(text[at:])); special != 0 {
			at += bits.TrailingZeros64(special) / 8
			break
		}
	}
	for i, c := range text[at:] {
		if c == '"' {
			return at + i + 1
		}
		if c < ' ' || c == '\\' {
			break
		}
	}
	return 0
}

// specialBytes tests eight bytes at once. Its lowest set bit is in the first byte that is a quote, a backslash or a control character.
func specialBytes(word uint64) uint64 {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	return (((word ^ ones*'"') - ones) | ((word ^ ones*'\\') - ones) | (word - ones*' ')) &^ word & highBits
}

// scalarEnd is stringEnd for literals and numbers too.
func scalarEnd(text []byte, at int) int {
	switch byteAt(text, at) {
	case '"':
		return stringEnd(text, at)
	case 't', 'f', 'n':
		for _, literal := range [...]string{"true", "false", "null"} {
			if bytes.HasPrefix(text[at:], []byte(literal)) {
				return at + len(literal)
			}
		}
	case '-':
		at++
	}
	end := digitsEnd(text, at)
	switch {
	case end == 0 || text[at] == '0' && end > at+1:
		return 0
	case byteAt(text, end) == '.':
		return digitsEnd(text, end+1)
	}
	return end
}

func digitsEnd(text []byte, at int) int {
	end := at
	for byteAt(text, end)-'0' <= 9 {
		end++
	}
	if end == at || end-at > maxFlatDigits {
		return 0
	}
	return end
}

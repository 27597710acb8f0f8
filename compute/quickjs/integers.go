package quickjs

import (
	"bytes"
	"encoding/json"
	"slices"
	"strconv"
)

// maxSafeInteger is JavaScript's Number.MAX_SAFE_INTEGER. Larger integers lose precision there.
const maxSafeInteger = "9007199254740991"

// annotateLargeIntegers prepares JSON for prelude.js, which restores large integers when the function passes them on. A text without such
// integers stays as it is. Any other text becomes #[TEXT,DIGITS]. DIGITS has the shape of the value, but only the branches that lead to
// large integers, each as a string: for {"rows":[1,9007199254740993]} it is {"rows":{"1":"9007199254740993"}}.
func annotateLargeIntegers(text []byte) []byte {
	if !hasLongNumber(text) || !json.Valid(text) {
		return text
	}
	s := integerScanner{rest: text}
	if !s.value() {
		return text
	}
	return slices.Concat([]byte("#["), text, []byte(","), s.digits, []byte("]"))
}

func hasLongNumber(text []byte) bool {
	run := 0
	for _, c := range text {
		if run++; c < '0' || c > '9' {
			run = 0
		} else if run == len(maxSafeInteger) {
			return true
		}
	}
	return false
}

// integerScanner finds the large integers of valid JSON.
type integerScanner struct {
	rest   []byte
	digits []byte
}

// token consumes a string, a number, a literal or a bracket. It skips commas and colons.
func (s *integerScanner) token() []byte {
	const separators = ",: \t\r\n"
	text, end := bytes.TrimLeft(s.rest, separators), 1
	switch text[0] {
	case '{', '}', '[', ']':
	case '"':
		for ; text[end] != '"'; end++ {
			if text[end] == '\\' {
				end++
			}
		}
		end++
	default:
		if end = bytes.IndexAny(text, separators+"}]"); end < 0 {
			end = len(text)
		}
	}
	s.rest = text[end:]
	return text[:end]
}

// value consumes a value, and reports whether it has large integers. If it has none, the caller discards what value appended to digits.
func (s *integerScanner) value() bool { return s.valueFrom(s.token()) }

func (s *integerScanner) valueFrom(first []byte) (found bool) {
	if first[0] != '{' && first[0] != '[' {
		if found = isLargeInteger(first); found {
			s.digits = append(append(append(s.digits, '"'), first...), '"')
		}
		return found
	}
	s.digits = append(s.digits, '{')
	for i, next := 0, s.token(); next[0] != '}' && next[0] != ']'; i, next = i+1, s.token() {
		start := len(s.digits)
		if first[0] == '{' {
			s.digits, next = append(s.digits, next...), s.token()
		} else {
			s.digits = append(strconv.AppendInt(append(s.digits, '"'), int64(i), 10), '"')
		}
		if s.digits = append(s.digits, ':'); s.valueFrom(next) {
			s.digits, found = append(s.digits, ','), true
		} else {
			s.digits = s.digits[:start]
		}
	}
	s.digits[len(s.digits)-1] = '}'
	return found
}

func isLargeInteger(token []byte) bool {
	digits := bytes.TrimPrefix(token, []byte("-"))
	if len(digits) < len(maxSafeInteger) || slices.ContainsFunc(digits, func(c byte) bool { return c < '0' || c > '9' }) {
		return false
	}
	return len(digits) > len(maxSafeInteger) || string(digits) > maxSafeInteger
}

// Package jsonbody parses request bodies that hold documents. A parsed value takes many times the memory of its text while it is
// built, so the package measures a long document first, and parses a long array one element at a time.
//
// Errors: *value.ParseError, and DocumentTooLarge.
package jsonbody

import (
	"bytes"
	"errors"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/value"
)

// LongBytes is the length from which a text needs this package.
const LongBytes = 1 << 20

const (
	maxTreeBytes = 64 << 20 // of the parsed elements of an array; later ones are kept as canonical text
	systemBytes  = 1 << 10  // covers _id, _key and _rev, which the limit of a document leaves out
	spaces       = " \t\r\n"
)

// CheckSize refuses an object that is certain to exceed limit when it is stored. A limit of 0 refuses nothing.
func CheckSize(text []byte, limit int) error {
	if limit == 0 || len(text) <= limit+systemBytes || !bytes.HasPrefix(bytes.TrimLeft(text, spaces), []byte("{")) {
		return nil
	}
	if _, size := measure(text); size-systemBytes > limit {
		return errcode.Fail(errcode.DocumentTooLarge, "the document has at least %d bytes, at most %d are allowed", size-systemBytes, limit)
	}
	return nil
}

// measure finds the comma or bracket that follows the first value of a text, and a lower bound of that value's stored size. An escape
// and a number count as one byte, and a member that is null as none, because in a patch it can stand for a removal.
func measure(text []byte) (end, size int) {
	depth, beforeString, previous := 0, 0, byte(0)
	for at := 0; at < len(text); at++ {
		c := text[at]
		switch {
		case c <= ' ':
			continue
		case c == '"':
			beforeString, size = size, size+len(`""`)
			for at++; at < len(text) && text[at] != '"'; at, size = at+1, size+1 {
				if text[at] == '\\' {
					if at++; at < len(text) && text[at] == 'u' {
						size -= len("0000")
					}
				}
			}
		case c == '{' || c == '[':
			depth, size = depth+1, size+len("{}")
		case depth == 0 && (c == ',' || c == '}' || c == ']'):
			return at, size
		case c == '}' || c == ']':
			depth--
		case c == 'n' && previous == ':':
			size = beforeString - len(",")
		case c == ',' || c == ':' || previous == ',' || previous == ':' || previous == '[':
			size++
		}
		previous = c
	}
	return len(text), size
}

// Refusal is an element of an array that CheckSize has refused. The array has null in its place.
type Refusal struct {
	Index int
	Err   error
}

// Parse is value.Parse with CheckSize for the value or, if that is an array, for each element. The limit on members then applies
// to each element too.
func Parse(text []byte, documentLimit int) (value.Value, []Refusal, error) {
	return parse(text, documentLimit, value.DefaultLimits.Members, maxTreeBytes)
}

func parse(text []byte, documentLimit, maxMembers, treeBytes int) (_ value.Value, refused []Refusal, err error) {
	limits := value.Limits{Bytes: len(text), Members: maxMembers}
	rest, isArray := bytes.CutPrefix(bytes.TrimLeft(text, spaces), []byte("["))
	if !isArray || bytes.HasPrefix(bytes.TrimLeft(rest, spaces), []byte("]")) {
		if err := CheckSize(text, documentLimit); err != nil {
			return value.Null(), nil, err
		}
		v, err := value.Parse(text, limits)
		return v, nil, err
	}
	limits.Depth = value.DefaultLimits.Depth - 1
	var items []value.Value
	for more := true; more; {
		end, _ := measure(rest)
		var item value.Value
		if len(items) == maxMembers {
			return item, nil, errorAt(text, rest, "the array has too many elements: send it in parts")
		}
		if err := CheckSize(rest[:end], documentLimit); err != nil {
			refused = append(refused, Refusal{len(items), err})
		} else if item, err = value.Parse(rest[:end], limits); err != nil {
			if e, ok := errors.AsType[*value.ParseError](err); ok {
				err = errorAt(text, rest[min(e.Offset, end):], e.Reason)
			}
			return item, nil, err
		}
		if treeBytes -= item.Memory(); treeBytes < 0 {
			item = value.Lazy(value.AppendJSON(make([]byte, 0, end), item))
		}
		if end == len(rest) || rest[end] == '}' {
			return value.Null(), nil, errorAt(text, rest[end:], "a comma or the end of the array is missing here")
		}
		items, more, rest = append(items, item), rest[end] == ',', rest[end+1:]
	}
	if rest = bytes.TrimLeft(rest, spaces); len(rest) > 0 {
		return value.Null(), nil, errorAt(text, rest, "there is more text behind the value")
	}
	return value.OwnItems(items), refused, nil
}

// errorAt returns the error for the beginning of rest, a suffix of text.
func errorAt(text, rest []byte, reason string) error {
	before := text[:len(text)-len(rest)]
	return &value.ParseError{Offset: len(before), Line: bytes.Count(before, []byte("\n")) + 1,
		Column: utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:]) + 1, Reason: reason}
}

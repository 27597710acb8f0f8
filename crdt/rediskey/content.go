package rediskey

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/value"
)

// Content is what a document shows to commands. Its text is what queries and feeds see:
//
//	{"expiresMs":1767225600000,"key":"session","type":"string","value":"abc"}
//	{"expiresMs":1767225600000,"key":"cart"}
//	{"key":"persisted"}
//	{"key":"cart","member":"apples","type":"hash","value":"3"}
//	{"key":"tags","member":"new","type":"set"}
//	{"key":"board","member":"p1","score":12.5,"type":"zset"}
//	{"key":"jobs","position":"80000000…","type":"list","value":"resize"}
//	{"key":"log","member":"entry/…","type":"stream","value":"5:event4:done"}
//
// Bytes that are no UTF-8 stand in keyBase64, memberBase64 or valueBase64.
type Content struct {
	Names
	HasValue  bool // a set's member has the empty value
	Value     string
	ExpiresMs int64 // 0 for none
}

// Exists reports whether commands see anything in the document.
func (c *Content) Exists() bool { return c.HasValue || c.ExpiresMs != 0 }

// AppendJSON appends the canonical text.
func (c *Content) AppendJSON(dst []byte) []byte {
	dst = append(dst, '{')
	if c.ExpiresMs != 0 {
		dst = append(strconv.AppendInt(append(dst, `"expiresMs":`...), c.ExpiresMs, 10), ',')
	}
	dst = appendBytes(dst, `"key`, c.Key)
	switch c.Type {
	case Hash, Set, SortedSet, Stream:
		dst = appendBytes(dst, `,"member`, c.Member)
	case List:
		dst = append(hex.AppendEncode(append(dst, `,"position":"`...), []byte(c.Member)), '"')
	}
	if !c.HasValue {
		return append(dst, '}')
	}
	if c.Type == SortedSet {
		if _, err := value.Number(c.Value); err == nil {
			dst = append(append(dst, `,"score":`...), c.Value...)
		} else { // JSON has no infinity
			dst = appendBytes(dst, `,"score`, c.Value)
		}
	}
	dst = append(append(append(dst, `,"type":"`...), c.Type.String()...), '"')
	if c.Type != Set && c.Type != SortedSet {
		dst = appendBytes(dst, `,"value`, c.Value)
	}
	return append(dst, '}')
}

// appendBytes ends the name of a field, and appends its value.
func appendBytes(dst []byte, name, text string) []byte {
	dst = append(dst, name...)
	if utf8.ValidString(text) {
		return value.AppendQuoted(append(dst, `":`...), text)
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, `Base64":"`...), []byte(text)), '"')
}

// Document returns the content as a JSON value.
func (c *Content) Document() value.Value { return value.Lazy(c.AppendJSON(nil)) }

var errNotFlat = errors.New("it is no flat object in canonical form")

// ParseContent reads a text of AppendJSON. Every command does that, so it builds no value.Value.
func ParseContent(text []byte) (Content, error) {
	c := Content{Names: Names{Type: String}}
	rest, ok := bytes.CutPrefix(text, []byte("{"))
	for ok && len(rest) > 1 {
		end := bytes.Index(rest, []byte(`":`))
		if end < 1 {
			return c, errNotFlat
		}
		name := rest[1:end]
		field, after, err := cutScalar(rest[end+2:])
		if err == nil {
			err = c.setField(name, field)
		}
		if err != nil {
			return c, fmt.Errorf("the field %.40s: %w", name, err)
		}
		rest = after
	}
	if !ok {
		return c, errNotFlat
	}
	return c, nil
}

// ParseExpiry returns the expiry in a text of AppendJSON, or 0. It does not read the value, which may be large.
func ParseExpiry(text []byte) int64 {
	rest, found := bytes.CutPrefix(text, []byte(`{"expiresMs":`))
	if !found {
		return 0
	}
	digits, _, _ := bytes.Cut(rest, []byte(","))
	atMs, _ := strconv.ParseInt(string(digits), 10, 64)
	return atMs
}

// cutScalar reads a string or a number, and the separator behind it.
func cutScalar(text []byte) (scalar string, rest []byte, err error) {
	if len(text) == 0 || text[0] != '"' {
		end := bytes.IndexAny(text, ",}")
		if end < 0 {
			return "", nil, errNotFlat
		}
		return string(text[:end]), text[end+1:], nil
	}
	end := 1 + bytes.IndexByte(text[1:], '"')
	if end > 0 && end+1 < len(text) && bytes.IndexByte(text[:end], '\\') < 0 {
		return string(text[1:end]), text[end+2:], nil
	}
	for end = 1; end < len(text) && text[end] != '"'; end++ {
		if text[end] == '\\' {
			end++
		}
	}
	if end+1 >= len(text) {
		return "", nil, errNotFlat
	}
	v, err := value.Parse(text[:end+1], value.Limits{Depth: 1, Bytes: len(text)})
	return v.Str(), text[end+2:], err
}

func (c *Content) setField(name []byte, text string) (err error) {
	name, encoded := bytes.CutSuffix(name, []byte("Base64"))
	if encoded {
		decoded, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			return err
		}
		text = string(decoded)
	}
	switch string(name) {
	case "expiresMs":
		c.ExpiresMs, err = strconv.ParseInt(text, 10, 64)
	case "key":
		c.Key = text
	case "member":
		c.Member = text
	case "position":
		var position []byte
		position, err = hex.DecodeString(text)
		c.Member = string(position)
	case "type":
		i := slices.Index(typeNames[:], text)
		if i <= int(None) {
			return fmt.Errorf("%.40q is no type", text)
		}
		c.Type, c.HasValue = Type(i), true
	case "value", "score":
		c.Value = text
	default:
		return errors.New("a Redis key has no such field")
	}
	return err
}

// FromDocument checks a document from outside, as in an import, and returns its content.
func FromDocument(key string, document value.Value) (Content, error) {
	c, err := ParseContent(value.AppendJSON(nil, document))
	switch {
	case err != nil:
		return c, err
	case !value.Equal(c.Document(), document):
		return c, errors.New("it lacks a field, or has one of another type")
	case string(c.ID().AppendKey(nil)) != key:
		return c, errors.New("its _key is that of other names")
	case c.ExpiresMs < 0 || c.ExpiresMs == Never || c.ExpiresMs != 0 && c.Type != String:
		return c, errors.New("its expiry is not possible")
	case c.Type == List && !IsPosition(c.Member):
		return c, errors.New("its position is not possible")
	case c.Type == Stream && c.Member == "":
		return c, errors.New("its member has no name")
	case c.Type == SortedSet && !isScore(c.Value):
		return c, errors.New("its score is no number")
	}
	return c, nil
}

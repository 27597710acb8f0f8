package fastjson

import (
	"encoding/json"
	"slices"
	"strconv"
	"unicode/utf8"
)

// Append appends the text that json.Marshal gives.
func Append(dst []byte, v any) ([]byte, error) {
	members, _ := v.(map[string]any)
	if len(members) == 0 {
		return appendMember(dst, v)
	}
	names := make([]string, 0, 8)
	for name := range members {
		names = append(names, name)
	}
	slices.Sort(names)
	separator := byte('{')
	for _, name := range names {
		var err error
		dst = append(AppendString(append(dst, separator), name), ':')
		if dst, err = appendMember(dst, members[name]); err != nil {
			return nil, err
		}
		separator = ','
	}
	return append(dst, '}'), nil
}

// appendMember leaves nested values to encoding/json, which detects cycles.
func appendMember(dst []byte, v any) ([]byte, error) {
	switch v := v.(type) {
	case string:
		return AppendString(dst, v), nil
	case int:
		return strconv.AppendInt(dst, int64(v), 10), nil
	case []float32:
		if len(v) > 0 {
			return appendFloats(dst, v)
		}
	}
	text, err := json.Marshal(v)
	if dst == nil {
		return text, err
	}
	return append(dst, text...), err
}

// AppendString is Append for a string.
func AppendString(dst []byte, text string) []byte {
	for i := range len(text) {
		if c := text[i]; c < ' ' || c >= utf8.RuneSelf || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			escaped, _ := json.Marshal(text) // a string cannot fail
			return append(dst, escaped...)
		}
	}
	return append(append(append(dst, '"'), text...), '"')
}

package materialized

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// The maximum length of a document key, and the bytes that it may have.
const (
	maxKeyBytes = 254
	keyAlphabet = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-:.@()+,=;$!*'%"
)

// ValueField is the name of the field that holds the value of a row that is not an object.
const ValueField = "value"

// Row returns a result row as a document. It removes the system fields, and wraps a value that is not an object.
func Row(v value.Value) value.Value {
	if v.Kind() != value.KindObject {
		return value.Object(value.Member{Name: ValueField, Value: v})
	}
	for _, name := range []string{"_id", "_key", "_rev"} {
		if _, exists := v.Get(name); exists {
			v = v.Without(name)
		}
	}
	return v
}

// NumberedKey returns the key of one row of a document that produces several rows.
func NumberedKey(document string, number int) string {
	suffix := ":" + strconv.Itoa(number)
	if len(document)+len(suffix) > maxKeyBytes {
		return hashKey(document) + suffix
	}
	return document + suffix
}

// hashKey replaces a text that is too long for a key. The result cannot collide with an escaped text, because escape encodes the
// dollar sign.
func hashKey(text string) string {
	sum := sha256.Sum256([]byte(text))
	return "$" + hex.EncodeToString(sum[:16])
}

// GroupKey is the key of the row of a group. Groups of different values have different keys.
func GroupKey(values []value.Value) string {
	if len(values) == 0 {
		return "all"
	}
	parts := make([]string, len(values))
	for i, v := range values {
		parts[i] = groupPart(v, len(values) > 1)
	}
	key := strings.Join(parts, ":")
	if len(key) > maxKeyBytes {
		return hashKey(key)
	}
	return key
}

// groupPart formats a value readably: Berlin, New%20York, 2024, true. It quotes a string that could be taken for another value.
func groupPart(v value.Value, multiPart bool) string {
	if v.Kind() != value.KindString {
		return escape(string(value.AppendJSON(nil, v)), multiPart)
	}
	s := v.Str()
	if _, err := value.Parse([]byte(s), value.DefaultLimits); err == nil || s == "" || s[0] == '\'' {
		return "'" + escape(s, multiPart) + "'"
	}
	return escape(s, multiPart)
}

// escape writes bytes that keys cannot have, or that have a meaning in them, as %XX.
func escape(s string, multiPart bool) string {
	const unescaped = "_-.@()+,=;!*'"
	var out strings.Builder
	for i := range len(s) {
		c := s[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', strings.IndexByte(unescaped, c) >= 0, c == ':' && !multiPart:
			out.WriteByte(c)
		default:
			out.WriteString("%" + strings.ToUpper(hex.EncodeToString([]byte{c})))
		}
	}
	return out.String()
}

// ResultKeys assigns keys to the rows of a full refresh. A row keeps its _key, or gets a hash of its content, so that equal
// results have equal keys. Duplicates are numbered.
type ResultKeys struct{ taken map[string]bool }

// Next is the key of the next row.
func (k *ResultKeys) Next(row value.Value) string {
	if k.taken == nil {
		k.taken = map[string]bool{}
	}
	key, _ := resultKey(row)
	unique := key
	for n := 2; k.taken[unique]; n++ {
		unique = NumberedKey(key, n)
	}
	k.taken[unique] = true
	return unique
}

// resultKey returns the key of a row before duplicates are numbered, and whether it comes from the row's _key.
func resultKey(row value.Value) (key string, explicit bool) {
	keyField, _ := row.Get("_key")
	switch key = keyField.Str(); {
	case key == "":
		return hashKey(string(value.AppendJSON(nil, row)))[1:], false
	case strings.Trim(key, keyAlphabet) != "":
		key = escape(key, false)
	}
	if len(key) > maxKeyBytes {
		key = hashKey(key)
	}
	return strings.Clone(key), true
}

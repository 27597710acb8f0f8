package rowfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// checkDocument validates an imported row as a JSON object. If keyField is not empty, that field supplies _key, the primary key.
func checkDocument(text []byte, keyField string) ([]byte, error) {
	switch {
	case !utf8.Valid(text):
		return nil, errors.New("the row is not valid UTF-8")
	case !json.Valid(text):
		return nil, Problem(text)
	case text[0] != '{':
		return nil, errNoObject
	}
	return withKeyFrom(text, keyField)
}

var errNoObject = errors.New("the row is not a JSON object")

// withKeyFrom sets the _key of an object to the value of one of its members.
func withKeyFrom(text []byte, keyField string) ([]byte, error) {
	if keyField == "" || keyField == "_key" {
		return text, nil
	}
	var members map[string]json.RawMessage
	if err := json.Unmarshal(text, &members); err != nil {
		return nil, err
	}
	value, found := members[keyField]
	if !found {
		return nil, fmt.Errorf("the row has no field %q for the key", keyField)
	}
	if _, taken := members["_key"]; taken {
		return nil, fmt.Errorf("the row has a _key already, so field %q can't be it", keyField)
	}
	keyText, err := keyOf(value)
	if err != nil {
		return nil, fmt.Errorf("field %q: %w", keyField, err)
	}
	return withKey(keyText, text), nil
}

// WithKey adds a _key to a document that has none.
func WithKey(document []byte, key string) (out []byte, added bool) {
	if bytes.Contains(document, []byte(`"_key"`)) {
		var members map[string]json.RawMessage
		if err := json.Unmarshal(document, &members); err != nil {
			return document, false
		}
		if _, has := members["_key"]; has {
			return document, false
		}
	}
	return withKey(key, document), true
}

// keyOf turns a string or a number into the text of a key.
func keyOf(value json.RawMessage) (string, error) {
	text := string(bytes.TrimSpace(value))
	if strings.HasPrefix(text, `"`) {
		var s string
		if err := json.Unmarshal(value, &s); err != nil {
			return "", err
		}
		text = s
	} else if !IsNumber(text) {
		return "", fmt.Errorf("%s can't be a key: want a string or a number", text)
	}
	if text == "" {
		return "", errors.New("an empty text can't be a key")
	}
	return text, nil
}

// withKey puts the _key in front of the members of an object.
func withKey(key string, object []byte) []byte {
	out := append(make([]byte, 0, len(object)+len(key)+12), `{"_key":`...)
	out = AppendString(out, key)
	rest := bytes.TrimSpace(object[1:])
	if rest[0] != '}' {
		out = append(out, ',')
	}
	return append(out, rest...)
}

package call

import (
	"bytes"
	"encoding/gob"
	"encoding/json"

	"github.com/selvedge-db/selvedge/internal/rpc"
)

// Codec is the wire form of a request or a reply. A nil function uses encoding/json.
type Codec[V any] = rpc.Codec[V]

// VerbatimJSON is JSON without the escapes for HTML, so that embedded documents keep their bytes and their size.
func VerbatimJSON[V any]() Codec[V] {
	return Codec[V]{Encode: func(v V) ([]byte, error) {
		var b bytes.Buffer
		encoder := json.NewEncoder(&b)
		encoder.SetEscapeHTML(false)
		err := encoder.Encode(&v)
		return b.Bytes(), err
	}}
}

// Gob is encoding/gob, which keeps strings that are not UTF-8.
func Gob[V any]() Codec[V] {
	return Codec[V]{
		Encode: func(v V) ([]byte, error) {
			var b bytes.Buffer
			err := gob.NewEncoder(&b).Encode(&v)
			return b.Bytes(), err
		},
		Decode: func(body []byte) (v V, err error) {
			err = gob.NewDecoder(bytes.NewReader(body)).Decode(&v)
			return v, err
		},
	}
}

// Text is a string as it is.
func Text() Codec[string] {
	return Codec[string]{
		Encode: func(s string) ([]byte, error) { return []byte(s), nil },
		Decode: func(body []byte) (string, error) { return string(body), nil },
	}
}

// Wrapped is the message inside a Tunnel, as it is.
func Wrapped() Codec[[]byte] { return rpc.Opaque() }

// None is a request or a reply without content.
type None struct{}

// Empty sends None as no bytes, and ignores what arrives.
func Empty() Codec[None] {
	return Codec[None]{
		Encode: func(None) ([]byte, error) { return nil, nil },
		Decode: func([]byte) (None, error) { return None{}, nil },
	}
}

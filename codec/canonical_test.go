package codec

import (
	"reflect"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

var canonicalSamples = map[string]bool{
	`{}`: true, `{"":0,"a":[[],{},true,false,null],"b":{"c":-0.50,"d":"é €"},"é":12345678901234567890123}`: true,
	"{\"a\":\"\x7f\u2028<&>\"}": true,

	``: false, `[]`: false, `{`: false, `{}{}`: false, `{"a":1,}`: false, `{"a":[1,]}`: false, `{"a":[1}}`: false, `{"a"}`: false, `{"a":}`: false,
	`{"b":1,"a":2}`: false, `{"a":1,"a":2}`: false, `{"":1,"":2}`: false, `{"a": 1}`: false, `{"a":"b}`: false, `{a:1}`: false, `{"a":tru}`: false,
	`{"a":01}`: false, `{"a":1.}`: false, `{"a":-}`: false, `{"a":1e999}`: false, `{"a":"\u0041"}`: false,
	"{\"a\":\"\n\"}": false, "{\"a\":\"long enough\x1f for a word\"}": false, "{\"a\":\"\xff\"}": false,
	`{"a":` + strings.Repeat("9", 400) + `}`:                          false,
	`{"a":` + strings.Repeat("[", 40) + strings.Repeat("]", 40) + `}`: false,
}

func TestCanonicalObjects(t *testing.T) {
	t.Parallel()
	for text, want := range canonicalSamples {
		if isCanonicalObject([]byte(text)) != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}

func FuzzCanonicalObjectIsWrittenUnchanged(f *testing.F) {
	for text := range canonicalSamples {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		if !isCanonicalObject(text) {
			return
		}
		parsed, err := value.Parse(text, bodyLimits())
		if err != nil || string(value.AppendJSON(nil, parsed)) != string(text) || !value.Identical(parsed, value.Lazy(text)) {
			t.Fatalf("%q is parsed as %s: %v", text, parsed, err)
		}
	})
}

func TestLazyInsertParsesToTheSameChange(t *testing.T) {
	t.Parallel()
	var decoder LazyDecoder
	for text, isLazy := range map[string]bool{`{"a":[1,{"b":null}],"c":"d"}`: true, `{"a":"line\n"}`: false} {
		body := AppendChange(nil, Change{Kind: Document, Collection: "c", Key: "k", Ops: []crdt.Op{{Kind: crdt.OpInsert, Value: value.Lazy(text)}}})
		body = AppendChange(body, Change{Kind: Document, Collection: "d", Key: "l", Ops: []crdt.Op{{Kind: crdt.OpInsert, Value: value.Lazy(text)}}})
		want, err := DecodeChanges(body)
		decoder.Reset()
		got, lazyErr := decoder.Decode(body)
		if err != nil || lazyErr != nil || len(got) != 2 {
			t.Fatal(got, err, lazyErr)
		}
		for i := range got {
			if (string(got[i].Data) == text) != isLazy || !value.Identical(got[i].Ops[0].Value, want[i].Ops[0].Value) {
				t.Errorf("%s is decoded as %+v", text, got[i])
			}
			if err := got[i].Parse(); err != nil || !reflect.DeepEqual(got[i], want[i]) {
				t.Errorf("%s is parsed as %+v, want %+v: %v", text, got[i], want[i], err)
			}
		}
	}
}

package fastjson

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

type row struct {
	Key     string `json:"_key"`
	A       int8   `json:"a,omitempty"`
	B       *bool
	F       float32
	U       uint16
	K       []struct{ A, B int }
	M       map[string][]string
	R       json.RawMessage
	P       *json.RawMessage
	T       time.Time
	X       any
	Skipped int `json:"-"`
}

type tree struct{ K []tree }

const usualRow = `{"_key":"größer \"als\" <x>","a":-7,"b":true,"f":1.5e3,"u":9,"k":[{"a":1},{"b":2}],"m":{"x":["y"],"z":[],"n":null},` +
	`"r":{"<":[1,null]},"p":null,"t":"2026-01-02T03:04:05Z","x":{"a":[true,false,null,-0.5,"",{}]},"skipped":1,"other":[{"\n":0}]}`

// targets returns decoding targets: the supported types, and one for each reason to fall back to encoding/json.
func targets() []any {
	return []any{new(row), new(*row), new([]row), new(any), new([]any), new(map[string]any), new([]map[string]string), new(json.RawMessage),
		new([]json.RawMessage), new(string), new(uint64), new(float64), new([]byte), new(json.Number), new(netip.Addr), new(tree), new(map[int]int),
		new(struct{ row }), new(struct{ Ab, AB int }), new(struct {
			A int `json:",string"`
		}), &row{Key: "kept", K: []struct{ A, B int }{{3, 4}}}, nil, row{}, (*row)(nil)}
}

func FuzzSameAsEncodingJSON(f *testing.F) {
	for _, seed := range []string{usualRow, "[" + usualRow + "]", usualRow[:40], usualRow + "x", `null`, ``, ` 1`, `01`, `-`, `1.`, `1e999`, `-1`, `[1,]`, `[]`, `{"a":1,}`,
		`{"a":128}`, `{"a":"1"}`, `{"a":1.0}`, `{"a":1,"a":0}`, `{"k":[{"a":1}],"k":[{"b":2}]}`, `{"AB":1}`, "{\"\u212a\":[]}", `{"\u0061":1}`, `{"1":2}`, `{1:2}`,
		`{"r":null,"t":null}`, `"YQ=="`, `"::1"`, `"\ud800"`, `{"z":"\x"}`, `"\`, "\"12345678\xff12345678\"", "\"1234\n12345678\"", `truefalse`,
		strings.Repeat("[", 300) + strings.Repeat("]", 300)} {
		f.Add([]byte(seed))
	}
	var d Decoder
	f.Fuzz(func(t *testing.T, text []byte) {
		compare := func(ours func(any) error, whole []byte) {
			got := targets()
			for i, want := range targets() {
				if err, wantErr := ours(got[i]), json.Unmarshal(whole, want); fmt.Sprint(err) != fmt.Sprint(wantErr) || !reflect.DeepEqual(got[i], want) {
					t.Errorf("%q into %T: %+v, %v; want %+v, %v", whole, want, got[i], err, want, wantErr)
				}
			}
		}
		compare(func(out any) error { return d.Unmarshal(text, out) }, text)
		var parsed any
		if json.Unmarshal(text, &parsed) == nil {
			array, _ := json.Marshal([]json.RawMessage{text, text})
			compare(func(out any) error { return d.UnmarshalItems([]View{text, text}, out) }, array)
		}
		for _, v := range []any{parsed, map[string]any{string(text): string(text), "n": len(text)}} {
			want, _ := json.Marshal(v)
			if got, err := Append(nil, v); err != nil || string(got) != string(want) {
				t.Errorf("encoded %s, %v; want %s", got, err, want)
			}
		}
	})
}

func TestUsualRowNeedsNoFallback(t *testing.T) {
	t.Parallel()
	var got row
	s := scanner{text: []byte(usualRow)}
	if v, p := new(Decoder).target(&got); p == nil || !s.decode(v, p) {
		t.Fatalf("gave up at byte %d", s.at)
	}
	if clear(s.text); string(got.R) != `{"<":[1,null]}` {
		t.Errorf("the result shares the text: %q", got.R)
	}
}

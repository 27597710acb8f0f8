package yamltext

import (
	"encoding/json"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

func TestValues(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"k: [user:, order :]":                   `["user:","order :"]`,
		"k: {prefix: user:}":                    `{"prefix":"user:"}`,
		"k: {separator: -}":                     `{"separator":"-"}`,
		"k: [-,-,-]":                            `["-","-","-"]`,
		`k: {"a":[1],"b":}`:                     `{"a":[1],"b":null}`,
		"k: a[1:] [-]":                          `"a[1:] [-]"`,
		"k: |\n  a[1:] '-'#b\n":                 `"a[1:] '-'#b\n"`,
		"\ufeffé: 'ü'#one\r\nk: [a:]#two\r\n":   `["a:"]`,
		"k: |#comment\n  a\n":                   `"a\n"`,
		"k: [off, no, true, 010, 0o10, <<]":     `["off","no",true,8,8,"\u003c\u003c"]`,
		"a: &a {x: 1, z: 2}\nk: {z: 3, <<: *a}": `{"x":1,"z":3}`,
	} {
		documents, err := Parse([]byte(text))
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		var values map[string]any
		err = documents[0].Load(&values, yaml.WithV3Defaults())
		if got, _ := json.Marshal(values["k"]); err != nil || string(got) != want {
			t.Errorf("%q: got %s, %v, want %s", text, got, err, want)
		}
	}
}

func TestLinesOfMistakes(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"a: 1\nb: \"open\nc: 2\nd: 3\n": "yaml: line 2: found unexpected end of stream",
		"a: 1\nb: &pass!word 2\n":       "yaml: line 2: YAML reads a value that begins with & as an anchor",
		"a: 1\nb\nc: 2\n":               "yaml: line 2: could not find expected ':'",
		"a: 1\nb:\n  - c\n  d: 2\n":     "yaml: line 2: did not find expected '-'",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s", text, err, want)
		}
	}
}

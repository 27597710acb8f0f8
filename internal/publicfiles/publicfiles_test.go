package publicfiles

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

func TestParseNamesTheMistake(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`true`: "nothing to publish", `{"originals":false}`: "nothing to publish", `{"originals":"yes"}`: "true or false", `{"size":{}}`: `"size" is not known`,
		`{"sizes":[1]}`: "sizes by name", `{"sizes":{"a/b":{"width":1}}}`: "no name of a size", `{"sizes":{"s":320}}`: "want a width",
		`{"sizes":{"s":{"width":4097}}}`: "1 to 4096", `{"sizes":{"s":{"height":1.5}}}`: "whole number", `{"sizes":{"s":{"width":1,"fit":"cover"}}}`: "needs both",
		`{"sizes":{"s":{"width":1,"fit":"fill"}}}`: "contain or cover", `{"sizes":{"s":{"width":1,"quality":9}}}`: `"quality" is not known`,
		`{"originals":true,"names":[]}`: "names", `{"originals":true,"names":["*.jpg"]}`: "final *", `{"originals":true,"maxAge":-1}`: "seconds",
	} {
		v, _ := value.Parse([]byte(text), value.DefaultLimits)
		if _, err := Parse(v); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

// The options are samples of the stored format.
func TestStoredDeclarationsIntersect(t *testing.T) {
	t.Parallel()
	const all = `{"originals":true,"sizes":{"s":{"width":1,"height":2,"fit":"cover"}},"names":["a*","b"],"maxAge":7200}`
	for other, want := range map[string]string{
		``: all, all: all, `{}`: `{}`, `damaged`: `{}`,
		`{"originals":true}`:               `{"originals":true,"names":["a*","b"],"maxAge":3600}`,
		`{"originals":true,"names":["c"]}`: `{}`,
		`{"sizes":{"s":{"width":1}}}`:      `{}`,
		`{"sizes":{"s":{"width":1,"height":2,"fit":"cover"}},"names":["b"],"maxAge":0}`: `{"sizes":{"s":{"width":1,"height":2,"fit":"cover"}},"names":["b"],"maxAge":0}`,
	} {
		for _, pair := range [][2]string{{all, other}, {other, all}} {
			if got := Stored(map[string]string{"files": `{"maxSize":1}`, "publicFiles:01": pair[0], "publicFiles:02": pair[1]}).Text(); got != want {
				t.Errorf("%s: %s, want %s", other, got, want)
			}
		}
	}
}

package program

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
)

// Errors are mapped to source positions with at most one read of the source map, and for at most 100 stack frames.
func TestMappingErrorsTakesBoundedWork(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"first.ts", "second.ts"} {
		sourceMap, reads := `{"version":3,"sources":["`+file+`"],"mappings":"AAAA"}`, 0
		p := New("demo", "shop", &function.Function{Name: "f", MapDigest: function.DigestMap(sourceMap)}, func(context.Context) (function.Code, error) {
			reads++
			return function.Code{SourceMap: sourceMap}, nil
		})
		for range 2 {
			_, err := p.mapBundle(t.Context(), quickjs.Result{}, &quickjs.Error{Stack: strings.Repeat("at f.js:1:1\n", 150)})
			if e, ok := errors.AsType[*quickjs.Error](err); !ok || e.File != file || strings.Count(e.Stack, file) != 100 || reads > 1 {
				t.Errorf("%s after %d reads of the map: %#v", file, reads, err)
			}
		}
	}
}

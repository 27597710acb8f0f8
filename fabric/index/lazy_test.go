package index_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// An index build reads documents lazily, and a later write must find the same entries to remove them.
func TestLazyDocumentsHaveTheSameEntries(t *testing.T) {
	t.Parallel()
	indexes := []*schema.Index{persistent("a"), persistent("a.a", "b"), persistent("a[*]"), persistent("b[*].a"), persistent("b[*]", "missing"),
		{IndexSpec: schema.IndexSpec{Type: schema.Fulltext, Fields: []string{"a"}}}, {IndexSpec: schema.IndexSpec{Type: schema.Edge}}}
	for _, sample := range slices.Concat(samples, []string{`"two\n\"words\""`, `{"\n":["x y"],"a":"z"}`, `-0.0`, `1.0`}) {
		text := value.AppendJSON(nil, parse(t, fmt.Sprintf(`{"_from":%[1]s,"_to":"c/k","a":%[1]s,"b":[%[1]s,{"a":%[1]s},%[1]s]}`, sample)))
		for _, x := range indexes {
			got, want := index.Entries(x, value.Lazy(text), "k"), index.Entries(x, parse(t, string(text)), "k")
			if !slices.EqualFunc(got, want, bytes.Equal) {
				t.Errorf("%s %v of %s: %q, want %q", x.Type, x.Fields, text, got, want)
			}
		}
	}
}

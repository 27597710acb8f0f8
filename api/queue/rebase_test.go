package queue

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

func TestRebase(t *testing.T) {
	t.Parallel()
	declared, err := crdt.ParseDeclarations(value.Lazy(`{"o.n":{"scale":1,"type":"counter"},"s":{"type":"set"}}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ op, base, sent, current, want, conflicts string }{
		{"update", `{"o":{"n":0.1}}`, `{"o":{"n":0.3}}`, `{"o":{"n":1,"x":1}}`, `{"o":{"n":1.2,"x":1}}`, ""},
		{"update", `{}`, `{"o":{"n":2}}`, `{"o":{"n":1}}`, `{"o":{"n":3}}`, ""},
		{"update", `{"s":[2,1,5]}`, `{"s":[3,2,5]}`, `{"s":[1,2,3,4]}`, `{"s":[2,3,4]}`, ""},
		{"update", `{"a":1,"b":1,"c":1,"d":1}`, `{"a":2,"b":2,"c":2,"d":2}`, `{"a":1,"b":2,"c":3}`, `{"a":2,"b":2,"c":2,"d":2}`, "c d"},
		{"update", `{"o":{"n":1}}`, `{"o":null}`, `{"o":{"n":2}}`, `{"o":null}`, "o"},
		{"update", `{}`, `{"_files":{"f":{"id":2}}}`, `{"_files":{"f":{"id":1}}}`, `{"_files":{"f":{"id":2}}}`, "_files.f"},
		{"update", `{"o":{"a":1,"b":1}}`, `{"o":{"a":1,"b":2}}`, `{"o":{"a":3,"b":1}}`, `{"o":{"a":3,"b":2}}`, ""},
		{"replace", `{"a":1,"b":1,"c":1,"e":1}`, `{"a":1,"e":1}`, `{"a":2,"b":1,"c":2,"d":1}`, `{"a":2,"d":1}`, "c"},
		{"replace", `{"_files":{"f":1}}`, `{"a":1}`, `{"_files":{"f":1}}`, `{"_files":{"f":1},"a":1}`, ""},
	} {
		r := rebase{declared: declared, replaces: c.op == "replace", mergesObjects: true, keepsNull: true}
		base, current := value.Lazy(c.base), value.Lazy(c.current)
		got := r.document(base, value.Lazy(c.sent), current)
		if !r.replaces {
			got = value.MergePatch(current, got, true, true)
		}
		var paths []string
		r.overwritten(nil, field{base, true}, field{current, true}, field{got, true}, func(p value.Path, _, _ field) { paths = append(paths, p.String()) })
		if got.String() != c.want || strings.Join(paths, " ") != c.conflicts {
			t.Errorf("%v: got %s with conflicts %v", c, got, paths)
		}
	}
}

package index

import (
	"reflect"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

func TestUnchangedImpliesEqualEntries(t *testing.T) {
	t.Parallel()
	texts := []string{`{}`, `{"a":null}`, `{"a":"some words"}`, `{"a":"some words","z":1}`, `{"a":{"b":1}}`, `{"a":{"b":2}}`, `{"a":[1,2]}`, `{"a":[{"b":1}]}`,
		`{"a.b":1}`, `{"a[0]":1}`, `{"_from":"v/1","_to":"v/2"}`, `{"_from":"v/1","_to":"v/3"}`}
	for _, kind := range []string{schema.Persistent, schema.Edge, schema.Geo, schema.Fulltext} {
		for _, field := range []string{"a", "a.b", "a[*]", "a[*].b", "`a.b`", "`a`", "a[0]"} {
			x := &schema.Index{IndexSpec: schema.IndexSpec{Type: kind, Fields: []string{field}}}
			for _, a := range texts {
				for _, b := range texts {
					before, after := value.Lazy(a), value.Lazy(b)
					if Unchanged(x, before, after) && !reflect.DeepEqual(Entries(x, before, "k"), Entries(x, after, "k")) {
						t.Errorf("%s index on %s: %s and %s pass for unchanged", kind, field, a, b)
					}
				}
			}
			if field == "a.b" && !Unchanged(x, value.Lazy(texts[2]), value.Lazy(texts[3])) {
				t.Errorf("%s index: a change of another field counts", kind)
			}
		}
	}
}

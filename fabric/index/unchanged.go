package index

import (
	"strings"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// Unchanged reports that two versions of a document have the same entries, without making them. It may miss that they do.
func Unchanged(x *schema.Index, before, after value.Value) bool {
	fields := x.Fields
	if x.Type == schema.Edge {
		fields = []string{"_from", "_to"}
	}
	for _, field := range fields {
		top, _, _ := strings.Cut(field, ".")
		top, _, _ = strings.Cut(top, "[*]")
		if !isPlainName(top) {
			return false
		}
		was, _ := before.Get(top)
		if is, _ := after.Get(top); !value.Identical(was, is) {
			return false
		}
	}
	return true
}

// isPlainName reports whether a field is the name of a top-level member as it stands.
func isPlainName(field string) bool {
	for i := range len(field) {
		if c := field[i]; c == '.' || c == '[' || c == '`' {
			return false
		}
	}
	return field != ""
}

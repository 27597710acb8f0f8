package operation

import (
	"slices"
	"strings"
	"testing"
)

func TestDenialsNameOperations(t *testing.T) {
	t.Parallel()
	denials := Denials()
	var forms []string
	for id, others := range variants {
		forms = append(forms, strings.Fields(others)...)
		for _, name := range append(strings.Fields(others), id) {
			if len(denials[name]) == 0 {
				t.Errorf("%s is not an operation that a role can deny", name)
			}
		}
	}
	for id := range denials {
		if strings.HasSuffix(id, "BySocket") && !slices.Contains(forms, id) {
			t.Errorf("%s is still allowed when its HTTP variant is denied: add it to variants", id)
		}
	}
	if !slices.Contains(denials["runQuery"], "followQueryBySocket") {
		t.Errorf("runQuery denies %q, without the variants of its variants", denials["runQuery"])
	}
}

package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

// The lists of erased data subjects that a restore reads are validated, and a missing or unused list causes a warning.
func TestErasureListsAreChecked(t *testing.T) {
	t.Parallel()
	erased, moved := strings.Repeat("a", 32), strings.Repeat("b", 32)
	list := func(records string) string {
		return `{"tenant":"t","fabric":"f","region":"eu","result":[` + records + "]}\n"
	}
	lists, name := map[node.RegionName][]string{}, node.RegionName{Tenant: "t", Fabric: "f", Region: "eu"}
	err := decodeErasures(strings.NewReader(list(`{"record":"`+erased+`"}`)+list(`{"record":"`+moved+`","moved":true}`)), lists)
	if err != nil || !slices.Equal(lists[name], []string{erased}) {
		t.Errorf("the lists are read as %v, %v", lists, err)
	}
	for _, text := range []string{"", "[]", `{"error":true}`, list(`{"record":"eu:ana"}`), list("") + `{"tenant"`} {
		if decodeErasures(strings.NewReader(text), lists) == nil {
			t.Errorf("%q is accepted", text)
		}
	}
	var out strings.Builder
	reportErasures(&out, lists, []node.RestoredRegion{{RegionName: node.RegionName{Tenant: "t", Fabric: "f", Region: "us"}}})
	if got := out.String(); !strings.Contains(got, "t.f.us after the backup are back") || !strings.Contains(got, "t.f.eu is not used") {
		t.Errorf("the warnings are %q", got)
	}
}

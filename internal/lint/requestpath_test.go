package lint

import (
	"slices"
	"strings"
	"testing"
)

func TestGatewaysDoNotSkipAuthorisation(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]bool{"gateway/mqtt/x.go": true, "gateway/mqtt/x_test.go": false, "bench/x.go": false} {
		for _, name := range []string{"Begin", "Access", "RunAs", "Compute.Log"} {
			found := lintSource(t, path, "package x\nfunc f(s service) { s."+name+"() }")
			if got := slices.ContainsFunc(found, func(f Finding) bool { return strings.Contains(f.Text, "Service.Do") }); got != want {
				t.Errorf("%s in %s: reported %v, want %v", name, path, got, want)
			}
		}
	}
}

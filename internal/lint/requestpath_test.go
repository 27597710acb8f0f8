package lint

import (
	"slices"
	"strings"
	"testing"
)

func TestGatewaysDoNotCallBegin(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]bool{"gateway/mqtt/x.go": true, "gateway/mqtt/x_test.go": false, "bench/x.go": false} {
		found := lintSource(t, path, "package x\nfunc f(s service) { s.Begin() }")
		if got := slices.ContainsFunc(found, func(f Finding) bool { return strings.Contains(f.Text, "Service.Do") }); got != want {
			t.Errorf("%s: reported %v, want %v", path, got, want)
		}
	}
}

package lint

import (
	"slices"
	"testing"
)

func TestNewSystemCollectionsHaveADot(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{"_leases": true, "_system.leases": false, "_timers": false, "_key": false} {
		findings := lintSource(t, "api/leases.go", "package api\nconst leases = `"+name+"`\n")
		if got := slices.ContainsFunc(findings, func(f Finding) bool { return f.Rule == "system names" }); got != want {
			t.Errorf("%s is refused: %v, want %v", name, got, want)
		}
	}
}

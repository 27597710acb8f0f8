package node

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/location/membership"
)

// Sets and locations may run different versions.
func TestNamesOfCallsAboutSets(t *testing.T) {
	t.Parallel()
	for got, want := range map[string]string{methodEnableSets: "enable-sets", membership.MethodReplaceSet: "replace-set"} {
		if got != want {
			t.Errorf("the call %s is now named %s", want, got)
		}
	}
}

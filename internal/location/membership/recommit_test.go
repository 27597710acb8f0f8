package membership

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric/reserved"
)

// When an evicted location returns and commits its unreplicated writes again, it skips those to static sites and markers, but keeps
// end-user settings and revocations.
func TestSitesAreNotRecommitted(t *testing.T) {
	t.Parallel()
	for collection, want := range map[string]bool{reserved.Site: true, reserved.LateWrites: true, reserved.EndUsers: false, reserved.Revocations: false} {
		if skipsRecommit(collection) != want {
			t.Errorf("%s: skipped is %t", collection, !want)
		}
	}
}

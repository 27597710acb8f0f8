package policy

import "testing"

func TestStagedCollectionNeedsAllRightsToItsTarget(t *testing.T) {
	t.Parallel()
	r := &Rights{}
	r.collections = map[string]*Collection{"own": unrestricted, "read": {right: Read, seesAll: true}, "rows": {right: allRights}, "rows.staged-1": unrestricted}
	for name, want := range map[string]Right{"own": allRights, "read": 0, "rows": 0} {
		if got := r.Collection(name + ".staged-1").Right(); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

package operation

import (
	"strings"
	"testing"
)

// A region is a child fabric that stores some of its parent's rows. Every operation needs exactly one routing class, which
// decides whether a request runs in the parent or in a region.
func TestEveryOperationHasOneRegionalClass(t *testing.T) {
	t.Parallel()
	for _, s := range All() {
		if s.Regional == Unclassified {
			t.Errorf("%s is not in regionalIDs", s.ID)
		}
		if s.Transaction == TxJoined && !s.Regional.TakesRegion() {
			t.Errorf("%s joins transactions, so it must be able to run in a region", s.ID)
		}
	}
	listed := map[string]bool{}
	for _, ids := range regionalIDs {
		for id := range strings.FieldsSeq(ids) {
			if Find(id) == nil || listed[id] {
				t.Errorf("%s is not an operation, or is in regionalIDs twice", id)
			}
			listed[id] = true
		}
	}
}

package operation

import (
	"testing"
)

// A region is a child fabric that stores some of its parent's rows. Every operation needs exactly one routing class, which
// decides whether a request runs in the parent or in a region.
func TestEveryOperationHasOneRegionalClass(t *testing.T) {
	t.Parallel()
	for _, s := range All() {
		if s.Regional == Unclassified {
			t.Errorf("the row of %s needs a class in Regional", s.ID)
		}
		if s.Transaction == TxJoined && !s.Regional.TakesRegion() {
			t.Errorf("%s joins transactions, so it must be able to run in a region", s.ID)
		}
	}
}

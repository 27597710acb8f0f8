package fabric

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// After two conflicts, the sequencer prepares a transaction itself. If the same group commit has just transferred the ownership
// of its document, the preparation yields no writes. That must be reported as stale, not as an empty success.
func TestPrepareAndSequenceIsStaleWithoutOwnership(t *testing.T) {
	t.Parallel()
	r := &request{prepare: func(*Core, int64, bool) (*Prepared, error) {
		return &Prepared{needs: ownershipNeeds{missing: make([]neededResource, 1)}}, nil
	}}
	if stamp, err := r.prepareAndSequence(nil, 0); !errors.Is(err, sequencer.ErrStale) {
		t.Errorf("%s, %v, want it to be stale", stamp, err)
	}
}

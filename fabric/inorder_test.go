package fabric

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// TestInOrderNeverAnswersWhatLacksSomething: the home of a document may be given away in the same group, just before a transaction
// that has lost twice is prepared again. It writes nothing then, which must not pass for having nothing to write.
func TestInOrderNeverAnswersWhatLacksSomething(t *testing.T) {
	t.Parallel()
	r := &request{prepare: func(*Core, int64, bool) (*Prepared, error) {
		return &Prepared{needs: ownershipNeeds{missing: make([]neededResource, 1)}}, nil
	}}
	if stamp, err := r.prepareAndSequence(nil, 0); !errors.Is(err, sequencer.ErrStale) {
		t.Errorf("%s, %v, want it to be stale", stamp, err)
	}
}

package machine

import (
	"errors"
	"testing"

	"github.com/selvedge-db/selvedge/store/kv"
	"github.com/selvedge-db/selvedge/store/replicated"
)

type fullLocation struct{ Location }

func (fullLocation) RecordRemoval(string) error { return kv.ErrFull }

func TestRemovalFailsWithoutItsRecord(t *testing.T) {
	t.Parallel()
	cfg := &Config{}
	ms := &Membership{cfg: cfg, state: newState(cfg)}
	ms.state.update(func(v *view) { v.location = fullLocation{} })
	err := ms.recordAndRemove(t.Context(), nil, replicated.Member{ID: "a/1"}) // a removal would need the replica
	if _, isFinal := errors.AsType[Refusal](err); !errors.Is(err, kv.ErrFull) || isFinal {
		t.Errorf("got %v, want the cause in an error after which a replacement tries again", err)
	}
}

package node

import (
	"testing"

	"github.com/selvedge-db/selvedge/internal/env"
)

func TestCopyThatWasNeverOwnedHasNoConsumers(t *testing.T) {
	t.Parallel()
	h := &hosted{node: &Node{env: env.Real()}}
	if n := h.coordinator().Subscriptions().Consumers("any"); n != 0 {
		t.Errorf("it has %d consumers", n)
	}
}

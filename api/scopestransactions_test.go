package api

import (
	"testing"

	"github.com/selvedge-db/selvedge/value"
)

// In a sharded stream, a message with the key 7 must go to the same shard as one with the key "7", because message keys are stored as text.
func TestBatchRoutesANumericMessageKeyAsText(t *testing.T) {
	t.Parallel()
	if step := stepOfJSON(value.Object().With("op", value.String("publish")).With("key", value.Int(7))); step.Key != "7" {
		t.Errorf("the message is routed by the key %q", step.Key)
	}
}

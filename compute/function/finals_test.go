package function_test

import (
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/fabric"
)

// TestFormatOfFinalCalls pins the key, because versions that derive different ones would both call the function.
func TestFormatOfFinalCalls(t *testing.T) {
	t.Parallel()
	fn := function.Function{Name: "close", Created: 7}
	call := function.FinalCall{Collection: "lots", Key: "eu:ana", Field: "highest", Subject: "eu:ana", Routed: true}
	w := fn.AwaitFinal(&call, 1000)
	call.ID = "final486ce2f97b23df557f168bf1"
	const want = `{"expireAt":2592001,"routed":true,"subject":"eu:ana","value":{"collection":"lots","field":"highest","key":"eu:ana"}}`
	if w.Key != function.TimerPrefix("close", fn.Tag())+call.ID || w.Document.String() != want {
		t.Errorf("the call is stored as %s: %s", w.Key, w.Document)
	}
	id := call.AsTimer(5, "eu").ID
	if id != "00000000000005-486ce2f97b23df557f168bf1final-eu" || !function.IsFiredFinalID(id, 5) || !function.IsTimerID(id, 5) || function.TimerRegion(id) != "eu" {
		t.Errorf("the id of its message is %s", id)
	}
	if function.IsFiredFinalID("00000000000005-486ce2f97b23df55-final", 5) {
		t.Error("a timer of the region final counts as a final call")
	}
}

func TestErasureFindsAFiredFinalCall(t *testing.T) {
	t.Parallel()
	for _, routed := range []bool{false, true} {
		call := function.FinalCall{ID: "final486ce2f97b23df557f168bf1", Routed: routed}
		key := call.AsTimer(5, "eu").ID + " eu:ana"
		if got := fabric.DerivedSubjects([]byte(key), nil); !slices.Equal(got, []string{"eu:ana"}) {
			t.Errorf("the message %s has the subjects %q", key, got)
		}
	}
}

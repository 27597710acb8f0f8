package function_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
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
	if id != "00000000000005-"+call.ID+"-eu" || !function.IsFinalID(id, 5) || !function.IsTimerID(id, 5) || function.TimerRegion(id) != "eu" {
		t.Errorf("the id of its message is %s", id)
	}
}

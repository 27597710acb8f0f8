package sandbox

import (
	"math"
	"testing"
)

func TestCallNumbersWrapPastNoCall(t *testing.T) {
	t.Parallel()
	r := subprocess{lastCall: math.MaxUint32, calls: map[uint32]pendingCall{}}
	if r.begin().number == noCall {
		t.Error("a call has the number of the ready frame")
	}
}

package trigger

import (
	"strconv"
	"testing"

	"github.com/selvedge-db/selvedge/compute/function"
)

// TestGrowthAfterCountsAreReset calls so many functions that the log resets its counts while a report is being published. The
// next report must still have the right deltas.
func TestGrowthAfterCountsAreReset(t *testing.T) {
	t.Parallel()
	var l Log
	l.count("f", 0, 0, true)
	_, done := l.pendingCounts()
	for i := range 2*function.MaxFunctions + 1 {
		l.count(strconv.Itoa(i), 0, 0, false)
	}
	done()
	l.count("f", 0, 0, false)
	l.count("f", 0, 0, false)
	if growth, _ := l.pendingCounts(); growth["f"] != (Counts{Calls: 2}) {
		t.Errorf("the growth is %+v, want two calls and no failure", growth["f"])
	}
}

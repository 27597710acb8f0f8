package fabric

import (
	"testing"
	"testing/synctest"
)

func TestThrottledWritersAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newAdmission(1)
		for written := 1; a.throttle.Take(1, 1) == nil; written++ {
			if written%2 == 0 { // compaction runs at half the rate of the writes
				a.throttle.Compacted([]uint32{1}, 1)
			}
		}
		admitted := make(chan bool)
		go func() { admitted <- a.takeTokens(t.Context(), &a.throttle, 1, 1, nil) }()
		synctest.Wait()
		if a.takeTokens(t.Context(), &a.throttle, 1, 1, nil) {
			t.Error("a writer beyond the limit was admitted")
		}
		if !a.takeTokens(t.Context(), &a.throttle, 2, 1, nil) || a.Check() != nil {
			t.Error("a writer of another collection was refused")
		}
		if a.throttle.Release(); !<-admitted {
			t.Error("the waiting writer was refused")
		}
	})
}

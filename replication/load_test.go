package replication

import (
	"testing"
	"time"
)

// TestPausesOnlyUnderSteadyWrites applies an entry every so often for three seconds, then one more after a rest.
func TestPausesOnlyUnderSteadyWrites(t *testing.T) {
	t.Parallel()
	const members = 200
	for every, want := range map[time.Duration]time.Duration{10 * time.Millisecond: members * pauseEach, 100 * time.Millisecond: 0} {
		var l load
		var applied uint64
		var last time.Duration
		now := time.Hour
		for end := now + 3*time.Second; now < end; now += every {
			applied++
			if last = l.pause(now, applied, members); applied == 1 && last != 0 {
				t.Errorf("the first entry is followed by a pause of %v", last)
			}
		}
		if last != want {
			t.Errorf("an entry every %v: a pause of %v, want %v", every, last, want)
		}
		if got := l.pause(now, applied, members); got != 0 {
			t.Errorf("a step without entries is followed by a pause of %v", got)
		}
		if got := l.pause(now+5*time.Second, applied+1, members); got != 0 {
			t.Errorf("an entry after a rest is followed by a pause of %v", got)
		}
	}
}

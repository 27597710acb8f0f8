package replication

import (
	"testing"
	"time"
)

// TestPausesOnlyUnderSteadyWrites applies an entry every so often for three seconds, then one more after a rest.
func TestPausesOnlyUnderSteadyWrites(t *testing.T) {
	t.Parallel()
	const members = 200
	for every, want := range map[time.Duration]time.Duration{10 * time.Millisecond: members * pausePerMember, 100 * time.Millisecond: 0} {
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

// TestManySmallFabricsPause lets runners apply two entries a second each.
func TestManySmallFabricsPause(t *testing.T) {
	t.Parallel()
	for runners, want := range map[int]time.Duration{30: 0, 100: 100 * pausePerMember, 1000: maxMeshPause} {
		var process ProcessLoad
		var last time.Duration
		loads, now := make([]load, runners), time.Hour
		for applied := range uint64(4) {
			now += time.Second / 2
			for i := range loads {
				last = process.pause(&loads[i], now, applied+1)
			}
		}
		if last != want {
			t.Errorf("%d runners: a pause of %v, want %v", runners, last, want)
		}
		if got := process.pause(&loads[0], now+5*time.Second, 5); got != 0 {
			t.Errorf("%d runners: an entry after a rest is followed by a pause of %v", runners, got)
		}
	}
}

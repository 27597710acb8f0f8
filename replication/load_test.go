package replication

import (
	"testing"
	"time"
)

// A runner pauses between steps, to apply larger batches, only under a high, steady rate of entries. The test applies entries
// at a fixed interval for three seconds, then one more after an idle period.
func TestPausesOnlyUnderSteadyWrites(t *testing.T) {
	t.Parallel()
	const members = 200
	for interval, want := range map[time.Duration]time.Duration{10 * time.Millisecond: members * pausePerMember, 100 * time.Millisecond: 0} {
		var l load
		var applied uint64
		var last time.Duration
		now := time.Hour
		for end := now + 3*time.Second; now < end; now += interval {
			applied++
			if last = l.pause(now, applied, members); applied == 1 && last != 0 {
				t.Errorf("the first entry is followed by a pause of %v", last)
			}
		}
		if last != want {
			t.Errorf("an entry every %v: a pause of %v, want %v", interval, last, want)
		}
		if got := l.pause(now, applied, members); got != 0 {
			t.Errorf("a step without entries is followed by a pause of %v", got)
		}
		if got := l.pause(now+5*time.Second, applied+1, members); got != 0 {
			t.Errorf("an entry after an idle period is followed by a pause of %v", got)
		}
	}
}

// TestManySmallFabricsPause checks that runners also pause when many of them in one process each apply only two entries a second.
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
			t.Errorf("%d runners: an entry after an idle period is followed by a pause of %v", runners, got)
		}
	}
}

package priority

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestYieldWaitsOnlyForEarlierCommits(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := NewArbiter()
		a.Queued()
		done := make(chan struct{}, 1)
		go func() { a.Yield(0); done <- struct{}{} }()
		if synctest.Wait(); len(done) > 0 {
			t.Fatal("background work overtook a pending commit")
		}
		a.Queued()
		a.Answered(1)
		<-done
		for range saturationThreshold {
			a.Queued()
		}
		a.Yield(0)
	})
}

// A quantum is the budget of time and bytes for one group commit of remote log entries. When it expires, the group ends, so
// that local commits can run.
func TestQuantum(t *testing.T) {
	t.Parallel()
	const ms, peers = time.Millisecond, 2
	for _, c := range []struct {
		name                 string
		pending, interactive bool
		localBytes, bytes    int
		waits                [2]time.Duration
		elapsed              time.Duration
		expired              bool
	}{
		{name: "no local commits", bytes: 1 << 20},
		{name: "a commit waits", pending: true, bytes: minGroupBytes, expired: true},
		{name: "minimum size", pending: true, bytes: minGroupBytes - 1},
		{name: "commits were recent", interactive: true, bytes: maxContendedGroupBytes, expired: true},
		{name: "commits have ended", interactive: true, bytes: maxContendedGroupBytes, elapsed: contentionWindow},
		{name: "heavy local writes", pending: true, localBytes: 100_000, bytes: peers * 100_000},
		{name: "slow disk", pending: true, bytes: maxContendedGroupBytes, waits: [2]time.Duration{20 * ms, 20 * ms}, elapsed: 4 * ms},
		{name: "slow disk, share used", pending: true, bytes: maxContendedGroupBytes, waits: [2]time.Duration{20 * ms, 20 * ms}, elapsed: 5 * ms, expired: true},
		{name: "one stall", pending: true, bytes: maxContendedGroupBytes, waits: [2]time.Duration{ms, 50 * ms}, elapsed: ms, expired: true},
	} {
		a := NewArbiter()
		a.Quantum(0, c.waits[0], peers)
		a.Sequenced(0, c.localBytes, c.interactive)
		if c.pending {
			a.Queued()
		}
		if got := a.Quantum(0, c.waits[1], peers).Expired(c.elapsed, c.bytes); got != c.expired {
			t.Errorf("%s: expired is %v", c.name, got)
		}
	}
}

// A Throttle slows the writes to a time series whose compaction is behind. After an initial burst it admits fewer points than
// compaction merges, so that the backlog shrinks.
func TestThrottleAdmitsLessThanIsCompacted(t *testing.T) {
	t.Parallel()
	const merged, rounds = 100, 40
	for _, batch := range []int{1, 30, 5 * merged} {
		var throttle Throttle
		for range burstRounds {
			if throttle.Take(1, 1000*merged) != nil {
				t.Fatal("a burst is throttled")
			}
			throttle.Compacted([]uint32{1}, merged)
		}
		admitted := 0
		for range rounds {
			throttle.Compacted([]uint32{1}, merged)
			for admitted < rounds*merged && throttle.Take(1, batch) == nil {
				admitted += batch
			}
		}
		if admitted < rounds*merged/2 || admitted >= rounds*merged {
			t.Fatalf("batches of %d: %d points admitted, %d merged", batch, admitted, rounds*merged)
		}
		if throttle.Take(2, batch) != nil {
			t.Error("another collection is throttled")
		}
		refilled := throttle.Take(1, batch)
		throttle.Release()
		if <-refilled; throttle.Take(1, batch) != nil {
			t.Error("throttled after the release")
		}
	}
}

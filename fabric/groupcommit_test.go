package fabric

import (
	"sync"
	"testing"
	"time"
)

// A group commit waits for more transactions only while more callers are expected and the previous group is recent.
func TestGroupCommitDelayShouldStart(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name         string
		busy, queued int
		since        time.Duration
		wantStart    bool
	}{
		{"one caller", 1, 1, 0, true},
		{"some of many callers, right after a group", 20, 3, 0, false},
		{"the same, later", 20, 3, minDelayLimit, true},
		{"all callers", 20, 20, 0, true},
		{"less than half of many", 48, 23, 0, false},
		{"half of many", 48, 24, 0, true},
		{"enough of very many", 500, 2 * fullGroupSize, 0, true},
	} {
		g := GroupDelay{peakCallers: c.busy}
		if got := g.shouldStart(c.queued, c.since); got != c.wantStart {
			t.Errorf("%s: the group begins: %v", c.name, got)
		}
	}
}

// The estimate of concurrent callers rises with the requests in flight, and decays when the load drops.
func TestGroupCommitDelayTracksPeakCallers(t *testing.T) {
	t.Parallel()
	var g GroupDelay
	var now time.Duration
	monotonic := func() time.Duration { now += time.Second; return now }
	g.queued.Store(12)
	g.unanswered.Store(30)
	if g.wait(monotonic); g.peakCallers != 42 {
		t.Fatalf("%d callers are taken to be busy, not 42", g.peakCallers)
	}
	g.unanswered.Store(0)
	g.onTaken(11)
	for range 200 {
		g.wait(monotonic)
	}
	if g.peakCallers != 1 {
		t.Errorf("%d callers are taken to be busy, not 1", g.peakCallers)
	}
}

// Each of several fabrics has too few callers for a delay of its own. Together they wait, and requests that were released count no more.
func TestGroupDelayIsShared(t *testing.T) {
	t.Parallel()
	g := GroupDelay{peakCallers: 20}
	defer g.napper.Close()
	asleep, resume := make(chan struct{}), make(chan struct{})
	readings := 0
	var sequencers sync.WaitGroup
	g.queued.Store(3)
	sequencers.Go(func() {
		g.wait(func() time.Duration {
			if readings++; readings == 1 {
				return 0
			}
			close(asleep)
			<-resume
			return minDelayLimit
		})
	})
	<-asleep
	round := g.round
	sequencers.Go(func() { g.wait(func() time.Duration { return time.Hour }) })
	close(resume)
	sequencers.Wait()
	if _, open := <-round; open || g.waiting() != 0 {
		t.Errorf("%d requests still wait", g.waiting())
	}
	g.queued.Add(2)
	if g.onTaken(1); g.waiting() != 2 {
		t.Errorf("%d requests wait for the next groups, not 2", g.waiting())
	}
}

func TestGroupDelayFollowsTheTimeOfGroups(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	var g GroupDelay
	for _, c := range []struct {
		name   string
		groups int
		took   time.Duration
		want   time.Duration
	}{
		{"a fast disk", 100, ms / 10, minDelayLimit},
		{"a slower one", 200, ms, 2 * ms},
		{"a very slow one", 100, 50 * ms, maxDelayLimit},
		{"fast again", 100, 0, minDelayLimit},
		{"one stall", 1, time.Minute, ms},
	} {
		for range c.groups {
			g.onAnswered(c.took)
		}
		if got := g.limit().Round(time.Microsecond); got != c.want {
			t.Errorf("%s: a group waits for up to %v, want %v", c.name, got, c.want)
		}
	}
}

func TestRedisWritesGatherOnlyForASlowDisk(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for _, c := range []struct {
		name                  string
		callers               int
		took, preparing, want time.Duration
	}{
		{"a fast disk", 50, 2 * ms, ms / 2, 0},
		{"a slow disk", 50, 4 * ms, ms / 4, 2 * ms},
		{"a stall", 50, time.Second, ms, maxKeyGatherTime},
		{"few callers", minDelayCallers - 1, 4 * ms, ms / 4, 0},
	} {
		if got := gatherTime(c.callers, c.took, c.preparing); got != c.want {
			t.Errorf("%s: the queue waits for %v, want %v", c.name, got, c.want)
		}
	}
}

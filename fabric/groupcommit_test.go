package fabric

import (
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
		{"the same, later", 20, 3, maxGroupDelay, true},
		{"all callers", 20, 20, 0, true},
		{"less than half of many", 48, 23, 0, false},
		{"half of many", 48, 24, 0, true},
		{"enough of very many", 500, 2 * fullGroupSize, 0, true},
	} {
		g := groupCommitDelay{peakCallers: c.busy}
		if got := g.shouldStart(c.queued, c.since); got != c.wantStart {
			t.Errorf("%s: the group begins: %v", c.name, got)
		}
	}
}

// The estimate of concurrent callers rises with the requests in flight, and decays when the load drops.
func TestGroupCommitDelayTracksPeakCallers(t *testing.T) {
	t.Parallel()
	var g groupCommitDelay
	var now time.Duration
	monotonic := func() time.Duration { now += time.Second; return now }
	q := requestQueue{list: make([]*request, 12)}
	g.unanswered.Store(30)
	if g.wait(&q, monotonic); g.peakCallers != 42 {
		t.Fatalf("%d callers are taken to be busy, not 42", g.peakCallers)
	}
	g.unanswered.Store(0)
	q.list = q.list[:1]
	for range 200 {
		g.wait(&q, monotonic)
	}
	if g.peakCallers != 1 {
		t.Errorf("%d callers are taken to be busy, not 1", g.peakCallers)
	}
}

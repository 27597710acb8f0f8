package replication

import (
	"testing"
	"time"
)

func TestBulkWindowFillsALinkWithoutAQueue(t *testing.T) {
	t.Parallel()
	const ms, chunks = time.Millisecond, 1000
	for _, link := range []struct{ perChunk, roundTrip, later time.Duration }{
		{21 * ms, ms, 0}, {21 * ms, 100 * ms, 0}, {21 * ms, 250 * ms, 0}, {2 * ms, 20 * ms, 0}, {40 * ms, 30 * ms, 0}, {21 * ms, ms, 150 * ms},
	} {
		var w bulkWindow
		var flights [][2]time.Duration
		var now, free, longestQueue time.Duration
		for sent := 0; sent < chunks; now += ms / 4 {
			for ; len(flights) > 0 && flights[0][1] <= now; flights = flights[1:] {
				w.acknowledged(now - flights[0][0])
			}
			if w.admit(now) > 0 {
				continue
			}
			if sent++; sent == 100 {
				link.roundTrip += link.later
			}
			w.sent(now)
			free = max(free, now) + link.perChunk
			flights, longestQueue = append(flights, [2]time.Duration{now, free + link.roundTrip}), max(longestQueue, free-now)
		}
		if used := float64(chunks*link.perChunk) / float64(now); used < 0.85 || longestQueue > max(100*ms, 4*link.perChunk) {
			t.Errorf("%v: %.0f %% of the link were used, and a write waited %v", link, 100*used, longestQueue)
		}
	}
}

package replication

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
)

// Heartbeats to a peer are suspended only if its version vector equals the local one.
func TestPeerWithOtherEntriesKeepsItsHeartbeats(t *testing.T) {
	t.Parallel()
	const own = 5
	var p peer
	p.ready = true
	for _, theirs := range []clock.Time{own - 1, own, own + 1} {
		p.heard.vector = clock.Vector{}.With(1, theirs)
		p.considerSuspension(true, clock.Vector{}.With(1, own))
		if got := p.idle.announce(0, true); got != (theirs == own) {
			t.Errorf("a peer at %d is told that the fabric is idle: %v", theirs, got)
		}
	}
}

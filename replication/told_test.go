package replication_test

import (
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/replication"
)

// TestLateHeartbeatDoesNotSkewClockOffset delays a heartbeat by seconds before the machine handles it. The machine must not conclude that the sender's clock is behind.
func TestLateHeartbeatDoesNotSkewClockOffset(t *testing.T) {
	t.Parallel()
	s := &canned{progress: replication.Progress{Self: 1, Vector: clock.Vector{{Origin: 1, Time: 1}}, OwnEnd: 1, Members: twoMembers(t)}}
	m := machineWithPeer(1, 2, "a", "b", s, nil)
	for _, c := range []struct{ sent, received, want int64 }{{100, 110, 0}, {1000, 5000, 0}, {6000, 6010, 0}} {
		now := replication.Instant{Mono: c.received, Wall: wallStart + c.received}
		m.Receive(now, "b", replication.Heartbeat{Mono: c.sent, Wall: wallStart + c.sent, Echo: c.sent - 10})
		if got := m.Status().Peers[0].Offset; got < c.want-10 || got > c.want+10 {
			t.Errorf("sent at %d, received at %d: the clock is off by %d ms, want %d", c.sent, c.received, got, c.want)
		}
	}
}

// A peer acknowledges a snapshot before the machine is notified that its last entry is durable locally. The machine must
// consult the store, and consider its own log rolled back (Behind) only if the entry is really missing.
func TestRollbackCheckConsultsStore(t *testing.T) {
	t.Parallel()
	for _, durable := range []clock.Time{1, 2} {
		s := &canned{progress: replication.Progress{Self: 1, Vector: clock.Vector{{Origin: 1, Time: 1}}, OwnEnd: 1, Members: twoMembers(t)}}
		m := machineWithPeer(1, 2, "a", "b", s, nil)
		s.progress.Vector, s.progress.OwnEnd = clock.Vector{{Origin: 1, Time: durable}}, durable
		m.Receive(replication.Instant{Mono: 2, Wall: wallStart + 1000}, "b", replication.Heartbeat{Mono: 1, Vector: clock.Vector{{Origin: 1, Time: 2}}})
		rejected := replication.Reason(0)
		for _, e := range m.Effects() {
			if r, ok := e.(replication.Rejected); ok {
				rejected = r.Reason
			}
		}
		if want := map[clock.Time]replication.Reason{1: replication.Behind, 2: 0}[durable]; rejected != want {
			t.Errorf("own log durable up to %s: rejected for %s, want %s", durable, rejected, want)
		}
	}
}

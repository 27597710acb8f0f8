package replication

import "testing"

// The test delays the first messages from a peer, before any short round trip has been measured. p.heard.offset estimates how
// far the peer's clock is ahead, in milliseconds. It is unconfirmed while a late message could explain why that clock seems to
// be behind. A heartbeat's echo repeats the send time of the last heartbeat that the peer received, and so gives the round
// trip.
func TestNetworkDelayIsNotMistakenForClockOffset(t *testing.T) {
	t.Parallel()
	const hour = 3_600_000
	at := func(ms int64) Instant { return Instant{Mono: ms, Wall: ms} }
	for _, c := range []struct{ offset, delay, tolerance int64 }{
		{0, 9000, 0}, {0, 10, firstRTT}, {-3000, 10, firstRTT}, {3000, 10, firstRTT}, {-hour, 9000, 9000}, {hour, 9000, 9000},
	} {
		var p peer
		check := func(step string) {
			if deviation := p.heard.offset - c.offset; p.heard.unconfirmed || max(deviation, -deviation) > c.tolerance {
				t.Errorf("%+v, %s: offset %d, unconfirmed %v", c, step, p.heard.offset, p.heard.unconfirmed)
			}
		}
		p.open(0)
		if p.estimateOffset(at(c.delay), c.offset, false); !p.heard.unconfirmed {
			check("hello")
		}
		p.estimateOffset(at(c.delay), c.offset, true)
		check("reply")
		p.measure(at(c.delay), 0, c.offset, -1, 0)
		check("heartbeat without echo")
		p.measure(at(c.delay), 0, c.offset, 0, 0)
		check("heartbeat delayed on the way here")
		p.measure(at(2*c.delay), 2*c.delay, 2*c.delay+c.offset, c.delay, 0)
		check("heartbeat delayed on the way there")
	}
}

func TestOnlyCurrentOffsetsCount(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]PeerStatus{
		"measured":     {Connected: true},
		"disconnected": {},
		"never heard":  {Connected: true, Silent: -1},
		"idle":         {Connected: true, Idle: true},
		"unconfirmed":  {Connected: true, Unsure: true},
	} {
		if got := p.offsetIsCurrent(); got != (name == "measured") {
			t.Errorf("the offset of a peer that is %s counts: %v", name, got)
		}
	}
}

package mqtt

import (
	"maps"
	"math"
)

// suspension is the state of QoS 2 that the server keeps in memory while a client is away.
type suspension struct {
	held    releases          // of messages from the client
	flights map[uint16]flight // of messages to the client; nil when they are not known
	ends    int64             // when the session expires, in Unix milliseconds
}

// leftMost is how many clients may be away with a suspension. Without one, a message may be handled twice.
const leftMost = 10_000

// takeSuspension gives what the previous connection of the client left, if its session goes on. The caller holds Server.mu.
func (n *session) takeSuspension(clean bool) suspension {
	left, ok := n.server.left[n.key]
	delete(n.server.left, n.key)
	if !ok || clean || left.ends < n.server.clock.WallMs() {
		return suspension{held: releases{}}
	}
	return left
}

// continueFlights takes over the deliveries of the previous connection. When they are not known, as after a restart, every id that
// the client may hold counts as waiting for its release.
func (n *session) continueFlights(stored map[string]kept) {
	maps.Copy(n.byID, n.previous)
	for _, k := range stored {
		if n.previous == nil && (hasQoS2(k.Filters) || hasQoS2(k.Shared)) {
			for id := uint16(1); id <= sessionIDs; id++ {
				n.byID[id] = flight{state: awaitsPubcomp}
			}
		}
	}
}

func hasQoS2(filters map[string]byte) bool {
	for _, qos := range filters {
		if qos == 2 {
			return true
		}
	}
	return false
}

// suspend keeps the state of QoS 2 for the next connection of the client. The caller holds Server.mu.
func (n *session) suspend() {
	if n.expires == 0 || !n.outlives {
		return
	}
	s, now := n.server, n.server.clock.WallMs()
	left := suspension{held: n.held, flights: n.previous, ends: math.MaxInt64}
	if n.accepted {
		left.flights = n.unfinished()
	}
	if n.expires != forever {
		left.ends = now + int64(n.expires)*1000
	}
	needed := len(left.held) > 0 || len(left.flights) > 0
	for _, f := range n.feeds {
		needed = needed || hasQoS2(f.filters) // to know that nothing was under way
	}
	if needed && len(s.left) >= leftMost {
		maps.DeleteFunc(s.left, func(_ string, other suspension) bool { return other.ends < now })
	}
	if needed && len(s.left) < leftMost {
		s.left[n.key] = left
	}
}

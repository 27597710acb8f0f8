package replication

// This file estimates the offset of a peer's wall clock, and stores it in peer.heard. A message that was delayed on an
// overloaded machine makes its sender's clock appear to be behind. This location would then conclude that its own clock is
// ahead, and refuse writes. So a message that may be late corrects the offset only by the amount that its delay cannot explain.

// maxSampleDelay is the delay, in milliseconds, beyond which a message is too old to measure the sender's clock.
const maxSampleDelay = 1000

// measure takes the round trip and the clock offset from a heartbeat. mono and wall are the peer's clocks. echo is when this location
// sent the last heartbeat that the peer has received, or negative, and held is how long the peer waited before it replied.
func (p *peer) measure(now Instant, mono, wall, echo, held int64) {
	h := &p.heard
	h.mono, h.at = mono, now.Mono
	rtt := now.Mono - echo - held
	if echo < 0 || rtt < 0 {
		if !h.timed { // no round trip has been measured yet
			p.estimateOffset(now, wall, true)
		}
		return
	}
	if !h.timed || rtt < h.shortest {
		h.shortest = rtt
	}
	// A round trip that is not much longer than the shortest one gives the offset. A slower one only bounds it.
	if rtt <= min(h.shortest, maxSampleDelay)+maxSampleDelay {
		h.offset = wall + rtt/2 - now.Wall
	} else {
		h.clampOffset(wall-now.Wall, rtt)
	}
	if h.timed {
		rtt = (7*h.rtt + rtt + 4) / 8
	}
	h.rtt, h.timed, h.unconfirmed = rtt, true, false
}

// estimateOffset takes the clock offset from a message without a round trip. A reply to a hello is no older than the session. Any
// other message may be arbitrarily old: if its clock seems to be behind, the offset stays unchanged until a reply confirms that.
func (p *peer) estimateOffset(now Instant, wall int64, isReply bool) {
	h := &p.heard
	apparent, maxDelay := wall-now.Wall, now.Mono-p.opened
	h.unconfirmed = !isReply && apparent < -maxSampleDelay
	switch {
	case h.unconfirmed:
	case isReply && maxDelay > maxSampleDelay:
		h.clampOffset(apparent, maxDelay)
	default:
		h.offset = apparent + h.roundTrip()/2
	}
}

// clampOffset moves the offset into the range that a message with a delay of up to maxDelay allows.
func (h *heard) clampOffset(apparent, maxDelay int64) {
	h.offset = min(max(h.offset, apparent), apparent+maxDelay)
}

// offsetIsCurrent reports whether a peer's offset may be used to judge whether this location's clock is wrong. Silent is negative if
// the peer was never heard, Idle means that heartbeats are suspended, and Unsure that the offset awaits confirmation.
func (p *PeerStatus) offsetIsCurrent() bool {
	return p.Connected && p.Silent >= 0 && !p.Idle && !p.Unsure
}

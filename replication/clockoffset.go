package replication

// A message carries the wall clock of its sender. If it has waited on an overloaded machine, that clock seems to be behind, and this
// location would take its own clock to be ahead and refuse writes. So a message that may be late corrects the offset only by the
// amount that its delay cannot explain.

// lateAfter is the delay, in milliseconds, from which a message is no measurement of the sender's clock.
const lateAfter = 1000

// measure takes the round trip and the clock offset from a heartbeat.
func (p *peer) measure(now Instant, mono, wall, echo, held int64) {
	h := &p.heard
	h.mono, h.at = mono, now.Mono
	rtt := now.Mono - echo - held
	if echo < 0 || rtt < 0 {
		if !h.timed {
			p.estimateOffset(now, wall, true)
		}
		return
	}
	if !h.timed || rtt < h.shortest {
		h.shortest = rtt
	}
	if rtt <= min(h.shortest, lateAfter)+lateAfter {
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
// other message may be arbitrarily old, so the reply must confirm a clock that seems to be behind.
func (p *peer) estimateOffset(now Instant, wall int64, isReply bool) {
	h := &p.heard
	apparent, maxDelay := wall-now.Wall, now.Mono-p.opened
	h.unconfirmed = !isReply && apparent < -lateAfter
	switch {
	case h.unconfirmed:
	case isReply && maxDelay > lateAfter:
		h.clampOffset(apparent, maxDelay)
	default:
		h.offset = apparent + h.roundTrip()/2
	}
}

// clampOffset moves the offset into the range that a message with a delay of up to maxDelay allows.
func (h *heard) clampOffset(apparent, maxDelay int64) {
	h.offset = min(max(h.offset, apparent), apparent+maxDelay)
}

// offsetIsCurrent reports whether a peer's offset may be used to judge whether this location's clock is wrong.
func (p *PeerStatus) offsetIsCurrent() bool {
	return p.Connected && p.Silent >= 0 && !p.Idle && !p.Unsure
}

package replication

// Intervals of beats, in milliseconds.
const (
	busySilence            = 100   // silence on a busy link before a beat
	busyMaxInterval        = 250   // between beats on a link that carries entries continuously
	busyWindow             = 1000  // window for busyBatches, and how long a link then counts as busy
	beatQuiescent          = 2000  // between beats in a quiescent fabric; beatIdle applies otherwise
	fullVectorInterval     = 10000 // between full vectors
	evictionVectorInterval = 1000  // between full vectors during evictions, which need to know what each member has
)

// busyBatches is the number of batches that make a link busy. With fewer, beats would be
// most of its traffic.
const busyBatches = 5

// beats is the state of the beats to one neighbour. A Beat is the compact heartbeat of a fabric with planned links, where each member
// links to only a few neighbours. It carries claims, the members' summaries of their progress (claims.go).
type beats struct {
	peerInterval int64 // milliseconds within which the peer promised its next beat
	ownInterval  int64 // milliseconds within which this location promised the peer its next beat
	sentAt       int64 // when entries were last sent
	batches      int   // batches sent since windowStart
	windowStart  int64
	busyUntil    int64
	fullVectorAt int64 // when the full vector was last sent
	urgent       bool  // claims must be forwarded immediately
	confirm      bool  // the peer awaits confirmation of its follow list: the logs that it wants forwarded (follow.go)
}

// nextBeat returns when the next beat to a ready peer is due.
func nextBeat(m *Machine, p *peer) int64 {
	b := &p.beats
	switch {
	case b.urgent, b.confirm:
		return p.beatAt + beatEager
	case m.now.Mono < b.busyUntil:
		return min(max(p.beatAt, b.sentAt)+busySilence, p.beatAt+busyMaxInterval)
	}
	return p.beatAt + min(b.ownInterval, idleBeatInterval(m))
}

// recordBatchSent counts a batch to a peer, and marks the link busy if batches are frequent.
func recordBatchSent(m *Machine, p *peer) {
	b, now := &p.beats, m.now.Mono
	if now-b.windowStart >= busyWindow {
		b.batches, b.windowStart = 0, now
	}
	b.sentAt = now
	if b.batches++; b.batches < busyBatches || m.cfg.OneProcess {
		return
	}
	if now >= b.busyUntil {
		m.beatsAt = 0 // recompute when beats are due
	}
	b.batches, b.windowStart, b.busyUntil = 0, now, now+busyWindow
}

// idleBeatInterval returns the time between beats on a link that is not busy.
func idleBeatInterval(m *Machine) int64 {
	if quiescent(m) {
		return beatQuiescent
	}
	return paced(m, beatIdle)
}

// quiescent reports whether nothing changes in the fabric and no caller waits for claims.
func quiescent(m *Machine) bool { return sparse(m) && m.progress.Quiet && len(m.wants.list) == 0 }

// sendBeat sends a neighbour proof of liveness, the answer to its request, and pending claims.
func sendBeat(m *Machine, p *peer) {
	b := &p.beats
	vectorInterval := int64(fullVectorInterval)
	if len(m.evict.leaving) > 0 {
		vectorInterval = evictionVectorInterval
	}
	changed := p.beatVer != m.assess.version
	fullVector := p.eager.answer || changed && (m.now.Mono < p.eager.until || m.now.Mono-b.fullVectorAt >= vectorInterval)
	b.ownInterval = idleBeatInterval(m)
	if m.now.Mono < b.busyUntil {
		b.ownInterval = busySilence
	}
	msg := Beat{
		Wall: m.now.Wall, Mono: m.now.Mono + m.cfg.monoOffset(), Echo: -1, Credit: p.in.credit(), Within: uint32(b.ownInterval), Follows: p.out.version,
		End: m.progress.OwnEnd, Joining: m.joining() || m.sink.active, Ask: m.asks(p), Whole: fullVector, Claims: claimsFor(m, p),
	}
	if p.heard.mono >= 0 {
		msg.Echo, msg.Held = p.heard.mono, m.now.Mono-p.heard.at
	}
	if fullVector {
		msg.Vector, b.fullVectorAt, p.beatVer = m.progress.Vector, m.now.Mono, m.assess.version
	}
	p.beatAt, b.urgent, b.confirm = m.now.Mono, false, false
	m.send(p, msg)
}

// dueSoon reports whether a beat may be sent early, together with others. Batching reduces
// the wakeups of a location with many neighbours.
func dueSoon(m *Machine, p *peer) bool {
	due := m.beatDue(p)
	return !p.eager.asking && m.now.Mono >= due-(due-p.beatAt)/4
}

// idleAfterBeat reports whether a beat left nothing to do before the next scheduled wakeup.
// That is true of most beats when there are many neighbours.
func idleAfterBeat(m *Machine) bool {
	return sparse(m) && m.now.Mono < m.sleep && !m.routes.heardAgain && !m.unsent && !m.routes.followsPending &&
		(len(m.wants.list) == 0 || !m.wants.dirty)
}

func onBeat(m *Machine, p *peer, b Beat) {
	m.count.Heartbeats++
	for i := range b.Claims {
		onClaim(m, &b.Claims[i])
	}
	if b.Mono <= p.heard.mono {
		return // reordered or duplicated
	}
	if b.Whole {
		if !m.ownLogHolds(p, b.Vector.At(m.cfg.Self)) {
			return
		}
		p.heard.vector, p.heard.end = b.Vector, b.End
		offered(m, p)
		m.sleep = 0
	}
	b.Echo -= m.cfg.monoOffset()
	p.measure(m.now, b.Mono, b.Wall, b.Echo, b.Held)
	p.beats.peerInterval, p.follows.confirmed = max(int64(b.Within), busySilence), b.Follows
	m.routes.followsPending = m.routes.followsPending || p.follows.confirmed != p.follows.version && !b.Joining && (m.routes.resendAt == 0 || m.now.Mono >= followsDue(m, p))
	m.setJoining(p, b.Joining, p.heard.vector)
	m.routes.heardAgain = m.routes.heardAgain || !p.follows.alive && mayFeed(p)
	p.out.credit(b.Credit)
	m.unsent = m.unsent || p.out.due
	if o := m.known(p.origin); o != nil && !p.joining {
		o.said.at = m.now.Mono
		if b.Echo >= p.opened && b.Echo <= m.now.Mono {
			o.fresh.heard(logEnd{b.Echo, b.End})
			o.fresh.applied(m.progress.Vector.At(o.id))
			m.wants.dirty = true
		}
	}
	if b.Ask {
		m.asked(p)
	}
}

package replication

// Spans of beats, in milliseconds.
const (
	beatSteady = 100   // of silence on a busy link, until a beat
	beatBehind = 250   // between beats on a link over which entries pass all the time
	steadyFor  = 1000  // a link is busy for so long after it has carried steadyBatches within this span
	beatRest   = 2000  // between beats on other links in a fabric at rest, else beatIdle
	wholeEvery = 10000 // between whole vectors
	wholeSoon  = 1000  // the same while evictions are under way, for which locations must know who has what
)

// steadyBatches are how many batches make a link busy. With fewer, beats would be most of what it carries.
const steadyBatches = 5

// beats is what passes between two neighbours in a fabric with planned links, in
// place of heartbeats.
type beats struct {
	within   int64 // after so many milliseconds the peer says something again
	promised int64 // the same that the peer was told
	sentAt   int64 // when entries were last sent
	batches  int   // sent since countAt
	countAt  int64
	busyTill int64
	wholeAt  int64 // when the whole vector was last sent
	hurry    bool  // there are claims to be passed on at once
	confirm  bool  // the peer waits to hear that its list of logs came
}

// nextBeat is when the next beat to a ready peer is due.
func nextBeat(m *Machine, p *peer) int64 {
	b := &p.beats
	switch {
	case b.hurry, b.confirm:
		return p.beatAt + beatEager
	case m.now.Mono < b.busyTill:
		return min(max(p.beatAt, b.sentAt)+beatSteady, p.beatAt+beatBehind)
	}
	return p.beatAt + min(b.promised, calm(m))
}

// carried notes that a batch was sent to a peer.
func carried(m *Machine, p *peer) {
	b, now := &p.beats, m.now.Mono
	if now-b.countAt >= steadyFor {
		b.batches, b.countAt = 0, now
	}
	b.sentAt = now
	if b.batches++; b.batches < steadyBatches || m.cfg.OneProcess {
		return
	}
	if now >= b.busyTill {
		m.beatsAt = 0
	}
	b.batches, b.countAt, b.busyTill = 0, now, now+steadyFor
}

// calm is the time between beats on a link that is not busy.
func calm(m *Machine) int64 {
	if rested(m) {
		return beatRest
	}
	return paced(m, beatIdle)
}

// rested tells that nothing changes in the fabric, and nobody waits for what others claim.
func rested(m *Machine) bool { return sparse(m) && m.progress.Quiet && len(m.wants.list) == 0 }

// beatTo tells a neighbour that this location lives, what it was asked, and the
// claims of others that it waits for.
func beatTo(m *Machine, p *peer) {
	b := &p.beats
	span := int64(wholeEvery)
	if len(m.evict.leaving) > 0 {
		span = wholeSoon
	}
	changed := p.beatVer != m.assess.version
	whole := p.eager.answer || changed && (m.now.Mono < p.eager.until || m.now.Mono-b.wholeAt >= span)
	b.promised = calm(m)
	if m.now.Mono < b.busyTill {
		b.promised = beatSteady
	}
	msg := Beat{
		Wall: m.now.Wall, Mono: m.now.Mono, Echo: -1, Credit: p.in.credit(), Within: uint32(b.promised), Follows: p.out.version,
		End: m.progress.OwnEnd, Joining: m.joining() || m.sink.active, Ask: m.asks(p), Whole: whole, Claims: claimsFor(m, p),
	}
	if p.heard.mono >= 0 {
		msg.Echo, msg.Held = p.heard.mono, m.now.Mono-p.heard.at
	}
	if whole {
		msg.Vector, b.wholeAt, p.beatVer = m.progress.Vector, m.now.Mono, m.assess.version
	}
	p.beatAt, b.hurry, b.confirm = m.now.Mono, false, false
	m.send(p, msg)
}

// soonDue tells whether a beat can go a little earlier, with those to others: a location with many neighbours then has less often something to do.
func soonDue(m *Machine, p *peer) bool {
	due := m.beatDue(p)
	return !p.eager.asking && m.now.Mono >= due-(due-p.beatAt)/4
}

// calmAfterBeat tells that a beat has brought nothing to act upon before the machine wants to be called. With many neighbours most are so.
func calmAfterBeat(m *Machine) bool {
	return sparse(m) && m.now.Mono < m.sleep && !m.routes.heardAgain && !m.unsent && !m.routes.telling &&
		(len(m.wants.list) == 0 || !m.wants.dirty)
}

func onBeat(m *Machine, p *peer, b Beat) {
	m.count.Heartbeats++
	for i := range b.Claims {
		onClaim(m, &b.Claims[i])
	}
	if b.Mono <= p.heard.mono {
		return // overtaken, or came twice
	}
	if b.Whole {
		if !m.ownLogHolds(p, b.Vector.At(m.cfg.Self)) {
			return
		}
		p.heard.vector, p.heard.end = b.Vector, b.End
		offered(m, p)
		m.sleep = 0
	}
	p.heard.measure(m.now, b.Mono, b.Wall, b.Echo, b.Held)
	p.beats.within, p.follows.taken = max(int64(b.Within), beatSteady), b.Follows
	m.routes.telling = m.routes.telling || p.follows.taken != p.follows.version && !b.Joining && (m.routes.tellAt == 0 || m.now.Mono >= followsDue(m, p))
	m.setJoining(p, b.Joining, p.heard.vector)
	m.routes.heardAgain = m.routes.heardAgain || !p.follows.alive && mayFeed(p)
	p.out.credit(b.Credit)
	m.unsent = m.unsent || p.out.due
	if o := m.known(p.origin); o != nil && !p.joining {
		o.said.at = m.now.Mono
		if b.Echo >= p.opened && b.Echo <= m.now.Mono {
			o.fresh.heard(answered{b.Echo, b.End})
			o.fresh.applied(m.progress.Vector.At(o.id))
			m.wants.dirty = true
		}
	}
	if b.Ask {
		m.asked(p)
	}
}

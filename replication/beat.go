package replication

// Each location of a fabric (a member) appends its writes to its own log, and applies the logs of all others. With many members, a full
// mesh needs too many links, and a version vector in every heartbeat too many bytes. Such a fabric is sparse: each member links to a few
// neighbours, which relay the logs of the rest. This file schedules, sends and handles the compact heartbeats ("beats") on those links.
//
// Besides showing that its sender is alive, a beat does two jobs:
//   - It relays claims, which mostly stand in for version vectors. A claim is one member's short progress report, such as "I have
//     applied every log up to 12:00:07" (claims.go).
//   - It acknowledges the receiver's follow list, which names the logs that the receiver wants relayed by the sender (follow.go).
//
// Throughout, m is this location's replication state machine, p is a neighbour, and m.now.Mono is the monotonic clock in milliseconds.

// Heartbeat intervals, in milliseconds.
const (
	busyBeatDelay          = 100   // silence on a busy link before a beat
	busyMaxInterval        = 250   // between beats on a link that carries entries continuously
	busyWindow             = 1000  // window for minBusyBatches, and how long a link then counts as busy
	quiescentBeatInterval  = 2000  // between beats in a quiescent fabric; beatIdle applies otherwise
	fullVectorInterval     = 10000 // between full vectors
	evictionVectorInterval = 1000  // between full vectors while a member is being removed, which requires knowing what each member has
)

// minBusyBatches is the number of batches that make a link busy. With fewer, beats would be
// most of its traffic.
const minBusyBatches = 5

// beats is the state of the beats to one neighbour.
type beats struct {
	peerInterval  int64 // milliseconds within which the peer promised its next beat
	ownInterval   int64 // milliseconds within which this location promised the peer its next beat
	entriesSentAt int64 // when entries were last sent
	batches       int   // batches sent since windowStart
	windowStart   int64
	busyUntil     int64
	fullVectorAt  int64 // when the full vector was last sent
	urgent        bool  // claims must be forwarded immediately
	followAckDue  bool  // the peer awaits confirmation of its follow list
}

// nextBeat returns when the next beat is due, for a peer that has completed its handshake.
func nextBeat(m *Machine, p *peer) int64 {
	b := &p.beats
	switch {
	case b.urgent, b.followAckDue:
		return p.beatAt + beatEager // the minimum interval between beats
	case m.now.Mono < b.busyUntil:
		return min(max(p.beatAt, b.entriesSentAt)+busyBeatDelay, p.beatAt+busyMaxInterval)
	}
	return p.beatAt + min(b.ownInterval, idleBeatInterval(m))
}

// recordBatchSent counts a batch of log entries to a peer, and marks the link busy if batches are frequent.
func recordBatchSent(m *Machine, p *peer) {
	b, now := &p.beats, m.now.Mono
	if now-b.windowStart >= busyWindow {
		b.batches, b.windowStart = 0, now
	}
	b.entriesSentAt = now
	if b.batches++; b.batches < minBusyBatches || m.cfg.OneProcess {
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
		return quiescentBeatInterval
	}
	return paced(m, beatIdle) // paced lengthens an interval if all locations share one process
}

// quiescent reports whether nothing changes in a sparse fabric and no caller waits for other members.
// m.wants holds those waits, such as that of a read with a bound on staleness.
func quiescent(m *Machine) bool { return sparse(m) && m.progress.Quiet && len(m.wants.list) == 0 }

// sendBeat sends a neighbour a heartbeat with the claims that are queued for it. The message also says where this location's
// log ends (End), promises the time to the next beat (Within), confirms the neighbour's follow list (Follows), and may request
// an immediate reply (Ask).
func sendBeat(m *Machine, p *peer) {
	b := &p.beats
	vectorInterval := int64(fullVectorInterval)
	if len(m.evict.leaving) > 0 {
		vectorInterval = evictionVectorInterval
	}
	// The full version vector is large, so a beat includes it (Whole) only in reply to a request, or if it has changed since it
	// was last sent. Changes are sent once per vectorInterval, but without that limit for a while after a request.
	vectorChanged := p.beatVer != m.assess.version
	replyDue, recentlyAsked := p.eager.answer, m.now.Mono < p.eager.until
	fullVector := replyDue || vectorChanged && (recentlyAsked || m.now.Mono-b.fullVectorAt >= vectorInterval)
	b.ownInterval = idleBeatInterval(m)
	if m.now.Mono < b.busyUntil {
		b.ownInterval = busyBeatDelay
	}
	receivingSnapshot := m.sink.active
	msg := Beat{
		Wall: m.now.Wall, Mono: m.now.Mono + m.cfg.monoOffset(), Echo: -1, Credit: p.in.credit(), Within: uint32(b.ownInterval), Follows: p.out.version,
		End: m.progress.OwnEnd, Joining: m.joining() || receivingSnapshot, Ask: m.asks(p), Whole: fullVector, Claims: claimsFor(m, p),
		Confirm: wantsConfirmation(m, p),
	}
	// Echo the timestamp of the neighbour's last beat and the time since it arrived, so that the neighbour can compute the round trip.
	if p.heard.mono >= 0 {
		msg.Echo, msg.Held = p.heard.mono, m.now.Mono-p.heard.at
	}
	if fullVector {
		msg.Vector, b.fullVectorAt, p.beatVer = m.progress.Vector, m.now.Mono, m.assess.version
	}
	p.beatAt, b.urgent, b.followAckDue = m.now.Mono, false, false
	m.send(p, msg)
}

// dueSoon reports whether a beat may be sent early, together with others. Batching reduces
// the wakeups of a location with many neighbours.
func dueSoon(m *Machine, p *peer) bool {
	due := m.beatDue(p)
	return !p.eager.asking && m.now.Mono >= due-(due-p.beatAt)/4
}

// idleAfterBeat reports whether a received beat left nothing to do before the next scheduled wakeup (m.sleep). That is true of
// most beats when there are many neighbours. The exceptions are a beat that revives a silent neighbour, unblocks unsent entries,
// calls for resending a follow list, or may satisfy a waiting caller.
func idleAfterBeat(m *Machine) bool {
	return sparse(m) && m.now.Mono < m.sleep && !m.routes.peerRevived && !m.unsent && !m.routes.followsPending &&
		(len(m.wants.list) == 0 || !m.wants.dirty) && len(m.confirm.list) == 0
}

// onBeat handles a neighbour's beat: its claims, version vector, clock readings and flow-control credit. sendBeat explains the fields.
func onBeat(m *Machine, p *peer, b Beat) {
	m.count.Heartbeats++
	for i := range b.Claims {
		onClaim(m, &b.Claims[i])
	}
	if b.Mono <= p.heard.mono {
		return // reordered or duplicated
	}
	// A full version vector shows in which logs the neighbour is ahead, and those are flagged for repair. If it is ahead in this
	// location's own log, the local disk was rolled back, and this location must stop replicating.
	if b.Whole {
		if !m.ownLogHolds(p, b.Vector.At(m.cfg.Self)) {
			return
		}
		p.heard.vector, p.heard.end = b.Vector, b.End
		offered(m, p)
		m.sleep = 0 // recompute the next wakeup
	}
	// Undo the offset that sendBeat adds. If the fabric has moved here from another machine, echoes of that machine's clock become
	// negative, and are ignored.
	b.Echo -= m.cfg.monoOffset()
	p.measure(m.now, b.Mono, b.Wall, b.Echo, b.Held) // updates the round-trip time and the clock offset
	p.beats.peerInterval, p.follows.confirmed = max(int64(b.Within), busyBeatDelay), b.Follows
	// The follow list may have to be sent again if the neighbour has not confirmed its latest version.
	unconfirmed := p.follows.confirmed != p.follows.version
	m.routes.followsPending = m.routes.followsPending || unconfirmed && !b.Joining && (m.routes.resendAt == 0 || m.now.Mono >= followResendAt(m, p))
	m.setJoining(p, b.Joining, p.heard.vector)
	// Record whether a silent neighbour is back and can forward logs again.
	m.routes.peerRevived = m.routes.peerRevived || !p.follows.alive && mayFeed(p)
	p.out.credit(b.Credit)
	m.unsent = m.unsent || p.out.due // the new credit may unblock queued entries
	if sender := m.known(p.origin); sender != nil && !p.joining {
		sender.said.at = m.now.Mono // when it was last heard
		// Bound the staleness of the local copy without comparing clocks. The neighbour sent this beat after it got the one that left here
		// at b.Echo. So once its log is applied up to b.End, this location has all that the log held at the local time b.Echo.
		echoesThisSession := b.Echo >= p.opened && b.Echo <= m.now.Mono
		if echoesThisSession {
			noteEcho(sender, p, b.Echo)
			sender.fresh.heard(logEnd{b.Echo, b.End})
			sender.fresh.applied(m.progress.Vector.At(sender.id))
			m.wants.dirty = true // waiting reads must be checked again
		}
	}
	if b.Ask {
		m.asked(p) // schedules an immediate reply
	}
}

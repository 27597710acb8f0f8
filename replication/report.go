package replication

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// claim is what a location said of itself at one moment.
type claim struct {
	vector  clock.Vector // what it has; in a fabric with planned links, in its place:
	floor   clock.Time   // it has all entries that are stamped up to here,
	lags    []clock.Row  // but for these logs, of which it has less
	newest  clock.Time   // no entry that it has is stamped above this
	vouched clock.Time
	end     clock.Time // of its own log, then
}

// same tells whether two claims say the same of what is had.
func (c *claim) same(d *claim) bool {
	return c.floor == d.floor && slices.Equal(c.lags, d.lags) && c.vector.Equal(d.vector)
}

// waitingClaims keeps the claims that do not count yet: the first, so that it
// does count once what it speaks of is here, however fast newer ones come,
// and the newest, which then takes its place.
type waitingClaims struct {
	first, newest claim
	n             int // 0, 1 or 2
}

func (w *waitingClaims) push(c claim) {
	if w.n == 0 {
		w.first, w.n = c, 1
		return
	}
	w.newest, w.n = c, 2
}

func (w *waitingClaims) pop() {
	w.first, w.newest = w.newest, claim{}
	w.n--
}

// statement is what counts of an origin's claims. The report rule: a claim
// counts only when its author's own log has been applied here up to where he
// made it. Otherwise an older entry of his, concurrent to what is folded on
// the claim, could still be on its way.
//
// It also makes newcomers safe. If the entry by which one joined is not here,
// the claim of the anchor that wrote it was made before; so all that the claim
// holds was seen by that entry, and every snapshot with the entry has it.
type statement struct {
	counted claim      // the last one that counts
	vouched clock.Time // counted
	newest  claim      // the last one, counted or not
	at      int64      // when its author was last heard himself
	waiting waitingClaims
	passing Claim // the newest one that came down the tree of its author's log
	// relayedAt is when a new claim last came over more than one other location.
	relayedAt int64
	// aliveAt is the last other sign of life: a relayed claim in a full mesh, or any message while the member copies the fabric.
	aliveAt int64
	// echo is the time of the last request to confirm that the author has echoed on a direct link.
	echo int64
}

// assessment is what is known of all members together.
type assessment struct {
	dirty     bool
	stands    bool // this location is in the table of members
	at        int64
	version   uint64 // of the durable vector; grows with it
	seen      uint64 // version at the last assessment
	stable    clock.Vector
	watermark clock.Time
}

func (m *Machine) onHeartbeat(p *peer, h Heartbeat) {
	m.count.Heartbeats++
	if h.Mono <= p.heard.mono {
		return // overtaken, or came twice
	}
	if !m.ownLogHolds(p, h.Vector.At(m.cfg.Self)) {
		return
	}
	p.heard.vector, p.heard.end, p.idle.received = h.Vector, h.End, h.Idle
	offered(m, p)
	m.setJoining(p, h.Joining, h.Vector)
	if sparse(m) && !h.Joining && p.out.version == 0 && p.out.feed(m.cfg.Self) == nil {
		rewind(m, p, m.cfg.Self, h.Vector.At(m.cfg.Self)) // in a full mesh, as it sees it, logs come without asking
	}
	p.out.credit(h.Credit)
	m.unsent = m.unsent || p.out.due
	h.Echo -= m.cfg.monoOffset()
	p.measure(m.now, h.Mono, h.Wall, h.Echo, h.Held)
	if o := m.known(p.origin); o != nil && !p.joining {
		o.said.at = m.now.Mono
		m.hear(o, claim{vector: h.Vector, vouched: h.Vouched, end: h.End})
		if h.Echo >= p.opened && h.Echo <= m.now.Mono {
			noteEcho(o, p, h.Echo)
			o.fresh.heard(logEnd{h.Echo, h.End})
			o.fresh.applied(m.progress.Vector.At(o.id))
		}
	}
	if h.Ask {
		m.asked(p)
	}
	p.deaf.note(&h, m.now.Mono)
	for _, id := range h.Deaf {
		if o := m.known(id); o != nil && o.said.newest.vouched > 0 && id != p.origin {
			m.passOn(p, o)
		}
	}
}

// passed is a claim that was passed on to a peer.
type passed struct {
	origin  clock.Origin
	vouched clock.Time
	at      int64
}

// passOn tells a peer what another last said; the same again only after a
// while, in case it was lost.
func (m *Machine) passOn(p *peer, o *origin) {
	c := o.said.newest
	if c.floor != 0 {
		return // it is no vector, and goes its own way
	}
	i := slices.IndexFunc(p.passed, func(x passed) bool { return x.origin == o.id })
	switch {
	case i < 0:
		p.passed = append(p.passed, passed{o.id, c.vouched, m.now.Mono})
	case p.passed[i].vouched == c.vouched && m.now.Mono-p.passed[i].at < passAgain:
		return
	default:
		p.passed[i].vouched, p.passed[i].at = c.vouched, m.now.Mono
	}
	m.send(p, Said{o.id, c.vouched, c.end, c.vector})
}

// hear takes a claim. One that speaks of less than an earlier one does not count: the disk of its author was set back, and entries that he
// does not know any more may be on their way, with stamps below what he vouches for now.
func (m *Machine) hear(o *origin, c claim) {
	o.seek = feederSearch{since: m.now.Mono}
	if c.end < o.said.newest.end {
		return
	}
	o.said.newest = c
	o.said.waiting.push(c)
	m.assess.dirty, m.wants.dirty = true, true
	m.sleep = min(m.sleep, m.assess.at+assessPause(m))
}

// onSaid takes a claim that came by way of another. It is as good as heard from
// its author; what he vouches for only grows, which tells the newer one.
func (m *Machine) onSaid(p *peer, s Said) {
	if o := m.known(s.Origin); o != nil && o.id != m.cfg.Self && s.Vouched > o.said.newest.vouched {
		noteRelay(m, p, o)
		o.said.aliveAt = m.now.Mono
		m.hear(o, claim{vector: s.Vector, vouched: s.Vouched, end: s.End})
	}
}

// deaf lists the members that are not heard.
func (m *Machine) deaf() []clock.Origin {
	const most = 256
	var out []clock.Origin
	for _, o := range m.origins {
		if counted(o) && o.id != m.cfg.Self && (m.now.Mono-o.said.at >= allowedSilence(m.session(o.id), m.now.Mono) || disconnected(m, o)) && len(out) < most {
			out = append(out, o.id)
		}
	}
	return out
}

// assessReports counts what can be counted now, and finds the stable point and
// the watermark anew, at most each few milliseconds.
func (m *Machine) assessReports() {
	a := &m.assess
	if !a.dirty || a.at != 0 && m.now.Mono-a.at < assessPause(m) || m.joining() || m.sink.active {
		return
	}
	if m.progress.Founders != nil {
		a.dirty, a.at = false, m.now.Mono // a founder that is not known here may lack anything, and write at any time
		return
	}
	moved := a.version != a.seen
	a.dirty, a.at, a.seen = false, m.now.Mono, a.version
	for _, o := range m.origins {
		moved = m.countClaims(o) || moved
	}
	if moved { // else only what is vouched for has
		m.findStable()
	}
	m.findWatermark()
}

func assessPause(m *Machine) int64 {
	switch {
	case quiescent(m):
		return claimIdleInterval / 2
	case sparse(m) && len(m.wants.list) == 0:
		return paced(m, assessRare) // many members claim something once a second
	}
	return max(assessEvery, int64(len(m.peers)))
}

// countClaims tells whether a counted vector has changed.
func (m *Machine) countClaims(o *origin) (moved bool) {
	s := &o.said
	for s.waiting.n > 0 && m.within(m.progress.Vector, clock.Row{Origin: o.id, Time: s.waiting.first.end}) {
		moved = moved || !s.counted.same(&s.waiting.first)
		s.counted, s.vouched = s.waiting.first, max(s.vouched, s.waiting.first.vouched)
		s.waiting.pop()
	}
	return moved
}

// findStable takes the minimum over all counted members. Closed members' logs
// are stable to their end once the entry that ended them is.
func (m *Machine) findStable() {
	out := m.progress.Vector.Clone()
	for _, o := range m.origins {
		if counted(o) && o.id != m.cfg.Self && o.said.counted.floor == 0 {
			out = lower(out, o.said.counted.vector)
		}
	}
	out = lowerToFloors(m, out)
	for _, mem := range m.progress.Members.Closed() {
		if out.Covers(mem.Closed) || m.assess.stable.Covers(mem.Closed) {
			out = out.With(mem.Origin, mem.End)
		}
	}
	if m.assess.stable.Dominates(out) {
		return
	}
	m.assess.stable, m.wants.dirty = m.assess.stable.Max(out), true
	m.emit(SetStable{m.assess.stable})
}

// lower is the pointwise minimum, made in place of v.
func lower(v, w clock.Vector) clock.Vector {
	n, j := 0, 0
	for _, row := range v {
		for j < len(w) && w[j].Origin < row.Origin {
			j++
		}
		if j < len(w) && w[j].Origin == row.Origin {
			v[n] = clock.Row{Origin: row.Origin, Time: min(row.Time, w[j].Time)}
			n++
		}
	}
	return v[:n]
}

func counted(o *origin) bool { return o.state == member.Joined || o.state == member.Evicting }

// findWatermark takes the minimum of what the members that may write have
// vouched for. A newcomer writes nothing before the stamp by which it joined.
func (m *Machine) findWatermark() {
	w := m.progress.Vouched
	for _, o := range m.origins {
		if counted(o) && o.id != m.cfg.Self {
			w = min(w, completeThrough(m, o))
		}
	}
	if w > m.assess.watermark {
		m.assess.watermark = w
		m.emit(SetWatermark{w})
	}
}

// beat says hello, heartbeats and credit, to whom and when they are due.
func (m *Machine) beat() {
	if m.now.Mono < m.beatsAt {
		return
	}
	read := makeClaim(m)
	if m.rejected.Reason != 0 {
		return
	}
	var deaf []clock.Origin
	together := sparse(m) && slices.ContainsFunc(m.peers, func(p *peer) bool { return p.ready && m.now.Mono >= m.beatDue(p) })
	waits := len(m.wants.list)+len(m.confirm.list) > 0 || m.now.Mono < m.wants.freshUntil
	changesMembers := m.joining() || m.sink.active || m.progress.Founders != nil || len(m.evict.leaving) > 0
	idle := m.cfg.SuspendIdle && m.progress.Quiet && !sparse(m) && !waits && !changesMembers
	for _, p := range m.peers {
		p.considerSuspension(idle, m.progress.Vector)
		if p.up && !p.hellos.greeted && p.refused == 0 && m.now.Mono-p.hellos.at >= helloEvery {
			m.hello(p)
		}
		if !p.ready {
			continue
		}
		m.giveCredit(p)
		if m.now.Mono < m.beatDue(p) && !(together && dueSoon(m, p)) {
			continue
		}
		if !read {
			m.observe(m.store.Progress()) // what is vouched for moves with the clock alone
			if m.rejected.Reason != 0 {
				return
			}
			if read = true; !sparse(m) {
				deaf = m.deaf()
			}
		}
		if sparse(m) {
			sendBeat(m, p)
		} else {
			m.heartbeat(p, deaf)
		}
	}
	m.beatsAt = 0
	if sparse(m) && len(m.wants.list) == 0 && !m.joining() && !m.sink.active && !slices.ContainsFunc(m.peers, func(p *peer) bool { return toldOfChanges(m, p) }) {
		m.beatsAt = beatsDue(m)
	}
}

// toldOfChanges tells whether a peer gets a heartbeat earlier when the vector here has changed.
func toldOfChanges(m *Machine, p *peer) bool {
	return p.ready && m.now.Mono < p.eager.until
}

// beatsDue is when the next heartbeat, hello or claim is due.
func beatsDue(m *Machine) int64 {
	if m.beatsAt != 0 {
		return m.beatsAt
	}
	next := int64(math.MaxInt64)
	if sparse(m) && !m.joining() && !m.sink.active {
		next = claimDue(m)
	}
	for _, p := range m.peers {
		if p.ready {
			next = min(next, m.beatDue(p))
		}
		if p.up && !p.hellos.greeted && p.refused == 0 {
			next = min(next, p.hellos.at+helloEvery)
		}
	}
	return next
}

// beatDue is when the next heartbeat to a ready peer is due.
func (m *Machine) beatDue(p *peer) int64 {
	changed := p.beatVer != m.assess.version
	switch {
	case p.eager.answer, changed && m.now.Mono < p.eager.until:
		return p.beatAt + beatEager
	case mustAskDeputy(m, p):
		return max(p.beatAt+beatEager, m.confirm.list[0].after)
	case p.eager.asking && len(m.wants.list) > 0:
		return max(p.beatAt+beatEager, p.eager.from)
	case sparse(m):
		return nextBeat(m, p)
	case changed:
		return p.beatAt + max(beatBusy, int64(len(m.peers))*beatShare)
	case p.idle.agreed():
		return nextIdleReport(p.beatAt)
	}
	return p.beatAt + beatIdle
}

func (m *Machine) heartbeat(p *peer, deaf []clock.Origin) {
	p.beatAt, p.beatVer = m.now.Mono, m.assess.version
	idle := p.idle.announce(m.now.Mono, len(deaf) == 0)
	if m.now.Mono-p.deafAt < beatIdle {
		deaf = nil // all others are asked, too, each at its own time
	} else if len(deaf) > 0 {
		p.deafAt = m.now.Mono
	}
	h := Heartbeat{
		Vector: m.progress.Vector, Vouched: m.progress.Vouched, End: m.progress.OwnEnd,
		Wall: m.now.Wall, Mono: m.now.Mono + m.cfg.monoOffset(), Echo: -1, Credit: p.in.credit(),
		Joining: m.joining() || m.sink.active, Deaf: deaf, Ask: m.asks(p), Idle: idle, Confirm: wantsConfirmation(m, p),
	}
	if p.heard.mono >= 0 {
		h.Echo, h.Held = p.heard.mono, m.now.Mono-p.heard.at
	}
	if p.in.rewindDue {
		p.in.rewindDue = false
		m.send(p, rewindPrelude(h))
	}
	m.send(p, h)
}

// giveCredit tells a peer what was consumed, each eighth of a window.
func (m *Machine) giveCredit(p *peer) {
	if owesCredit(m, p) {
		c := p.in.credit()
		p.in.credited = c.Consumed
		m.send(p, c)
	}
}

func owesCredit(m *Machine, p *peer) bool {
	return p.in.credit().Consumed >= p.in.credited+uint64(m.cfg.Window)/8
}

// noteCredit has credit given in this step, if the peer is owed some.
func noteCredit(m *Machine, p *peer) {
	if owesCredit(m, p) {
		m.beatsAt = 0
	}
}

// rests tells that time alone brings nothing to do: there is nobody to speak
// to, and nothing to wait for.
func rests(m *Machine) bool {
	return m.progress.Rests && m.progress.Founders == nil && len(m.wants.list) == 0 && len(m.sources) == 0 && !m.sink.active &&
		!slices.ContainsFunc(m.peers, func(p *peer) bool { return p.up })
}

// NextWake is the monotonic time at which a Tick is wanted, if nothing else
// happens before.
func (m *Machine) NextWake() int64 {
	if m.rejected.Reason != 0 {
		return math.MaxInt64
	}
	if sparse(m) && m.sleep != 0 {
		m.routes.wake = m.sleep
		return m.sleep
	}
	next := m.now.Mono + idleBeatInterval(m)
	if rests(m) || allSuspended(m.peers) {
		next = math.MaxInt64
	}
	if m.assess.dirty {
		next = min(next, m.assess.at+assessPause(m))
	}
	if at := m.routes.resendAt; at != 0 && !m.joining() && !m.sink.active {
		next = min(next, at)
	}
	if m.unsettled() {
		next = min(next, m.now.Mono+repairPause(m))
	}
	m.sleep = max(min(next, beatsDue(m)), m.now.Mono+1)
	m.routes.wake = m.sleep
	return m.sleep
}

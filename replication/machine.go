package replication

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Spans, in milliseconds, unless said.
const (
	helloEvery    = 500   // until the peer has heard it
	beatBusy      = 50    // between heartbeats while something changes
	beatShare     = 6     // the same for each peer, so that many locations do not spend their time on heartbeats
	beatIdle      = 500   // between heartbeats otherwise
	deafAfter     = 2000  // without a word from a member, until others are asked
	passAgain     = 5000  // until the same claim or evict report is passed on once more
	assessEvery   = 5     // between computations of the stable point; with many peers a millisecond for each
	assessRare    = 500   // the same with planned links while nobody waits
	repairEvery   = 10    // between looks for what is missing
	directWait    = 200   // without entries from a peer that has more of its own log
	relayWait     = 20    // the same when there is no direct way to that log's owner
	reportEvery   = 1000  // between repeats of an evict report
	endEvery      = 5000  // between repeats of AppendMember
	chunkWait     = 2000  // for a chunk of a snapshot
	snapshotIdle  = 60000 // until a snapshot that nobody reads is closed
	snapshotYield = 5000  // the same when somebody else waits for his
	snapshotRetry = 500   // after a location had none to give
	applyRetry    = 30000 // until an entry that could not be applied is tried again
	chunksAhead   = 4     // chunks asked for at once
	maxSnapshots  = 2     // open at once
	pullCredit    = 1 << 20
	farAhead      = clock.MaxTime
)

// What differs with Config.OneProcess.
const (
	sharedPace      = 2    // times as long between beats and between claims
	sharedPatience  = 5000 // milliseconds more until a neighbour counts as silent, or something is asked for again
	sharedSnapshots = 32   // open at once: all locations start together
)

// paced is a span between beats or claims.
func paced(m *Machine, span int64) int64 {
	if m.cfg.OneProcess {
		return sharedPace * span
	}
	return span
}

// patient is a span after which something counts as lost.
func patient(m *Machine, span int64) int64 {
	if m.cfg.OneProcess {
		return span + sharedPatience
	}
	return span
}

// Machine replicates one fabric at one location. See the package comment.
//
// Invariants: handed is at least the durable vector; an origin's tail is at
// least its row of handed; what lies between is in its queue, without gaps.
type Machine struct {
	cfg        Config
	store      Store
	now        Instant
	startedAt  int64 // monotonic
	progress   Progress
	peers      []*peer // sorted by name
	named      map[string]*peer
	origins    []*origin      // sorted by id
	ids        []clock.Origin // theirs: with many members, to look at each origin costs more than to compare numbers
	queued     []*origin      // those with entries that wait, sorted by id
	stirred    bool           // one of these may not have to wait any more; only looked at with planned links
	drained    int64          // when they were last looked at
	suspects   []*origin      // those of which something may be missing here, sorted by id
	remembered int            // bytes in the recentDeps of all origins, but for the newest of each
	lookups    int            // of dependencies in the logs, since lookupsAt
	lookupsAt  int64
	handed     clock.Vector
	waiting    int // bytes in all queues
	effects    []Effect
	spare      []Effect
	recent     []sent // batches that were read last
	unsent     bool   // something may have to be sent; only looked at with planned links
	restless   bool   // something may be missing here; only looked at with planned links
	sleep      int64  // what NextWake said last, zero when that is void
	beatsAt    int64  // with planned links: no beat, hello, claim or credit is due before; zero while any step may make one due
	assess     assessment
	evict      evictions
	sink       sink
	sources    []*source
	repairAt   int64
	alarms     []alarmed
	count      Counters
	rejected   Rejected
	wants      wants
	confirm    confirmations
	verdicts   verdicts
	routes     routes
	claims     claims
	noting     bool // the ends of logs are noted, see steps
}

// New makes a machine over what is durable in its fabric.
func New(cfg Config, store Store, now Instant) *Machine {
	cfg.MaxAhead = cmp.Or(cfg.MaxAhead, clock.DefaultMaxOffset)
	cfg.Window = cmp.Or(cfg.Window, 4<<20)
	cfg.BatchBytes = cmp.Or(cfg.BatchBytes, 256<<10)
	if cfg.OneProcess {
		cfg.InboxBytes = cmp.Or(cfg.InboxBytes, 8<<20)
	}
	cfg.InboxBytes = cmp.Or(cfg.InboxBytes, 64<<20)
	m := &Machine{cfg: cfg, store: store, now: now, startedAt: now.Mono, named: map[string]*peer{}}
	m.observe(store.Progress())
	m.sink.id, m.sink.next = m.progress.Partial.ID, m.progress.Partial.Next
	return m
}

// Tick tells that time has passed. It is wanted at NextWake at the latest.
func (m *Machine) Tick(now Instant) {
	if m.enter(now) {
		m.settle()
	}
}

// Progressed tells what is durable now: the own log grew, or entries that were
// applied became durable.
func (m *Machine) Progressed(now Instant, p Progress) {
	if m.enter(now) {
		m.observe(p)
		m.settle()
	}
}

// PeerUp tells that messages to and from a peer pass from now on.
func (m *Machine) PeerUp(now Instant, name string) {
	if !m.enter(now) {
		return
	}
	p := m.peer(name)
	p.open(now.Mono)
	m.beatsAt = 0
	m.hello(p)
	m.settle()
}

// PeerDown tells that messages no longer pass. Those under way are lost.
func (m *Machine) PeerDown(now Instant, name string) {
	if !m.enter(now) {
		return
	}
	p := m.peer(name)
	p.up, p.ready = false, false
	announceLoss(m)
	m.settle()
}

// Receive takes a message from a peer. The machine keeps it.
func (m *Machine) Receive(now Instant, name string, msg Message) {
	if !m.enter(now) {
		return
	}
	p := m.peer(name)
	if !p.up {
		return
	}
	p.lastAt, p.hellos.peerSpoke = now.Mono, true
	if p.ready && p.joining {
		if o := m.known(p.origin); o != nil {
			o.said.aliveAt = m.now.Mono
		}
	}
	switch msg.(type) {
	case Beat, Entries, Pull, Credit:
	default:
		m.beatsAt = 0
	}
	if h, ok := msg.(Hello); ok {
		m.unsent, m.restless, m.routes.followsPending = true, true, true
		m.onHello(p, h)
	} else if p.ready {
		m.dispatch(p, msg)
	} else if r, ok := msg.(Refuse); ok {
		m.onRefuse(p, r)
	}
	if _, ok := msg.(Beat); !ok || !idleAfterBeat(m) {
		m.settle()
	}
}

func (m *Machine) dispatch(p *peer, msg Message) {
	switch msg := msg.(type) {
	case Entries:
		m.onEntries(p, msg)
	case Heartbeat:
		m.onHeartbeat(p, msg)
	case Said:
		m.onSaid(p, msg)
	case Credit:
		p.out.credit(msg)
		m.unsent = m.unsent || p.out.due
	case Pull:
		m.onPull(p, msg)
	case SnapshotRequest:
		m.onSnapshotRequest(p, msg)
	case SnapshotChunk:
		m.onSnapshotChunk(p, msg)
	case EvictReport:
		m.onEvictReport(p, msg)
	case Follow:
		onFollow(m, p, msg)
	case Beat:
		onBeat(m, p, msg)
	case Refuse:
		m.onRefuse(p, msg)
	}
}

// Effects gives what is to be done since the last call. The slice is reused at
// the call after the next.
func (m *Machine) Effects() []Effect {
	out := m.effects
	clear(m.spare)
	m.effects, m.spare = m.spare[:0], out
	return out
}

// enter begins a step; false once this incarnation is rejected.
func (m *Machine) enter(now Instant) bool {
	now.Mono = max(now.Mono, m.now.Mono)
	m.now = now
	discountStall(m)
	return m.rejected.Reason == 0
}

// settle draws the consequences of a step.
func (m *Machine) settle() {
	if m.rejected.Reason != 0 {
		return
	}
	m.sleep = 0
	replan(m)
	m.drain()
	m.pump()
	if m.rejected.Reason != 0 {
		return
	}
	m.assessReports()
	m.meetWants()
	meetConfirmations(m)
	stepFailover(m)
	m.stepEvictions()
	m.repair()
	updateRoutes(m)
	m.stepSnapshots()
	m.beat()
}

func (m *Machine) emit(e Effect) { m.effects = append(m.effects, e) }

func (m *Machine) send(p *peer, msg Message) {
	if p.up && m.rejected.Reason == 0 {
		m.emit(Send{p.name, msg})
	}
}

// reject ends this incarnation.
func (m *Machine) reject(reason Reason, peer, text string) {
	if m.rejected.Reason == 0 {
		m.rejected = Rejected{reason, peer, text}
		m.emit(m.rejected)
	}
}

// alarmed is an alarm that was raised, and when.
type alarmed struct {
	code   AlarmCode
	origin clock.Origin
	peer   string
	at     int64
}

// alarm raises an alarm, at most each ten seconds for one cause.
func (m *Machine) alarm(code AlarmCode, peer string, o clock.Origin, text string) {
	const every, most = 10000, 64
	m.count.Alarms++
	for i := range m.alarms {
		if a := &m.alarms[i]; a.code == code && a.origin == o && a.peer == peer {
			if m.now.Mono-a.at >= every {
				a.at = m.now.Mono
				m.emit(Alarm{code, peer, o, text})
			}
			return
		}
	}
	if len(m.alarms) == most {
		m.alarms = slices.Delete(m.alarms, 0, 1)
	}
	m.alarms = append(m.alarms, alarmed{code, o, peer, m.now.Mono})
	m.emit(Alarm{code, peer, o, text})
}

// observe takes in what is durable.
func (m *Machine) observe(p Progress) {
	old := m.progress
	m.progress = p
	moved := !p.Vector.Equal(old.Vector)
	if moved || p.OwnEnd != old.OwnEnd {
		m.assess.version++
		m.wants.dirty, m.stirred = true, true
	}
	if old.Founders != nil && p.Founders == nil {
		m.assess.version++ // what was said during that time counts from now on
	}
	for _, id := range p.Founders {
		suspect(m, m.origin(id))
	}
	if p.Quiet != old.Quiet {
		m.beatsAt = 0
	}
	m.assess.dirty = m.assess.dirty || m.assess.version != m.assess.seen || p.Vouched != old.Vouched
	if !p.Members.Same(old.Members) {
		m.assess.stands = p.Members.StateOf(m.cfg.Self) != 0
		m.membersChanged()
	}
	noting := sparse(m) || m.claims.heard
	known := noting == m.noting && p.Members.Same(old.Members)
	if known && !moved {
		m.sinkProgressed()
		return
	}
	if m.noting = noting; len(p.Vector) < len(old.Vector) {
		lookAgain(m) // logs have left the vector because they are whole
	}
	i := 0
	for _, row := range p.Vector {
		for i < len(old.Vector) && old.Vector[i].Origin < row.Origin {
			i++
		}
		if known && i < len(old.Vector) && old.Vector[i] == row {
			continue
		}
		o := m.origin(row.Origin)
		m.handed.Raise(row.Origin, row.Time)
		if row.Time > o.tail {
			m.skipTo(o, row.Time)
		}
		m.release(o, row.Time)
		grown(m, o)
		o.fresh.applied(row.Time)
		if noting {
			o.steps.add(row.Time)
		}
		if o.state == member.Closed && row.Time > o.end {
			m.needSnapshot("the log of an evicted member is applied here beyond its end")
		}
	}
	m.sinkProgressed()
}

// membersChanged takes in a new table.
func (m *Machine) membersChanged() {
	t := m.progress.Members
	members := t.Members()
	for i := range members {
		mem := &members[i]
		o := m.origin(mem.Origin)
		if o.state != mem.State {
			suspect(m, o)
		}
		if mem.State == member.Closed && (o.state != mem.State || o.end != mem.End) {
			m.drop(o)
			m.release(o, farAhead)
			if at := m.handed.At(o.id); at <= mem.End {
				m.handed = m.handed.Without(o.id).Clone()
			}
			o.tail = max(mem.End, m.handed.At(o.id))
		}
		o.state, o.end, o.joined = mem.State, mem.End, mem.Incarnation
	}
	if s := t.StateOf(m.cfg.Self); s >= member.Evicting {
		m.reject(Evicted, "", "this incarnation was evicted; come back as a new one")
		return
	}
	m.evict.leaving, m.restless, m.stirred = t.Leaving(), true, true
	m.findNeeds()
	findDoubled(m)
	m.routes.stale, m.routes.dirty = true, true
	m.assess.version++ // also tell peers at once, a new member may be waiting
	for _, p := range m.peers {
		m.tellEvicted(p)
	}
}

// joining tells whether this location has no state yet.
func (m *Machine) joining() bool { return !m.assess.stands }

// peer finds a peer by name, and makes it when it is new.
func (m *Machine) peer(name string) *peer {
	p := m.named[name]
	if p == nil {
		p = newPeer(name, &m.cfg, m.now)
		i, _ := slices.BinarySearchFunc(m.peers, name, func(p *peer, n string) int { return cmp.Compare(p.name, n) })
		m.peers, m.named[name] = slices.Insert(m.peers, i, p), p
	}
	return p
}

// origin finds the state of an origin, and makes it when it is new. Only
// origins of the vector and of the table, and founders, are ever passed, so it is
// bounded.
func (m *Machine) origin(id clock.Origin) *origin {
	if o := m.known(id); o != nil {
		return o
	}
	i, _ := m.findOrigin(id)
	o := &origin{id: id, knownSince: m.now.Mono}
	m.origins, m.ids = slices.Insert(m.origins, i, o), slices.Insert(m.ids, i, id)
	for _, p := range m.peers {
		if p.out.feed(id) != nil {
			o.followers = append(o.followers, follower{peer: p})
		}
	}
	return o
}

// founds tells whether an origin has created the fabric, too, and its first
// entry, which says so, has yet to come.
func (m *Machine) founds(o *origin) bool {
	return o.state == 0 && slices.Contains(m.progress.Founders, o.id)
}

// known finds the state of an origin, or nil.
func (m *Machine) known(id clock.Origin) *origin {
	if i, ok := m.findOrigin(id); ok {
		return m.origins[i]
	}
	return nil
}

func (m *Machine) findOrigin(id clock.Origin) (int, bool) {
	if i := int(id) - 1; i >= 0 && i < len(m.ids) && m.ids[i] == id {
		return i, true // origins of the first anchor are 1, 2, 3 and so on
	}
	return slices.BinarySearch(m.ids, id)
}

// within tells whether v has an entry, a closed log being had up to its end.
func (m *Machine) within(v clock.Vector, row clock.Row) bool {
	if v.At(row.Origin) >= row.Time {
		return true
	}
	o := m.known(row.Origin)
	return o != nil && o.state == member.Closed && row.Time <= o.end
}

// missing is the first row of w that v does not have.
func (m *Machine) missing(v, w clock.Vector) (clock.Row, bool) {
	i := 0
	for _, row := range w {
		for i < len(v) && v[i].Origin < row.Origin {
			i++
		}
		if i < len(v) && v[i].Origin == row.Origin && v[i].Time >= row.Time {
			continue
		}
		if !m.within(v, row) {
			return row, true
		}
	}
	return clock.Row{}, false
}

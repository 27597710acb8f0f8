package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Counters count since the start of the process.
type Counters struct {
	EntriesReceived uint64
	EntriesApplied  uint64
	BytesReceived   uint64
	BytesSent       uint64
	Repeats         uint64 // batches that were here already
	Dropped         uint64 // messages that could not be used when they came
	Overflows       uint64 // batches dropped for want of room
	PullsSent       uint64
	PullsServed     uint64
	Heartbeats      uint64
	SnapshotsTaken  uint64
	SnapshotsGiven  uint64
	SnapshotBytes   uint64
	Refusals        uint64
	Alarms          uint64
	Relayed         uint64 // batches of logs of others that were passed on to those who follow them here
	Expanded        uint64 // entries that came with their generators in place of all dependencies
	Follows         uint64 // how often a log was followed at a neighbour
}

// Status is what the machine knows, for people and metrics.
type Status struct {
	Self      clock.Origin
	Joining   bool // taking a snapshot, cannot serve or write
	Rejected  Reason
	Stable    clock.Vector
	Watermark clock.Time
	Feature   uint32 // what every counted member knows; zero while one was never heard
	Waiting   int    // bytes of entries that wait
	Peers     []PeerStatus
	Waits     []Wait
	Counters  Counters
	Members   []MemberStatus // the other ones, with planned links
	Awaited   clock.Origin   // at the anchor: a member whose report or entries an eviction waits for
	Outage    fabric.Outage
	Failover  FailoverStatus
}

// MemberStatus is a member as its claims tell, whether or not there is a link to it.
type MemberStatus struct {
	Name    string
	Origin  clock.Origin
	Silent  int64      // milliseconds since its last claim came, -1 when none has
	Applied clock.Time // of our own log, durable there
}

// Applied tells by name up to where the others have the log of this location, as they last said.
func (s Status) Applied() map[string]clock.Time {
	out := make(map[string]clock.Time, max(len(s.Peers), len(s.Members)))
	for i := range s.Members {
		out[s.Members[i].Name] = s.Members[i].Applied
	}
	for i := range s.Peers {
		p := &s.Peers[i]
		out[p.Name] = max(out[p.Name], p.Applied)
	}
	return out
}

// PeerStatus is how far apart this location and a peer are.
type PeerStatus struct {
	Name      string
	Origin    clock.Origin
	Connected bool
	Refused   Reason // what the peer was told, none when all is well
	Joining   bool
	Idle      bool       // heartbeats are suspended, so some seconds of silence are normal
	RTT       int64      // milliseconds; zero when it is not measured
	Offset    int64      // milliseconds that its clock is ahead of ours
	Unsure    bool       // Offset awaits a measurement
	Silent    int64      // milliseconds since it was last heard, -1 when never
	Applied   clock.Time // of our own log, durable at the peer as it last said
	InFlight  uint64
	LagBytes  int // bytes of its log that wait here
	Lag       int // entries of its log that wait here
}

// Lacking names a member that has not reported this location's log up to its
// end, empty when all have.
func (s Status) Lacking(members member.Table, end clock.Time) string {
	for _, m := range members.Remaining() {
		linked := slices.ContainsFunc(s.Peers, func(p PeerStatus) bool { return p.Origin == m.Origin && p.Applied >= end })
		claims := slices.ContainsFunc(s.Members, func(p MemberStatus) bool { return p.Origin == m.Origin && p.Applied >= end })
		if m.Origin != s.Self && !linked && !claims {
			return m.Name
		}
	}
	return ""
}

// Wait is an origin whose next entry cannot be applied.
type Wait struct {
	Origin  clock.Origin
	Entry   clock.Time
	Reason  string
	Needs   clock.Row // for a dependency
	Millis  int64
	Entries int // that wait behind it, itself included
	Pulling string
}

var whyNames = [...]string{"free", "dependency", "future-stamp", "evicted", "system", "join"}

// Status tells how things stand.
func (m *Machine) Status() Status {
	s := Status{
		Self: m.cfg.Self, Joining: m.joining() || m.sink.active, Rejected: m.rejected.Reason,
		Stable: m.assess.stable, Watermark: m.assess.watermark, Feature: m.featureLevel(),
		Waiting: m.waiting, Counters: m.count, Outage: outageOf(m), Failover: failoverStatus(m),
	}
	for _, p := range m.peers {
		s.Peers = append(s.Peers, m.peerStatus(p))
	}
	if sparse(m) {
		s.Members = memberStatus(m)
	}
	if len(m.evict.leaving) > 0 && m.progress.Members.Anchor() == m.cfg.Self {
		s.Awaited = awaited(m)
	}
	for _, o := range m.queued {
		if len(o.queue) == 0 {
			continue
		}
		entries, _ := o.queued()
		w := Wait{
			Origin: o.id, Entry: o.queue[0].head().Stamp.Time, Reason: whyNames[o.block.why],
			Needs: o.block.row, Millis: m.now.Mono - o.block.since, Entries: entries,
		}
		if d := m.known(o.block.row.Origin); d != nil && d.pull.active {
			w.Pulling = d.pull.peer
		}
		s.Waits = append(s.Waits, w)
	}
	return s
}

func memberStatus(m *Machine) []MemberStatus {
	out := make([]MemberStatus, 0, len(m.origins))
	members := m.progress.Members.Counted()
	for i := range members {
		mem := &members[i]
		o := m.known(mem.Origin)
		if o == nil || o.id == m.cfg.Self {
			continue
		}
		s := MemberStatus{Name: mem.Name, Origin: o.id, Silent: -1, Applied: claimedOfOwnLog(m, o.said.newest)}
		if o.said.at != 0 {
			s.Silent = m.now.Mono - o.said.at
		}
		out = append(out, s)
	}
	return out
}

// queued counts what waits of an origin.
func (o *origin) queued() (entries, bytes int) {
	for _, l := range o.queue {
		entries += len(l.entries) - l.next
		bytes += l.bytes
	}
	return entries, bytes
}

func (m *Machine) peerStatus(p *peer) PeerStatus {
	s := PeerStatus{
		Name: p.name, Origin: p.origin, Connected: p.ready, Refused: p.refused, Joining: p.joining, Idle: p.idle.agreed(),
		RTT: p.heard.rtt, Offset: p.heard.offset, Unsure: p.heard.unconfirmed, Silent: -1, InFlight: p.out.inFlight(),
	}
	if p.heard.at != 0 {
		s.Silent = m.now.Mono - p.heard.at
	}
	s.Applied = p.heard.vector.At(m.cfg.Self)
	if o := m.known(p.origin); o != nil {
		if sparse(m) { // whole vectors are rare
			s.Applied = max(s.Applied, claimedOfOwnLog(m, o.said.newest))
		}
		s.Lag, s.LagBytes = o.queued()
	}
	return s
}

// featureLevel is the lowest feature level of all counted members, zero while one was never heard.
func (m *Machine) featureLevel() uint32 {
	level := m.cfg.Feature
	met := make(map[clock.Origin]bool, len(m.peers))
	for _, p := range m.peers {
		// A former neighbour may have been upgraded since: its claims say so.
		if o := m.known(p.origin); o != nil && o.id != m.cfg.Self && counted(o) && (p.ready || o.said.passing.Author == 0 || o.said.at <= p.lastAt) {
			level, met[o.id] = min(level, p.feature), true
		}
	}
	for _, o := range m.origins {
		if claimed := o.said.passing.Feature; claimed < level && o.id != m.cfg.Self && counted(o) && !met[o.id] {
			level = claimed
		}
	}
	return level
}

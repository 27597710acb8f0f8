package replication

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// Each member of a fabric writes its commits to its own log, and needs the logs of all others. In a small fabric they send them to
// each other directly. A large one would need too many links, so a plan (package plan) gives each member a few neighbours, and
// relays each log along a tree.
//
// Suppose that the log of A should reach C through B. C sends B a follow list, which names all logs that C wants from B, and resends
// it until B confirms its version. C now follows A's log at B, and B is its feeder. If B falls silent, C also follows the log at the
// next best neighbour. Once the best live feeder delivers new entries, C cancels the others.
//
// onFollow and resume are B's side, and the rest is C's. Throughout, m is this location's replication state machine, an *origin is
// its state for one member's log, and a clock.Origin is that member's replica id.

// Intervals of planned links, in milliseconds.
const (
	replanInterval       = 10000 // between plans, when members change
	replanDelayPerMember = 250   // per member; the total replaces replanInterval if it is shorter
	livenessInterval     = 50    // between liveness checks of neighbours
	followRetryInterval  = 200   // before an unconfirmed follow list is resent
	maxMissedBeats       = 3     // missed heartbeats before a neighbour counts as silent
)

// maxFeeders bounds the feeders of one log.
const maxFeeders = 3

// routes is the routing state of this location in a fabric that is too large for a full mesh.
type routes struct {
	plan              *plan.Plan  // in a full mesh: nil, or a plan that links all members
	usesTrees         bool        // the plan has had trees at some time since the process started
	stale             bool        // members changed after the plan was made
	plannedAt         int64       // when the plan was made
	treesSince        int64       // when usesTrees became true
	dirty             bool        // logs may need other feeders
	followsPending    bool        // a follow list may need to be sent
	resendAt          int64       // when to resend a follow list; zero if all are confirmed
	alive             []neighbour // as of the last liveness check
	peerRevived       bool        // a silent neighbour has spoken since that check
	livenessCheckedAt int64       // time of that check
	claimsCheckedAt   int64       // time of the last check for missing progress reports; see seekClaims
	wake              int64       // the latest wakeup that the machine requested
	dialState
}

// neighbour is a peer at which logs can be followed.
type neighbour struct {
	origin clock.Origin
	peer   *peer
}

// route holds the possible feeders of one log.
type route struct {
	plan      *plan.Plan     // the plan that the route was computed from
	planned   clock.Origin   // the planned feeder
	fallbacks []clock.Origin // fallback feeders, best first; computed on demand
	best      *peer          // the best live feeder at the last check
	by        *peer          // the planned feeder, while the log is followed there
}

// feeder is a neighbour at which a log is followed.
type feeder struct {
	peer        *peer
	after       clock.Time // local end of the log when following began
	listVersion uint32     // version of the follow list at that time
}

// followList is the list of logs that this location follows at one neighbour.
type followList struct {
	version   uint32    // grows with each change of the list
	sent      uint32    // the version sent last
	at        int64     // when it was sent
	confirmed uint32    // the version that the neighbour last confirmed
	alive     bool      // the neighbour can feed logs
	logs      []*origin // sorted; may include logs that are no longer followed there
}

// pastGap records the last entry received after a gap in a log, and its sender.
type pastGap struct {
	last clock.Time
	from *peer
}

// sparse reports whether logs are followed at neighbours. If the fabric shrinks to a full
// mesh, it stays true until the next start, and every log is followed at the member that writes it.
func sparse(m *Machine) bool { return m.routes.usesTrees }

// replan makes a new plan after members have changed. It limits the rate of plans with trees.
func replan(m *Machine) {
	r := &m.routes
	if m.cfg.Plans == nil || !r.stale || m.joining() {
		return
	}
	minInterval := min(replanInterval, replanDelayPerMember*int64(len(m.origins)))
	if r.usesTrees && m.now.Mono-r.plannedAt < minInterval {
		return
	}
	r.plan, r.stale, r.plannedAt, r.dirty = m.cfg.Plans.Of(m.progress.Members), false, m.now.Mono, true
	// Start to use follow lists if the plan is no full mesh. Do so too if peers may still hold lists from a predecessor of m,
	// because only a newer list cancels those.
	if !r.usesTrees && (!r.plan.Complete() || m.cfg.mayInheritTrees(m.progress.Members)) {
		r.usesTrees, r.treesSince, r.followsPending = true, m.now.Mono, true
		m.restless = true // check all logs for entries to fetch
		lookAgain(m)      // and for entries to send
	}
}

// updateRoutes follows each log at its planned feeder or, while the feeder is silent, at the next best neighbour.
func updateRoutes(m *Machine) {
	receivingSnapshot := m.sink.active
	if !sparse(m) || m.joining() || receivingSnapshot {
		return
	}
	r := &m.routes
	// Check which neighbours are alive. If that has changed or too few are, update the links that this location dials. After a
	// change, also reroute each log that does not come from a live planned feeder, or all logs if the routes are dirty.
	if r.dirty || r.peerRevived || m.now.Mono-r.livenessCheckedAt >= livenessInterval {
		r.livenessCheckedAt, r.peerRevived = m.now.Mono, false
		changed := refreshLiveness(m) || r.dirty
		if changed || r.isolated {
			updateWantedLinks(m)
		}
		if changed {
			for _, o := range m.origins {
				if planned := o.route.by; r.dirty || planned == nil || !planned.follows.alive || planned.origin != o.route.planned {
					reroute(m, o)
				}
			}
			r.dirty = false
		}
	}
	seekClaims(m) // tries further feeders for members whose progress reports have stopped
	if !r.followsPending && (r.resendAt == 0 || m.now.Mono < r.resendAt) {
		return
	}
	// Send the follow lists that are due, and schedule a retry for the earliest one that is still unconfirmed.
	r.followsPending, r.resendAt = false, 0
	for _, p := range m.peers {
		if sendFollows(m, p); mayFeed(p) && p.follows.confirmed != p.follows.version {
			at := max(followResendAt(m, p), m.now.Mono+livenessInterval)
			r.resendAt = min(cmp.Or(r.resendAt, at), at)
		}
	}
}

// followResendAt returns when an unconfirmed follow list is resent. patient lengthens a timeout if all locations share one process.
func followResendAt(m *Machine, p *peer) int64 {
	return p.follows.at + patient(m, max(followRetryInterval, 2*p.rtt()))
}

// bumpFollowVersion starts a new version of a neighbour's follow list.
func bumpFollowVersion(m *Machine, p *peer) {
	p.follows.version++
	m.routes.followsPending = true
}

// discountStall extends the neighbours' deadlines by the time that this location was
// stalled, so that a local pause does not mark them silent.
func discountStall(m *Machine) {
	stall := m.now.Mono - m.routes.wake
	m.routes.wake = math.MaxInt64 // until NextWake sets it
	if !sparse(m) || stall < livenessInterval {
		return
	}
	for _, p := range m.peers {
		p.lastAt = min(p.lastAt+stall, m.now.Mono)
	}
}

// refreshLiveness updates the list of live neighbours and reports whether it changed.
func refreshLiveness(m *Machine) (changed bool) {
	previous := m.routes.alive
	current := previous[:0]
	for _, p := range m.peers {
		p.follows.alive = mayFeed(p) && m.now.Mono-p.lastAt < patient(m, maxMissedBeats*p.beats.peerInterval)
		if n := (neighbour{p.origin, p}); p.follows.alive {
			changed = changed || len(current) == len(previous) || previous[len(current)] != n
			current = append(current, n)
		}
	}
	m.routes.alive = current
	return changed || len(current) != len(previous)
}

func mayFeed(p *peer) bool { return p.ready && !p.joining }

// livePeer returns the neighbour with a replica id, or nil if it is not alive.
func livePeer(m *Machine, o clock.Origin) *peer {
	for _, n := range m.routes.alive {
		if n.origin == o && n.peer.ready {
			return n.peer
		}
	}
	return nil
}

// reroute follows a log at its best feeder. The previous feeder stays until the new one has
// sent something.
func reroute(m *Machine, o *origin) {
	o.route.by = nil
	// Follow only the logs of other current members. If another location created the same fabric concurrently, it is missing from the
	// member table until its first entry arrives; m.founds covers that case.
	if o.id == m.cfg.Self || o.state != member.Joined && !m.founds(o) {
		for _, f := range o.feeders {
			bumpFollowVersion(m, f.peer)
		}
		o.feeders = nil
		return
	}
	best := bestFeeder(m, o)
	if best != o.route.best {
		o.route.best, o.seek = best, feederSearch{since: m.now.Mono}
	}
	if best != nil && !o.fedBy(best) {
		follow(m, o, best)
	}
	if best != nil && best.origin == o.route.planned {
		o.route.by = best
	}
}

// bestFeeder returns the neighbour to get a log from, or nil. The last resort is the member that writes
// the log, which covers a new member that is not in the plan yet.
func bestFeeder(m *Machine, o *origin) *peer {
	r := &o.route
	if r.plan != m.routes.plan {
		*r = route{plan: m.routes.plan, planned: m.routes.plan.Feeder(o.id, m.cfg.Self)}
	}
	if p := livePeer(m, r.planned); p != nil {
		return p
	}
	if r.fallbacks == nil {
		r.fallbacks = append(r.plan.Feeders(o.id, m.cfg.Self), o.id)
	}
	for _, id := range r.fallbacks {
		if p := livePeer(m, id); p != nil {
			return p
		}
	}
	return nil
}

func (o *origin) fedBy(p *peer) bool {
	return slices.ContainsFunc(o.feeders, func(f feeder) bool { return f.peer == p })
}

// follow requests a log from a neighbour, starting at its local end. It restarts an existing feed.
func follow(m *Machine, o *origin, p *peer) {
	o.feeders = slices.DeleteFunc(o.feeders, func(f feeder) bool { return f.peer == p })
	if len(o.feeders) == maxFeeders {
		bumpFollowVersion(m, o.feeders[0].peer)
		o.route.by = nil
		o.feeders = slices.Delete(o.feeders, 0, 1)
	}
	// The list's new version must exceed any that this location sent before a restart or failover. The feed starts at o.tail, the
	// end of the log as received here.
	bumpFollowVersion(m, p)
	p.follows.version = max(p.follows.version, m.cfg.counterFloor(m.now))
	o.feeders = append(o.feeders, feeder{p, o.tail, p.follows.version})
	if i, ok := slices.BinarySearchFunc(p.follows.logs, o.id, func(o *origin, id clock.Origin) int { return cmp.Compare(o.id, id) }); !ok {
		p.follows.logs = slices.Insert(p.follows.logs, i, o)
	}
	m.count.Follows++
}

// onFeederEntries updates the feeders of a log after p has sent its entries up to last. New entries from the best feeder cancel
// the other feeders. Unrequested entries cause a new follow list to be sent.
func onFeederEntries(m *Machine, o *origin, p *peer, last clock.Time) {
	i := slices.IndexFunc(o.feeders, func(f feeder) bool { return f.peer == p })
	if i < 0 {
		if f := &p.follows; f.sent == f.version && f.confirmed == f.version {
			bumpFollowVersion(m, p)
		}
		return
	}
	if len(o.feeders) == 1 || last <= o.feeders[i].after || bestFeeder(m, o) != p {
		return
	}
	if p.out.feed(o.id) != nil {
		return // the entries may be an echo, since this location also forwards the log to p
	}
	for _, f := range o.feeders {
		if f.peer != p {
			bumpFollowVersion(m, f.peer)
		}
	}
	if o.feeders = append(o.feeders[:0], o.feeders[i]); o.route.by != p {
		o.route.by = nil
	}
}

// sendFollows sends a neighbour its follow list until the neighbour confirms it.
func sendFollows(m *Machine, p *peer) {
	f := &p.follows
	if !p.ready || p.joining || f.confirmed == f.version || f.sent == f.version && m.now.Mono < followResendAt(m, p) {
		return
	}
	if f.confirmed > f.version {
		f.version = f.confirmed + 1 // the neighbour has a list that this location sent before a restart or failover
	}
	f.sent, f.at = f.version, m.now.Mono
	msg := Follow{Version: f.version, Logs: make([]Followed, 0, len(f.logs))}
	f.logs = slices.DeleteFunc(f.logs, func(o *origin) bool {
		i := slices.IndexFunc(o.feeders, func(x feeder) bool { return x.peer == p })
		if i >= 0 {
			msg.Logs = append(msg.Logs, Followed{o.id, o.tail, o.feeders[i].listVersion})
		}
		return i < 0
	})
	m.send(p, msg)
}

// onFollow handles a neighbour's follow list, which may be late or duplicated. A newer list replaces the feeds to that neighbour:
// the logs that this location forwards to it, each with its send position.
func onFollow(m *Machine, p *peer, f Follow) {
	p.beats.followAckDue, m.unsent = true, true // schedules a confirmation, and a check for entries to send
	defer func() {
		if !sparse(m) {
			sendBeat(m, p) // plain heartbeats cannot confirm a follow list
		}
	}()
	if f.Version <= p.out.version {
		return
	}
	p.out.version = f.Version
	feeds := make([]feed, 0, len(f.Logs))
	anyStarted := false
	for _, l := range f.Logs {
		old := p.out.feed(l.Log)
		if old != nil && old.since == l.Since { // the neighbour has not restarted this feed, so it keeps its position
			feeds = append(feeds, *old)
			continue
		}
		anyStarted = true
		next := beginFeed(m, p, l.Log)
		next.at, next.since = l.After, l.Since
		feeds = append(feeds, next)
	}
	slices.SortFunc(feeds, func(a, b feed) int { return cmp.Compare(a.log, b.log) })
	p.out.feeds = slices.CompactFunc(feeds, func(a, b feed) bool { return a.log == b.log })
	if anyStarted {
		p.out.restart()
	}
}

// resume continues forwarding logs to a peer that has connected, from the positions in its version vector. A peer that has restarted
// or has a new replica id loses its old follow list. A peer without a list gets this location's log unasked in a full mesh.
func resume(m *Machine, p *peer, peerVector clock.Vector, peerStartedAnew bool) {
	m.unsent = true
	if peerStartedAnew {
		p.out.feeds, p.out.version = nil, 0
	}
	if p.out.version == 0 && !sparse(m) {
		rewind(m, p, m.cfg.Self, peerVector.At(m.cfg.Self)) // sends this location's log from where the peer's copy ends
		return
	}
	p.out.restart()
	for i := range p.out.feeds {
		f := &p.out.feeds[i]
		f.stuck = false                          // it was set if the log no longer had the entries that the peer needed
		if at := peerVector.At(f.log); at != 0 { // vectors omit the logs of former members
			f.at = at
		}
	}
}

// refollow requests all logs again after a snapshot has replaced the local state.
func refollow(m *Machine) {
	for _, o := range m.origins {
		feeders := slices.Clone(o.feeders)
		for _, f := range feeders {
			follow(m, o, f.peer)
		}
	}
}

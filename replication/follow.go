package replication

import (
	"cmp"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// Spans of planned links, in milliseconds.
const (
	planEvery   = 10000 // between plans, when members change
	planPause   = 250   // the same for each member, where they are few
	aliveEvery  = 50    // between looks for silent neighbours
	followRetry = 200   // until a list of logs is sent again that the neighbour has not confirmed
	intervals   = 3     // in which nothing comes from a neighbour before it counts as silent
)

// TreesLevel is the feature level since which a location follows logs at its
// neighbours, and passes on those of others.
const TreesLevel = fabric.TreesLevel

// mostFeeders is at how many neighbours one log is followed at a time.
const mostFeeders = 3

// routes is how this location is connected in a fabric with more members than a
// full mesh holds.
type routes struct {
	plan       *plan.Plan  // nil or complete: every origin feeds everybody
	trees      bool        // the plan was not complete at some time since the start
	stale      bool        // members have changed since it was made
	at         int64       // when it was made
	since      int64       // since when there are trees
	dirty      bool        // logs may have to be followed elsewhere
	telling    bool        // a neighbour may have to be told which logs are followed there
	tellAt     int64       // when one is to be told again, zero while all have confirmed it
	alive      []neighbour // as of the last look
	heardAgain bool        // one that was silent has spoken since
	aliveAt    int64       // when neighbours were last looked at
	soughtAt   int64       // when members were last looked at for missing claims
	wake       int64       // when the machine wanted to be called at the latest
	dialling
}

// neighbour is a peer at which logs can be followed.
type neighbour struct {
	origin clock.Origin
	peer   *peer
}

// route is from where the plan has one log come.
type route struct {
	plan    *plan.Plan     // that says so
	planned clock.Origin   // the feeder
	others  []clock.Origin // all that can take its place, the best first; nil until they are needed
	best    *peer          // the best feeder that was alive at the last look
	by      *peer          // the planned feeder, while the log is followed there
}

// feeder is a neighbour at which a log is followed.
type feeder struct {
	peer  *peer
	after clock.Time // what was here then
	since uint32     // version of the list of logs with which that began
}

// follows is the list of logs that are followed at a neighbour, as it is told.
type follows struct {
	version uint32    // grows with each change of the list
	sent    uint32    // version that was sent last
	at      int64     // and when
	taken   uint32    // version that the neighbour has, as it last said
	alive   bool      // logs can be followed there
	logs    []*origin // all that are followed there, and perhaps some that no longer are; sorted
}

// beyond is what came of a log beyond a gap, and from whom.
type beyond struct {
	last clock.Time
	from *peer
}

// sparse tells whether logs are followed at neighbours. That stays so until the
// next start when the fabric becomes small enough for a full mesh again: every
// log is followed at its owner then.
func sparse(m *Machine) bool { return m.routes.trees }

// replan makes a new plan when members have changed; one with trees not too often.
func replan(m *Machine) {
	r := &m.routes
	if m.cfg.Plans == nil || !r.stale || m.joining() || r.trees && m.now.Mono-r.at < min(planEvery, planPause*int64(len(m.origins))) {
		return
	}
	r.plan, r.stale, r.at, r.dirty = m.cfg.Plans.Of(m.progress.Members), false, m.now.Mono, true
	if !r.trees && !r.plan.Complete() {
		r.trees, r.since, r.telling, m.restless = true, m.now.Mono, true, true
		lookAgain(m)
	}
}

// steer follows each log at its planned feeder, or while that is silent at the
// next best neighbour.
func steer(m *Machine) {
	if !sparse(m) || m.joining() || m.sink.active {
		return
	}
	r := &m.routes
	if r.dirty || r.heardAgain || m.now.Mono-r.aliveAt >= aliveEvery {
		r.aliveAt, r.heardAgain = m.now.Mono, false
		changed := lookAround(m) || r.dirty
		if changed || r.lonely {
			dial(m)
		}
		if changed {
			for _, o := range m.origins {
				if by := o.route.by; r.dirty || by == nil || !by.follows.alive || by.origin != o.route.planned {
					reroute(m, o)
				}
			}
			r.dirty = false
		}
	}
	seekClaims(m)
	if !r.telling && (r.tellAt == 0 || m.now.Mono < r.tellAt) {
		return
	}
	r.telling, r.tellAt = false, 0
	for _, p := range m.peers {
		if tellFollows(m, p); mayFeed(p) && p.follows.taken != p.follows.version {
			at := max(followsDue(m, p), m.now.Mono+aliveEvery)
			r.tellAt = min(cmp.Or(r.tellAt, at), at)
		}
	}
}

// followsDue is when a list of logs is sent again that the neighbour has not confirmed.
func followsDue(m *Machine, p *peer) int64 {
	return p.follows.at + patient(m, max(followRetry, 2*p.rtt()))
}

// changeFollows begins another version of the list of logs that are followed at a neighbour.
func changeFollows(m *Machine, p *peer) {
	p.follows.version++
	m.routes.telling = true
}

// late forgives neighbours the time in which this location was held up itself.
func late(m *Machine) {
	held := m.now.Mono - m.routes.wake
	m.routes.wake = math.MaxInt64 // until NextWake says it
	if !sparse(m) || held < aliveEvery {
		return
	}
	for _, p := range m.peers {
		p.lastAt = min(p.lastAt+held, m.now.Mono)
	}
}

// lookAround finds out which neighbours are alive; true when that has changed.
func lookAround(m *Machine) (changed bool) {
	was := m.routes.alive
	now := was[:0]
	for _, p := range m.peers {
		p.follows.alive = mayFeed(p) && m.now.Mono-p.lastAt < patient(m, intervals*p.beats.within)
		if n := (neighbour{p.origin, p}); p.follows.alive {
			changed = changed || len(now) == len(was) || was[len(now)] != n
			now = append(now, n)
		}
	}
	m.routes.alive = now
	return changed || len(now) != len(was)
}

func mayFeed(p *peer) bool { return p.ready && !p.joining && p.feature >= TreesLevel }

// living finds the neighbour that is an origin, nil unless it is alive.
func living(m *Machine, o clock.Origin) *peer {
	for _, n := range m.routes.alive {
		if n.origin == o && n.peer.ready {
			return n.peer
		}
	}
	return nil
}

// reroute follows one log where it should be followed, beside where it is
// followed already: that one is left when the new one has sent something.
func reroute(m *Machine, o *origin) {
	o.route.by = nil
	if o.id == m.cfg.Self || o.state != member.Joined && !m.founds(o) {
		for _, f := range o.feeders {
			changeFollows(m, f.peer)
		}
		o.feeders = nil
		return
	}
	best := bestFeeder(m, o)
	if best != o.route.best {
		o.route.best, o.seek = best, seeking{since: m.now.Mono}
	}
	if best != nil && !o.fedBy(best) {
		follow(m, o, best)
	}
	if best != nil && best.origin == o.route.planned {
		o.route.by = best
	}
}

// bestFeeder is the neighbour to get a log from, nil when none is known. A
// newcomer that is not in the plan yet is followed by its neighbours.
func bestFeeder(m *Machine, o *origin) *peer {
	r := &o.route
	if r.plan != m.routes.plan {
		*r = route{plan: m.routes.plan, planned: m.routes.plan.Feeder(o.id, m.cfg.Self)}
	}
	if p := living(m, r.planned); p != nil {
		return p
	}
	if r.others == nil {
		r.others = append(r.plan.Feeders(o.id, m.cfg.Self), o.id)
	}
	for _, id := range r.others {
		if p := living(m, id); p != nil {
			return p
		}
	}
	return nil
}

func (o *origin) fedBy(p *peer) bool {
	return slices.ContainsFunc(o.feeders, func(f feeder) bool { return f.peer == p })
}

// follow asks a neighbour for a log from where it ends here, also when it is
// followed there already.
func follow(m *Machine, o *origin, p *peer) {
	o.feeders = slices.DeleteFunc(o.feeders, func(f feeder) bool { return f.peer == p })
	if len(o.feeders) == mostFeeders {
		changeFollows(m, o.feeders[0].peer)
		o.route.by = nil
		o.feeders = slices.Delete(o.feeders, 0, 1)
	}
	changeFollows(m, p)
	p.follows.version = max(p.follows.version, uint32(m.now.Mono/helloTick)) // also above those of a machine before this one
	o.feeders = append(o.feeders, feeder{p, o.tail, p.follows.version})
	if i, ok := slices.BinarySearchFunc(p.follows.logs, o.id, func(o *origin, id clock.Origin) int { return cmp.Compare(o.id, id) }); !ok {
		p.follows.logs = slices.Insert(p.follows.logs, i, o)
	}
	m.count.Follows++
}

// fed deals with entries from a neighbour. Those of the best feeder end what was
// followed elsewhere; those that were not asked for are refused.
func fed(m *Machine, o *origin, p *peer, last clock.Time) {
	i := slices.IndexFunc(o.feeders, func(f feeder) bool { return f.peer == p })
	if i < 0 {
		if f := &p.follows; f.sent == f.version && f.taken == f.version {
			changeFollows(m, p)
		}
		return
	}
	if len(o.feeders) == 1 || last <= o.feeders[i].after || bestFeeder(m, o) != p {
		return
	}
	if p.out.feed(o.id) != nil {
		return // it may be an echo: each of the two follows the log at the other
	}
	for _, f := range o.feeders {
		if f.peer != p {
			changeFollows(m, f.peer)
		}
	}
	if o.feeders = append(o.feeders[:0], o.feeders[i]); o.route.by != p {
		o.route.by = nil
	}
}

// tellFollows tells a neighbour which logs are followed there, until it has
// confirmed it.
func tellFollows(m *Machine, p *peer) {
	f := &p.follows
	if !p.ready || p.joining || p.feature < TreesLevel || f.taken == f.version || f.sent == f.version && m.now.Mono < followsDue(m, p) {
		return
	}
	if f.taken > f.version {
		f.version = f.taken + 1 // of an earlier machine
	}
	f.sent, f.at = f.version, m.now.Mono
	msg := Follow{Version: f.version, Logs: make([]Followed, 0, len(f.logs))}
	f.logs = slices.DeleteFunc(f.logs, func(o *origin) bool {
		i := slices.IndexFunc(o.feeders, func(x feeder) bool { return x.peer == p })
		if i >= 0 {
			msg.Logs = append(msg.Logs, Followed{o.id, o.tail, o.feeders[i].since})
		}
		return i < 0
	})
	m.send(p, msg)
}

// onFollow takes the list of logs that a neighbour wants from here. It may come
// late or twice.
func onFollow(m *Machine, p *peer, f Follow) {
	p.beats.confirm, m.unsent = true, true
	defer func() {
		if !sparse(m) {
			beatTo(m, p) // heartbeats do not confirm it
		}
	}()
	if f.Version <= p.out.version {
		return
	}
	p.out.version = f.Version
	feeds := make([]feed, 0, len(f.Logs))
	begun := false
	for _, l := range f.Logs {
		old := p.out.feed(l.Log)
		if old != nil && old.since == l.Since {
			feeds = append(feeds, *old)
			continue
		}
		begun = true
		next := beginFeed(m, p, l.Log)
		next.at, next.since = l.After, l.Since
		feeds = append(feeds, next)
	}
	slices.SortFunc(feeds, func(a, b feed) int { return cmp.Compare(a.log, b.log) })
	p.out.feeds = slices.CompactFunc(feeds, func(a, b feed) bool { return a.log == b.log })
	if begun {
		p.out.restart()
	}
}

// resume goes on with a peer from what it has, at the beginning of a session. In
// a full mesh it gets the own log without asking for it, and so does a location
// of an earlier version.
func resume(m *Machine, p *peer, has clock.Vector, another bool) {
	m.unsent = true
	if another {
		p.out.feeds, p.out.version = nil, 0
	}
	if p.out.version == 0 && (!sparse(m) || p.feature < TreesLevel) {
		rewind(m, p, m.cfg.Self, has.At(m.cfg.Self))
		return
	}
	p.out.restart()
	for i := range p.out.feeds {
		f := &p.out.feeds[i]
		f.stuck = false
		if at := has.At(f.log); at != 0 { // closed logs have no row
			f.at = at
		}
	}
}

// refollow asks for all logs anew, after a snapshot has taken the place of what
// was here.
func refollow(m *Machine) {
	for _, o := range m.origins {
		feeders := slices.Clone(o.feeders)
		for _, f := range feeders {
			follow(m, o, f.peer)
		}
	}
}

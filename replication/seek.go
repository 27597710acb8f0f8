package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/member"
)

// Each location (member) of a fabric writes a log, and sends progress reports, called claims, along the same route. In a large fabric that
// route is a planned tree. A neighbour from which a location receives a log is its feeder for that log.
//
// Suppose A and B both lose their feeder for C's log, and request it from each other. They now form a routing loop. Missing entries would
// reveal it, but an idle log has no new entries. The only sign is then that C's claims stop arriving, which keeps writes from being
// recognized as fully replicated. A location that receives no claims from a member therefore tries its other neighbours, one at a time. If
// the member is down, this costs each location one round of its neighbours and then an occasional attempt.

// Intervals of the feeder search, in milliseconds.
const (
	// How long claims may be missing before a location that is not using its planned feeder searches. Every loop has such a location.
	offPlanSeekDelay = claimIdleInterval + quiescentBeatInterval
	// The same for a location that uses its planned feeder. It searches too, because it may be the one with a neighbour outside the loop.
	onPlanSeekDelay = 15000
	seekTimeout     = 2000  // for a neighbour to forward a new claim
	seekBackoff     = 30000 // between attempts after every neighbour was tried
	seekInterval    = 1000  // between checks of all members
)

// feederSearch is the search for a neighbour that receives the claims of one member.
type feederSearch struct {
	since         int64 // when a new claim came, or the best feeder changed
	nextAttemptAt int64 // when the next step is due
	tries         int
	peer          *peer // the neighbour being tried
}

// seekClaims subscribes to the logs of silent members at further neighbours. One that brings a new claim stays a feeder. The
// helpers patient and paced lengthen timeouts if all locations share one process.
func seekClaims(m *Machine) {
	r, now := &m.routes, m.now.Mono
	if now-r.claimsCheckedAt < seekInterval {
		return
	}
	r.claimsCheckedAt = now
	for _, o := range m.origins { // o is the local state of one member's log
		wait := int64(onPlanSeekDelay)
		if o.route.by == nil { // the log does not come from its planned feeder
			wait = offPlanSeekDelay
		}
		if s := &o.seek; now-max(s.since, r.treesSince) >= patient(m, wait) && now >= s.nextAttemptAt && o.state == member.Joined && o.id != m.cfg.Self {
			tryNextFeeder(m, o)
		}
	}
}

// tryNextFeeder drops the neighbour that was tried and tries another, starting with the member itself.
func tryNextFeeder(m *Machine, o *origin) {
	s, alive := &o.seek, m.routes.alive
	if tried := s.peer; tried != nil {
		o.feeders, s.peer = slices.DeleteFunc(o.feeders, func(f feeder) bool { return f.peer == tried }), nil
		// Schedule an update of the subscriptions at that neighbour, and back off once all neighbours have been tried.
		if bumpFollowVersion(m, tried); s.tries > len(alive) {
			s.nextAttemptAt = m.now.Mono + seekBackoff
			return
		}
	}
	// The candidates, in rotation, are the member itself and then each live neighbour. Subscribe at the next that is not a feeder yet.
	for range len(alive) + 1 {
		p := livePeer(m, o.id)
		if i := s.tries % (len(alive) + 1); i > 0 {
			p = alive[i-1].peer
		}
		if s.tries++; p != nil && p.ready && !o.fedBy(p) {
			follow(m, o, p)
			s.peer, s.nextAttemptAt = p, m.now.Mono+paced(m, seekTimeout)
			return
		}
	}
}

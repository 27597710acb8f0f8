package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/member"
)

// In a large fabric, each log is relayed along a planned tree. Locations that have lost their feeders (their parents in that
// tree) may request the log from each other, and so form a routing loop. Missing entries would reveal the loop, but an idle log
// has no new entries. The only sign is then that its author's claims (progress reports) stop arriving, which keeps writes from
// being recognized as fully replicated. A location that receives no claims from a member therefore tries its other neighbours,
// one at a time. If the member is down, this costs each location one round of its neighbours and then an occasional attempt.

// Intervals of the feeder search, in milliseconds.
const (
	offPlanSeekDelay = claimIdleInterval + quiescentBeatInterval // without a claim, while not using the planned feeder; every loop has such a location
	onPlanSeekDelay  = 15000                                     // without a claim, while using the planned feeder; the exit of a loop may be here
	seekTimeout      = 2000                                      // for a neighbour to forward a new claim
	seekBackoff      = 30000                                     // between attempts after every neighbour was tried
	seekInterval     = 1000                                      // between checks of all members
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
	for _, o := range m.origins {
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

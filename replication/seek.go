package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/member"
)

// Locations that have lost their planned feeders may follow a log at each other. Missing entries show such a loop, but a log without new entries
// has none: only its claims stay out, and with them stability. So a location that gets no claims of a member tries its other neighbours, one at a
// time. For a member that is down, that costs each location one round of them and then a try now and then.

// Spans of seeking, in milliseconds.
const (
	seekOffPlan = claimRest + beatRest // without a claim, where the log is not followed at its planned feeder: a loop has such a location
	seekOnPlan  = 15000                // the same elsewhere: the way out of the loop may begin here
	seekTry     = 2000                 // for a neighbour to pass on a new claim
	seekRest    = 30000                // between tries, once every neighbour had its turn
	seekEvery   = 1000                 // between looks at all members
)

// seeking is the search for a neighbour that gets the claims of one member.
type seeking struct {
	since int64 // when a new claim came, or the best feeder changed
	at    int64 // when the next step is due
	tries int
	peer  *peer // that is tried
}

// seekClaims follows the logs of silent members at further neighbours. One that brings a new claim stays a feeder.
func seekClaims(m *Machine) {
	r, now := &m.routes, m.now.Mono
	if now-r.soughtAt < seekEvery {
		return
	}
	r.soughtAt = now
	for _, o := range m.origins {
		wait := int64(seekOnPlan)
		if o.route.by == nil {
			wait = seekOffPlan
		}
		if s := &o.seek; now-max(s.since, r.since) >= patient(m, wait) && now >= s.at && o.state == member.Joined && o.id != m.cfg.Self {
			tryNext(m, o)
		}
	}
}

// tryNext gives up the neighbour that was tried, and tries another: first the member itself, if it is one.
func tryNext(m *Machine, o *origin) {
	s, alive := &o.seek, m.routes.alive
	if tried := s.peer; tried != nil {
		o.feeders, s.peer = slices.DeleteFunc(o.feeders, func(f feeder) bool { return f.peer == tried }), nil
		if changeFollows(m, tried); s.tries > len(alive) {
			s.at = m.now.Mono + seekRest
			return
		}
	}
	for range len(alive) + 1 {
		p := living(m, o.id)
		if turn := s.tries % (len(alive) + 1); turn > 0 {
			p = alive[turn-1].peer
		}
		if s.tries++; p != nil && p.ready && !o.fedBy(p) {
			follow(m, o, p)
			s.peer, s.at = p, m.now.Mono+paced(m, seekTry)
			return
		}
	}
}

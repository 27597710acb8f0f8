package replication

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// This file makes two kinds of membership change in a fabric that relays logs along trees instead of a full mesh (a sparse one).
//
// A mark is a log entry by which a member confirms that it accepts no more entries from the evicted members. The anchor, which
// coordinates membership, needs these confirmations to choose the last entry of each evicted log.
//
// The anchor also makes a silent member a leaf of the relay trees, so that logs are routed around it.

// Intervals in milliseconds.
const (
	markInterval = 1000  // between marks of one member
	markTimeout  = 5000  // before an eviction report, sent as a message, replaces a missing mark
	leafTimeout  = 30000 // silence after which a member stops being a relay
	leafInterval = 1000  // between the anchor's checks for silent members
)

// marks holds the timers of this location's marks and leaf changes.
type marks struct {
	requestedAt     int64 // when a mark was last requested
	neededSince     int64 // since when a mark is needed; zero if none is
	leavesCheckedAt int64 // when the anchor last checked for silent members
}

// routesKnown reports whether all members understand marks and leaves. A member of an
// earlier version could not apply a log past them.
func routesKnown(m *Machine) bool {
	// Either the member table already has such changes, or the lowest protocol version of the members supports them.
	return m.progress.Members.HasRoutes() || levelOf(m, func(o *origin) bool { return o.state == member.Joined }) >= feature.Trees
}

// markEnds commits a mark once this location has acted on all known evictions, and the entries that it received from the
// evicted members are durable. The mark's causal dependencies tell the anchor how much of their logs this location has, because
// the anchor applies the mark only after those entries. markEnds returns true if the mark is overdue, for example because an
// untrusted clock blocks all commits here.
func markEnds(m *Machine) (overdue bool) {
	k, evicted := &m.evict.marks, m.progress.Members.Evicted()
	// A mark carries the number of evictions so far. No new one is needed if this location's last mark has the current number.
	if m.progress.Members.Marked(m.cfg.Self) == evicted {
		k.neededSince = 0
		return false
	}
	if k.neededSince == 0 {
		k.neededSince = m.now.Mono
	}
	if k.requestedAt == 0 || m.now.Mono-k.requestedAt >= markInterval {
		if _, durable := m.ownReport(); durable {
			k.requestedAt = m.now.Mono
			m.emit(AppendMember{member.Change{Kind: member.Mark, Origin: m.cfg.Self, Evicted: evicted}})
		}
	}
	return m.now.Mono-k.neededSince >= markTimeout
}

// placeLeaves lets the anchor stop routing logs through silent members, by making them leaves.
// At most a quarter of all members become leaves. This affects only latency.
func placeLeaves(m *Machine) {
	at := &m.evict.marks.leavesCheckedAt
	// Only the anchor does this, and not while it is joining or receiving a snapshot (m.sink).
	if !sparse(m) || m.progress.Members.Anchor() != m.cfg.Self || m.joining() || m.sink.active || *at != 0 && m.now.Mono-*at < leafInterval {
		return
	}
	*at = m.now.Mono
	if !routesKnown(m) {
		return
	}
	members := m.progress.Members.Remaining()
	leaves := 0
	for i := range members {
		if members[i].Leaf {
			leaves++
		}
	}
	for i := range members {
		o := m.known(members[i].Origin)
		if o == nil || o.id == m.cfg.Self || m.now.Wall-o.joined.Millis() < leafTimeout {
			continue // a new member is silent until it has copied the data
		}
		// o.said.at is when the member was last heard, directly or through a relay.
		switch silent := m.now.Mono-max(o.said.at, m.routes.treesSince) >= leafTimeout; {
		case silent && !members[i].Leaf && 4*(leaves+1) <= len(members):
			m.emit(roleChange(o.id, member.Leaf))
			return
		case !silent && members[i].Leaf && o.said.at != 0:
			m.emit(roleChange(o.id, member.Relay))
			return
		}
	}
}

func roleChange(o clock.Origin, kind member.Kind) AppendMember {
	return AppendMember{member.Change{Kind: kind, Origin: o}}
}

package replication

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Each member (location) of a fabric has its own log, which all others replicate. A fabric that is too large for a full mesh is called
// sparse, and relays the logs along trees. This file handles two consequences of a failed member in such a fabric.
//
// When a member is evicted (removed by force), the others may have received different amounts of its log, and must agree on where it
// ends. So each writes a mark into its own log: an entry that confirms that it accepts no more entries from the evicted members. The
// anchor, the member that coordinates membership, needs these confirmations to choose the last entry of each evicted log.
//
// The anchor also makes a silent member a leaf of the relay trees, so that logs are routed around it.

// Intervals in milliseconds.
const (
	markInterval = 1000  // between marks of one member
	markTimeout  = 5000  // before a member that could not commit its mark confirms by a message instead
	leafTimeout  = 30000 // silence after which a member stops being a relay
	leafInterval = 1000  // between the anchor's checks for silent members
)

// marks holds the timers of this location's marks and leaf changes.
type marks struct {
	requestedAt     int64 // when a mark was last requested
	neededSince     int64 // since when a mark is needed; zero if none is
	leavesCheckedAt int64 // when the anchor last checked for silent members
}

// markEnds commits a mark once this location has acted on all known evictions, and the entries that it received from the
// evicted members are durable. The mark's causal dependencies tell the anchor how much of their logs this location has, because
// the anchor applies the mark only after those entries. markEnds returns true if the mark is overdue, for example because a
// suspect wall clock blocks all commits here.
func markEnds(m *Machine) (overdue bool) {
	timers, evicted := &m.evict.marks, m.progress.Members.Evicted()
	// A mark carries the number of evictions so far. No new one is needed if this location's last mark has the current number.
	if m.progress.Members.Marked(m.cfg.Self) == evicted {
		timers.neededSince = 0
		return false
	}
	if timers.neededSince == 0 {
		timers.neededSince = m.now.Mono
	}
	if timers.requestedAt == 0 || m.now.Mono-timers.requestedAt >= markInterval {
		if _, durable := m.ownReport(); durable {
			timers.requestedAt = m.now.Mono
			m.emit(AppendMember{member.Change{Kind: member.Mark, Origin: m.cfg.Self, Evicted: evicted}})
		}
	}
	return m.now.Mono-timers.neededSince >= markTimeout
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

package replication

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// Spans of what members say in the log of a fabric with planned links, in milliseconds.
const (
	markEvery = 1000  // between marks of one member
	markWait  = 5000  // until a report takes the place of a mark
	leafAfter = 30000 // without a claim of a member, until others do not get logs by way of it any more
	leafEvery = 1000  // between such decisions of the anchor
)

// marks is what this location last said in the log.
type marks struct {
	at     int64 // when a mark was last asked for
	since  int64 // since when one is wanted, zero when none is
	leafAt int64 // at the anchor: when members were last looked at
}

// routesKnown tells whether all members know marks and leaves. One of an earlier version could apply nothing that follows them in a log.
func routesKnown(m *Machine) bool {
	return m.progress.Members.HasRoutes() || levelOf(m, func(o *origin) bool { return o.state == member.Joined }) >= TreesLevel
}

// markEnds commits a mark once this location has acted on all evictions that it knows of, and has on disk all that it had taken of the leavers
// before. What the mark depends on is the report of this location: the anchor applies it only after all that. True when no mark comes about: a
// location whose clock is not trusted commits nothing.
func markEnds(m *Machine) (late bool) {
	k, evicted := &m.evict.marks, m.progress.Members.Evicted()
	if m.progress.Members.Marked(m.cfg.Self) == evicted {
		k.since = 0
		return false
	}
	if k.since == 0 {
		k.since = m.now.Mono
	}
	if k.at == 0 || m.now.Mono-k.at >= markEvery {
		if _, settled := m.ownReport(); settled {
			k.at = m.now.Mono
			m.emit(AppendMember{member.Change{Kind: member.Mark, Origin: m.cfg.Self, Evicted: evicted}})
		}
	}
	return m.now.Mono-k.since >= markWait
}

// placeLeaves has the anchor take members out of the ways of others while they are not heard, at most a quarter of all. That changes delays alone.
func placeLeaves(m *Machine) {
	at := &m.evict.marks.leafAt
	if !sparse(m) || m.progress.Members.Anchor() != m.cfg.Self || m.joining() || m.sink.active || *at != 0 && m.now.Mono-*at < leafEvery {
		return
	}
	*at = m.now.Mono
	if !routesKnown(m) {
		return
	}
	all := m.progress.Members.Remaining()
	leaves := 0
	for i := range all {
		if all[i].Leaf {
			leaves++
		}
	}
	for i := range all {
		o := m.known(all[i].Origin)
		if o == nil || o.id == m.cfg.Self || m.now.Wall-o.joined.Millis() < leafAfter {
			continue // a newcomer says nothing before it has its copy of the data
		}
		switch silent := m.now.Mono-max(o.said.at, m.routes.since) >= leafAfter; {
		case silent && !all[i].Leaf && 4*(leaves+1) <= len(all):
			m.emit(placed(o.id, member.Leaf))
			return
		case !silent && all[i].Leaf && o.said.at != 0:
			m.emit(placed(o.id, member.Relay))
			return
		}
	}
}

func placed(o clock.Origin, kind member.Kind) AppendMember {
	return AppendMember{member.Change{Kind: kind, Origin: o}}
}

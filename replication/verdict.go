package replication

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// In a fabric with failover, the anchor evicts the members that have been silent for the fabric's duration. With voters, its deputies do
// the same to the anchor. Clocks decide only when. What is safe follows from the member table and the voters' record, against which each
// verdict is checked again when it is committed.

// Intervals in milliseconds.
const (
	verdictInterval = 1000  // between the anchor's checks
	maxAwayAfter    = 15000 // the silence from which a member is away; longer than between two reports of an idle fabric
)

// verdicts holds the timers of the anchor, or of a deputy that may take over.
type verdicts struct {
	checkedAt int64
	blockedAt int64 // when the anchor last could not have evicted anybody
}

// FailoverStatus is how failover stands as this location sees it. Only the views of the anchor and its deputies decide.
type FailoverStatus struct {
	Away    []AwayMember
	Blocker member.Blocker
}

// AwayMember is a joined member that is not heard.
type AwayMember struct {
	Origin   clock.Origin
	SilentMs int64 // counted from the start of this process, or from the member's join, if it has not been heard since
}

// awayAfter is the silence from which a member is expected not to take part in the eviction of others.
func awayAfter(m *Machine) int64 { return min(maxAwayAfter, m.progress.Members.Failover().AfterMs/2) }

// silence returns for how long a member has not been heard, directly or through others, and whether it is away.
func silence(m *Machine, id clock.Origin) (ms int64, away bool) {
	o := m.known(id)
	if o == nil || id == m.cfg.Self {
		return 0, false
	}
	heardAt := max(o.said.at, o.said.aliveAt)
	ms = m.now.Mono - max(heardAt, o.knownSince)
	return ms, heardAt == 0 || ms >= awayAfter(m)
}

func failoverStatus(m *Machine) (s FailoverStatus) {
	members := m.progress.Members
	if !members.Failover().On() {
		return s
	}
	silent := map[clock.Origin]bool{}
	for _, mem := range members.Remaining() {
		if ms, away := silence(m, mem.Origin); away {
			s.Away, silent[mem.Origin] = append(s.Away, AwayMember{mem.Origin, ms}), true
		}
	}
	s.Blocker = members.Blocker(func(o clock.Origin) bool { return silent[o] })
	return s
}

// stepFailover arms failover at the anchor, and evicts the members that are due. At a deputy of the anchor, it takes over when that is due.
func stepFailover(m *Machine) {
	members, v := &m.progress.Members, &m.verdicts
	setting := members.Failover()
	if !setting.On() || m.joining() || m.sink.active || v.checkedAt != 0 && m.now.Mono-v.checkedAt < verdictInterval {
		return
	}
	isAnchor := members.Anchor() == m.cfg.Self
	if !isAnchor && !members.MayTakeOver(m.cfg.Self) {
		return
	}
	hasPaused := v.checkedAt == 0 || m.now.Mono-v.checkedAt >= awayAfter(m) // or it has only just become the anchor
	if v.checkedAt = m.now.Mono; hasPaused {
		v.blockedAt = m.now.Mono
	}
	if !setting.Armed {
		if m.assess.stable.Covers(setting.Stamp) {
			m.emit(AppendMember{members.Arm()})
		}
		return
	}
	status := failoverStatus(m)
	if status.Blocker != (member.Blocker{}) {
		v.blockedAt = m.now.Mono
	}
	// After a partition or a pause of its own, the anchor hears the members again one after the other. The last must not be evicted for that.
	if m.now.Mono-v.blockedAt < awayAfter(m) {
		return
	}
	for _, away := range status.Away {
		switch {
		case away.SilentMs < setting.AfterMs:
		case isAnchor:
			m.emit(AppendMember{member.Change{Kind: member.Verdict, Origin: away.Origin}})
		case away.Origin == members.Anchor():
			m.emit(AppendMember{members.TakeOver(m.cfg.Self)})
		}
	}
}

package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/internal/feature"
)

// Two locations may share thousands of fabrics. Where both call a fabric idle, they suspend its heartbeat, and the ping of
// their link shows that they are alive. The fabric then reports only as often as it renews its vouched time.

// Intervals in milliseconds.
const (
	idleReportInterval = 5000
	idleReportDelay    = 1500    // after the moment at which idle fabrics renew their clock's ceiling; the vouched time has reached it by then
	freshnessWindow    = 600_000 // for which a read with bounded staleness keeps the heartbeats going, so that the next one need not ask
)

// idleFlags is what the last heartbeats between this location and a peer said in Heartbeat.Idle.
type idleFlags struct {
	sent, received bool
	graceUntil     int64 // until then the peer may still rely on the last flag that was set
}

// needsNoHeartbeats reports whether this location expects nothing from a peer, and has nothing for it.
func needsNoHeartbeats(m *Machine, p *peer) bool {
	if !m.cfg.SuspendIdle || !m.progress.Quiet || sparse(m) || p.feature < feature.IdleHeartbeats {
		return false
	}
	waits := len(m.wants.list) > 0 || m.now.Mono < m.wants.freshUntil
	changesMembers := m.joining() || m.sink.active || m.progress.Founders != nil || len(m.evict.leaving) > 0
	return !waits && !changesMembers && p.heard.vector.Equal(m.progress.Vector)
}

// suspended reports whether both sides have agreed to do without heartbeats, and this one still can.
func suspended(m *Machine, p *peer) bool {
	return p.ready && p.idle.sent && p.idle.received && needsNoHeartbeats(m, p)
}

func allSuspended(m *Machine) bool {
	return !slices.ContainsFunc(m.peers, func(p *peer) bool { return p.up && !suspended(m, p) }) &&
		slices.ContainsFunc(m.peers, func(p *peer) bool { return p.up })
}

// announceIdle returns Heartbeat.Idle for a peer. A location that misses a member needs its claims from the others.
func announceIdle(m *Machine, p *peer, hearsAll bool) bool {
	if p.idle.sent = hearsAll && needsNoHeartbeats(m, p); p.idle.sent {
		p.idle.graceUntil = m.now.Mono + idleReportInterval + deafAfter
	}
	return p.idle.sent
}

// nextIdleReport returns the same moments for all fabrics of a location, so that their reports share packets and wakeups.
func nextIdleReport(last int64) int64 {
	return last + idleReportInterval - (last+idleReportInterval-idleReportDelay)%idleReportInterval
}

// overdue reports whether a member has been silent for longer than agreed.
func overdue(m *Machine, o *origin) bool {
	silent := m.now.Mono - o.said.at
	if silent < deafAfter {
		return false
	}
	p := m.session(o.id)
	return p == nil || !p.idle.received || m.now.Mono >= p.idle.graceUntil || silent >= idleReportInterval+deafAfter
}

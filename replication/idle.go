package replication

import (
	"github.com/selvedge-db/selvedge/clock"
)

// Two locations may share thousands of fabrics. If both consider a fabric idle, they suspend its frequent heartbeats, and rely
// on the connection's pings for liveness. Each then sends only one heartbeat per idleReportInterval, called a report. That is
// how often it renews its closed timestamp, the time up to which it guarantees that its log is complete.

// Intervals in milliseconds.
const (
	idleReportInterval = 5000
	// idleReportDelay is how long a report follows the periodic renewal of the closed timestamp (fabric's upkeepLoop), so that it carries the
	// new one.
	idleReportDelay = 1500
	// freshnessWindow is how long heartbeats continue after a read with bounded staleness, to save the next such read a round trip.
	freshnessWindow = 600_000
)

// MaxIdleAgeMs is how stale the copy of a healthy peer's log can appear in an idle fabric. Each report echoes the send time
// of the last one in the other direction, and proves freshness only as of that time. The age therefore reaches two intervals
// plus a round trip. The failure detector's timeout, deafAfter, is the allowance for that round trip.
const MaxIdleAgeMs = 2*idleReportInterval + deafAfter

// suspension is the agreement with one peer to do without heartbeats.
type suspension struct {
	wanted         bool  // this location expects nothing from the peer, and has nothing for it
	sent, received bool  // Heartbeat.Idle of the last heartbeat in each direction
	graceUntil     int64 // the time until which the peer may still act on the last Idle flag sent to it
}

// considerSuspension decides whether this location wants to suspend heartbeats with the peer. own is this location's version vector,
// which must equal the one that the peer last sent.
func (p *peer) considerSuspension(idle bool, own clock.Vector) {
	p.idle.wanted = idle && p.ready && p.heard.vector.Equal(own)
}

func (s *suspension) agreed() bool { return s.wanted && s.sent && s.received }

// announce returns the Idle flag for the next heartbeat. hearsAll is false while this location receives nothing from some other location of
// the fabric. The flag is then false too, because the peers' heartbeats must relay that location's replication progress.
func (s *suspension) announce(now int64, hearsAll bool) bool {
	if s.sent = s.wanted && hearsAll; s.sent {
		s.graceUntil = now + idleReportInterval + deafAfter
	}
	return s.sent
}

// allowedSilence returns how long a location may be silent before it is suspected to have failed. p is nil if there is no session with it.
func allowedSilence(p *peer, now int64) int64 {
	if p != nil && p.idle.received && now < p.idle.graceUntil {
		return idleReportInterval + deafAfter
	}
	return deafAfter
}

// allSuspended reports whether at least one peer is connected, and heartbeats are suspended with all connected peers.
func allSuspended(peers []*peer) (linked bool) {
	for _, p := range peers {
		if p.up && !p.idle.agreed() {
			return false
		}
		linked = linked || p.up
	}
	return linked
}

// nextIdleReport returns when the report after last is due. All fabrics of a location get the same times, and so share packets and wakeups.
func nextIdleReport(last int64) int64 {
	return last + idleReportInterval - (last+idleReportInterval-idleReportDelay)%idleReportInterval
}

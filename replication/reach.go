package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
)

// This file is the failure detector. If the link between locations A and C breaks, B can still relay their log entries. So A counts
// C as unreachable only if no peer can relay for it. The verdict only ends waits early, so no guarantee depends on it.
//
// The locations (members) of a small fabric form a full mesh. Each one's heartbeats list the members that it has not heard directly
// for deafAfter: it is "deaf" to them, and so no direct relay. In a large (sparse) fabric, most members have no direct link. There a
// member is reachable while its periodic reports of replication progress ("claims") keep arriving.
//
// Below, m is this location's replication state machine, p a direct link, and o what m knows of one member. o.said records when that
// member's reports last arrived.

// Timeouts in milliseconds.
const (
	connectTimeout = 3000                  // after the start, for the first connection to a member
	relayTimeout   = passAgain + deafAfter // between two relayed reports of a member; a relay resends one after passAgain
	claimTimeout   = 2 * claimIdleInterval // between two reports of a member, in a sparse fabric
)

// unheardMembers holds the members that a peer does not hear directly, as its heartbeats list them in the field Deaf.
type unheardMembers struct {
	since    map[clock.Origin]int64 // local time at which the peer first listed each
	listedAt int64                  // the peer's time of its last list
}

// note records the list of a heartbeat. A peer sends its list only once per beatIdle, the heartbeat interval of an idle link,
// so an empty list means nothing before that interval has passed.
func (d *unheardMembers) note(h *Heartbeat, now int64) {
	if len(h.Deaf) == 0 {
		if h.Mono-d.listedAt >= beatIdle {
			d.since = nil
		}
		return
	}
	since := make(map[clock.Origin]int64, len(h.Deaf))
	for _, id := range h.Deaf {
		at, listed := d.since[id]
		if !listed {
			at = now
		}
		since[id] = at
	}
	d.since, d.listedAt = since, h.Mono
}

// noteRelay records that a member's progress report was relayed by a peer that has long had no connection to that member. This
// proves that a multi-hop path exists.
func noteRelay(m *Machine, p *peer, o *origin) {
	if since, deaf := p.deaf.since[o.id]; deaf && m.now.Mono-since >= deafAfter {
		o.said.relayedAt = m.now.Mono
	}
}

// announceLoss makes heartbeats due immediately in a full mesh, so that peers learn of a connection that has just ended.
func announceLoss(m *Machine) {
	if sparse(m) {
		return
	}
	// Backdate each peer's last heartbeat and last list of unheard members, and resume heartbeats that were suspended while idle.
	for _, p := range m.peers {
		p.beatAt, p.deafAt = min(p.beatAt, m.now.Mono-beatIdle), m.now.Mono-beatIdle
		p.idle.sent = false
	}
}

// disconnected reports whether the connection to a member was up and has ended.
func disconnected(m *Machine, o *origin) bool {
	return m.session(o.id) == nil && slices.ContainsFunc(m.peers, func(p *peer) bool { return p.origin == o.id && !p.up })
}

// outageOf lists the members without a connection that cannot confirm that this location has their latest writes (Silent), and those among them
// whose entries cannot arrive through a relay either (Unreachable).
func outageOf(m *Machine) (out fabric.Outage) {
	members := m.progress.Members.Counted()
	out.NoDeputy = lacksDeputy(m)
	isolated := !slices.ContainsFunc(m.peers, mayRelay)
	for i := range members {
		o, p := m.known(members[i].Origin), m.named[members[i].Name]
		if o == nil || o.id == m.cfg.Self || p != nil && p.up {
			continue
		}
		if o.said.at == 0 && (p == nil || p.origin != o.id) && m.now.Mono-m.startedAt < patient(m, connectTimeout) {
			continue // never heard from, but it may still be connecting after this location's start
		}
		unreachable := isolated || !isReachableByRelay(m, o)
		if unreachable {
			out.Unreachable = append(out.Unreachable, o.id)
		}
		if unreachable || !sparse(m) { // a full mesh relays entries, but not those confirmations
			out.Silent = append(out.Silent, o.id)
		}
	}
	return out
}

func mayRelay(p *peer) bool { return p.up && p.refused == 0 && !p.joining }

// isReachableByRelay reports whether entries may still pass between this location and a member through others.
func isReachableByRelay(m *Machine, o *origin) bool {
	if sparse(m) {
		// treesSince is when this location began to use relay trees.
		// patient lengthens a timeout if all locations share one process.
		return m.now.Mono-max(o.said.at, m.routes.treesSince, m.startedAt) < patient(m, claimTimeout)
	}
	if at := o.said.relayedAt; at != 0 && m.now.Mono-at < relayTimeout {
		return true
	}
	return slices.ContainsFunc(m.peers, func(p *peer) bool {
		_, deaf := p.deaf.since[o.id]
		return mayRelay(p) && !deaf
	})
}

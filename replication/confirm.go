package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
)

// In a fabric with failover, an answer that relies on a constraint waits until one of this location's deputies has confirmed it. The
// deputy's heartbeat shows two things:
//
//   - Its version vector covers all that the operation saw or wrote. So an eviction of this location cannot undo that.
//   - It echoes a heartbeat that left here after the operation. A member refuses a location once it knows of its eviction, and no
//     successor inherits before that. So this location was still the owner when the operation ran.
//
// That is the only fence: no clock is trusted. Only heartbeats on a direct link count, because a member also answers relayed questions of
// a location that it is evicting. A deputy of several machines first verifies that its answer comes from the right one (echoguard.go).

// confirmations holds the waits for a deputy.
type confirmations struct {
	list       []confirmation // oldest first
	lastBeatAt int64          // of the last heartbeat to any peer
}

type confirmation struct {
	id    uint64
	after int64 // only echoes of heartbeats from this time on count
	held  clock.Vector
	of    clock.Origin // the incarnation at which the operation ran
}

// awaitDeputy starts a wait. All waits share the heartbeats.
func awaitDeputy(m *Machine, id uint64, w Want) {
	c := &m.confirm
	after := max(m.now.Mono, c.lastBeatAt+1) // a heartbeat of this millisecond may predate the operation
	c.list = append(c.list, confirmation{id: id, after: after, held: w.Held, of: w.DeputyOf})
	m.beatsAt = 0
	m.settle()
}

// cancelConfirmation ends a wait, and returns the deputies.
func cancelConfirmation(m *Machine, id uint64) (awaited []AwaitedMember) {
	i := slices.IndexFunc(m.confirm.list, func(c confirmation) bool { return c.id == id })
	if i < 0 {
		return nil
	}
	m.confirm.list = slices.Delete(m.confirm.list, i, i+1)
	for _, o := range m.progress.Members.DeputiesOf(m.cfg.Self).All() {
		awaited = append(awaited, AwaitedMember{o, -1})
	}
	return awaited
}

// meetConfirmations emits Met for the waits that a deputy has confirmed, and for all once failover is off.
func meetConfirmations(m *Machine) {
	if len(m.confirm.list) == 0 || m.joining() || m.sink.active {
		return
	}
	meet := func(holds func(*confirmation) bool) {
		m.confirm.list = slices.DeleteFunc(m.confirm.list, func(c confirmation) bool {
			met := c.of == m.cfg.Self && holds(&c)
			if met {
				m.emit(Met{c.id})
			}
			return met
		})
	}
	if !m.progress.Members.Failover().On() {
		meet(func(*confirmation) bool { return true })
	}
	for _, id := range m.progress.Members.DeputiesOf(m.cfg.Self) {
		if p := m.session(id); p != nil && isDeputy(m, p) {
			echo, has := m.known(id).said.echo, claim{vector: p.heard.vector}
			meet(func(c *confirmation) bool { return c.after <= echo && m.claimCovers(&has, c.held) })
		}
	}
}

// isDeputy reports whether a peer can confirm for this location.
func isDeputy(m *Machine, p *peer) bool {
	members := &m.progress.Members
	return !p.joining && members.DeputiesOf(m.cfg.Self).Has(p.origin) && members.StateOf(p.origin) == member.Joined
}

// mustAskDeputy reports whether a wait has begun since a peer was last asked to confirm.
func mustAskDeputy(m *Machine, p *peer) bool {
	list := m.confirm.list
	return len(list) > 0 && list[len(list)-1].after > p.eager.confirmAskedAt && isDeputy(m, p)
}

// asksDeputy is called for each heartbeat, and reports whether it should request a confirmation. Ordinary heartbeats repeat the
// request, in case it was lost.
func asksDeputy(m *Machine, p *peer) bool {
	m.confirm.lastBeatAt = m.now.Mono
	ask := mustAskDeputy(m, p) || len(m.confirm.list) > 0 && !p.eager.answer && isDeputy(m, p)
	if ask {
		p.eager.confirmAskedAt = m.now.Mono
	}
	return ask
}

// wantsConfirmation is called for each heartbeat, and returns its Confirm. All heartbeats to a deputy have that during a wait, whether
// or not they ask for an answer at once, because it echoes only the last that it has got.
func wantsConfirmation(m *Machine, p *peer) bool {
	wanted := len(m.confirm.list) > 0 && isDeputy(m, p)
	if !wanted {
		p.eager.plainBeatAt = m.now.Mono
	}
	return wanted
}

// noteEcho records an echo, if it can confirm. That of a heartbeat without Confirm cannot, even if the peer has become a deputy since.
func noteEcho(o *origin, p *peer, echo int64) {
	if echo > p.eager.plainBeatAt {
		o.said.echo = echo
	}
}

// lacksDeputy reports that failover is on and no deputy can answer. Like all of Outage, it only ends waits early.
func lacksDeputy(m *Machine) bool {
	members := &m.progress.Members
	if !members.Failover().On() || m.now.Mono-m.startedAt < patient(m, connectTimeout) {
		return false
	}
	if self, _ := members.ByOrigin(m.cfg.Self); sparse(m) && m.now.Wall-self.Appointed.Time.Millis() < patient(m, connectTimeout) {
		return false // the links to new deputies are still being dialled
	}
	return !slices.ContainsFunc(members.DeputiesOf(m.cfg.Self).All(), func(o clock.Origin) bool {
		deputy, _ := members.ByOrigin(o)
		p := m.named[deputy.Name]
		return deputy.State == member.Joined && p != nil && p.up && !p.joining
	})
}

// deputyLinks lists the deputies of this location and the members whose deputy it is. A sparse fabric links them besides its plan.
func deputyLinks(m *Machine) (links []clock.Origin) {
	members := &m.progress.Members
	if !members.Failover().On() {
		return nil
	}
	own := members.DeputiesOf(m.cfg.Self)
	for _, other := range members.Remaining() {
		if own.Has(other.Origin) || other.Deputies.Has(m.cfg.Self) {
			links = append(links, other.Origin)
		}
	}
	return links
}

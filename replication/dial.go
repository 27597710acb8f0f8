package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

// In a fabric with too many locations (members) for a full mesh, each connects only to the few neighbours that package plan assigns to it.
// If those fail, the location could be cut off, so it gradually asks for connections (links) to other nearby members. It withdraws those
// requests when enough planned neighbours are back. A clock.Origin is the id of a member.

const (
	minLiveLinks   = 3    // planned links that must be alive
	extraLinksStep = 4    // links added at a time while fewer are alive
	dialTimeout    = 3000 // milliseconds before a requested link counts as missing
)

// dialState records the links that this location has requested.
type dialState struct {
	requested      []string // sorted
	isolated       bool     // too few neighbours are alive
	extraLinks     int      // nearest members requested in addition to the plan
	lastExpandedAt int64    // when extraLinks last grew
}

// updateWantedLinks emits the set of wanted links when it changes. m is the replication state machine, which does no I/O: its runner opens the
// connections.
func updateWantedLinks(m *Machine) {
	d, p := &m.routes.dialState, m.routes.plan
	planned := p.Links(m.cfg.Self)
	live := 0
	for _, q := range m.peers {
		if q.follows.alive && slices.Contains(planned, q.origin) {
			live++
		}
	}
	wasIsolated := d.isolated
	d.isolated = live < min(minLiveLinks, len(planned))
	switch {
	case !d.isolated:
		d.extraLinks = 0
	case !wasIsolated:
		d.lastExpandedAt = m.now.Mono
	case len(m.routes.alive) < minLiveLinks && m.now.Mono-d.lastExpandedAt >= dialTimeout:
		d.extraLinks, d.lastExpandedAt = min(d.extraLinks+extraLinksStep, len(m.progress.Members.Remaining())), m.now.Mono
	}
	if d.extraLinks > 0 {
		planned = append(planned, nearestMembers(m, planned, d.extraLinks)...)
	}
	planned = slices.Concat(planned, deputyLinks(m))
	names := make([]string, 0, len(planned))
	for _, o := range planned {
		if mem, ok := m.progress.Members.ByOrigin(o); ok {
			names = append(names, mem.Name)
		}
	}
	slices.Sort(names)
	if names = slices.Compact(names); !slices.Equal(names, d.requested) {
		d.requested = names
		m.emit(Dial{names})
	}
}

// nearestMembers returns the nearest members that are not excluded.
func nearestMembers(m *Machine, excluded []clock.Origin, limit int) []clock.Origin {
	all := slices.DeleteFunc(m.routes.plan.Nearest(m.cfg.Self), func(o clock.Origin) bool { return slices.Contains(excluded, o) })
	return all[:min(limit, len(all))]
}

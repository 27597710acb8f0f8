package replication

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
)

const (
	leastLinks = 3    // of the plan that must be alive
	moreLinks  = 4    // that are asked for at a time while fewer are
	dialWait   = 3000 // milliseconds until links that were asked for count as missing
)

// dialling is which links this location has asked for.
type dialling struct {
	asked  []string // sorted
	lonely bool     // hardly any neighbour is alive
	more   int      // how many of the nearest members are asked for beside those of the plan
	at     int64    // when that last grew
}

// dial says to whom this location wants links, when that has changed: to those
// of the plan, and while hardly any of them is alive to the nearest others, too.
func dial(m *Machine) {
	d, p := &m.routes.dialling, m.routes.plan
	planned := p.Links(m.cfg.Self)
	live := 0
	for _, q := range m.peers {
		if q.follows.alive && slices.Contains(planned, q.origin) {
			live++
		}
	}
	was := d.lonely
	d.lonely = live < min(leastLinks, len(planned))
	switch {
	case !d.lonely:
		d.more = 0
	case !was:
		d.at = m.now.Mono
	case len(m.routes.alive) < leastLinks && m.now.Mono-d.at >= dialWait:
		d.more, d.at = min(d.more+moreLinks, len(m.progress.Members.Remaining())), m.now.Mono
	}
	if d.more > 0 {
		planned = append(planned, nearest(m, planned, d.more)...)
	}
	names := make([]string, 0, len(planned))
	for _, o := range planned {
		if mem, ok := m.progress.Members.ByOrigin(o); ok {
			names = append(names, mem.Name)
		}
	}
	slices.Sort(names)
	if !slices.Equal(names, d.asked) {
		d.asked = names
		m.emit(Dial{names})
	}
}

// nearest gives the nearest members that are not among those given.
func nearest(m *Machine, but []clock.Origin, most int) []clock.Origin {
	all := slices.DeleteFunc(m.routes.plan.Nearest(m.cfg.Self), func(o clock.Origin) bool { return slices.Contains(but, o) })
	return all[:min(most, len(all))]
}

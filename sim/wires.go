package sim

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/replication/plan"
)

// topology records which pairs of simulated locations (sites) have a network link. In a full mesh, plans is nil and all pairs are linked. That
// does not scale, so in a sparse mesh replication's planner (plans) links each location to a few others, which relay its writes.
type topology struct {
	plans    *replication.Plans
	wantedBy map[[2]int]int // why each link exists (byLower, byHigher, byPlan), by pair of site indexes, the lower first
}

// newTopology uses plans for a run with many locations, or with sparse links.
func newTopology(cfg Config) topology {
	shape := plan.Default()
	switch {
	case cfg.Torn:
		// This scenario evicts locations that go on writing. It uses no relays: each location receives writes directly from
		// their writer, even a partly isolated one.
		shape = plan.Shape{Near: cfg.Locations, Children: cfg.Locations}
	case cfg.Sparse:
		shape = plan.Shape{Near: 1, Directions: 2, Far: 1, Children: 2}
	case cfg.Locations < shape.Mesh: // few enough for a full mesh
		return topology{}
	}
	return topology{replication.NewPlans(shape), map[[2]int]int{}}
}

// linked reports whether two locations have a link.
func (n *network) linked(a, b *site) bool {
	return n.topology.plans == nil || n.topology.wantedBy[[2]int{min(a.index, b.index), max(a.index, b.index)}] != 0
}

// These bits of topology.wantedBy record why a link exists: either end has dialled it, or the initial plan has it.
const (
	byLower = 1 << iota
	byHigher
	byPlan
)

// dialled sets the peers that a location dials. It creates the links to them, and removes the links that are no longer wanted.
func (n *network) dialled(s *site, names []string) {
	for _, other := range n.w.sites {
		if other == s {
			continue
		}
		end := byLower
		if s.index > other.index {
			end = byHigher
		}
		n.setLinkWanted(s, other, end, slices.Contains(names, other.name))
	}
}

// setLinkWanted sets or clears one reason for a link between two locations, and connects or disconnects them as needed.
func (n *network) setLinkWanted(a, b *site, reason int, wanted bool) {
	id := [2]int{min(a.index, b.index), max(a.index, b.index)}
	before := n.topology.wantedBy[id]
	after := before &^ reason
	if wanted {
		after |= reason
	}
	n.topology.wantedBy[id] = after
	switch {
	case before == 0 && after != 0 && !n.link(a.index, b.index).cut && !n.link(b.index, a.index).cut:
		n.renew(a, b) // connect them, since no network partition is in the way
	case before != 0 && after == 0:
		// End the session in both directions, and report the lost connection to each side.
		n.link(a.index, b.index).session++
		n.link(b.index, a.index).session++
		n.broken(a, b)
		n.broken(b, a)
	}
}

// linkByPlan creates the initial links, before the locations know of each other. It uses the link plan of a fabric with all of them as members.
func (w *world) linkByPlan() {
	if w.net.topology.plans == nil {
		return
	}
	var members []member.Member
	for _, s := range w.sites {
		members = append(members, member.Member{Origin: clock.Origin(s.index + 1), Name: s.name, Latitude: s.place.Latitude, Longitude: s.place.Longitude})
	}
	p := w.net.topology.plans.For(members)
	for i, a := range w.sites {
		for _, b := range w.sites[i+1:] {
			if p.Linked(clock.Origin(a.index+1), clock.Origin(b.index+1)) {
				w.net.setLinkWanted(a, b, byPlan, true)
			}
		}
	}
}

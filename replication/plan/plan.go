package plan

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// Shape sets the density of a plan.
type Shape struct {
	Mesh       int // the largest fabric that is a full mesh
	Near       int // links to the nearest locations
	Directions int // compass sectors, each with a link to its nearest location
	Far        int // links to locations further away
	Children   int // the most children of the root of a tree
}

// Default returns the shape that is used in production.
func Default() Shape { return Shape{Mesh: 32, Near: 4, Directions: 8, Far: 8, Children: 4} }

// MaxMembers is the largest number of members with planned links.
const MaxMembers = 4096

// Plan is the replication topology of a fabric. Each member (location) has a log of its own writes, which all others need. A small fabric
// is a full mesh. In a large one that takes too many connections, so members link to some neighbours, and relay each log along a tree
// rooted at its writer. A clock.Origin identifies both a member and its log. A Plan is immutable.
type Plan struct {
	members []member.Member // sorted by origin
	origins []clock.Origin  // parallel to members
	delays  []int32         // n x n, in microseconds
	links   [][]uint16      // neighbours of each member, sorted; nil for the complete graph
	feeders []uint16        // n x n: each location's parent in the tree of each log
}

// New computes the plan for members that are sorted by origin. Above MaxMembers it is the
// complete graph.
func New(members []member.Member, shape Shape) *Plan {
	p := &Plan{members: members, origins: make([]clock.Origin, len(members))}
	for i := range members {
		p.origins[i] = members[i].Origin
	}
	if n := len(members); n <= max(shape.Mesh, 2) || n > MaxMembers {
		return p
	}
	p.modelDelays()
	p.links = p.chooseLinks(shape)
	p.buildTrees(max(shape.Children, 1))
	return p
}

// modelDelays estimates the delay between every pair of members.
func (p *Plan) modelDelays() {
	n := len(p.members)
	p.delays = make([]int32, n*n)
	for a := range n {
		for b := range a {
			d := int32(mesh.RoundTrip(place(&p.members[a]), place(&p.members[b])).Microseconds() / 2)
			p.delays[a*n+b], p.delays[b*n+a] = d, d
		}
	}
}

func place(m *member.Member) mesh.Place {
	return mesh.Place{ID: m.Name, Latitude: m.Latitude, Longitude: m.Longitude}
}

func (p *Plan) delay(a, b int) int64 { return int64(p.delays[a*len(p.members)+b]) }

// Complete reports whether the plan is a full mesh.
func (p *Plan) Complete() bool { return p.links == nil }

func (p *Plan) find(o clock.Origin) (int, bool) {
	return slices.BinarySearch(p.origins, o)
}

// Has reports whether a member is in the plan.
func (p *Plan) Has(o clock.Origin) bool {
	_, ok := p.find(o)
	return ok
}

// Links returns the neighbours of a member, sorted by origin, or nil if it is not in the plan.
func (p *Plan) Links(o clock.Origin) []clock.Origin {
	at, ok := p.find(o)
	if !ok {
		return nil
	}
	var out []clock.Origin
	if p.Complete() {
		for i := range p.members {
			if i != at {
				out = append(out, p.members[i].Origin)
			}
		}
		return out
	}
	for _, i := range p.links[at] {
		out = append(out, p.members[i].Origin)
	}
	return out
}

// Nearest returns the other members, nearest first, or nil if o is not in the plan. A full mesh has no delays, and lists them by origin.
func (p *Plan) Nearest(o clock.Origin) []clock.Origin {
	at, ok := p.find(o)
	if !ok {
		return nil
	}
	var found []candidate
	for i := range p.members {
		if i != at {
			w := candidate{to: uint16(i)}
			if !p.Complete() {
				w.cost = p.delay(at, i)
			}
			found = append(found, w)
		}
	}
	return p.byCost(found)
}

// byCost returns the candidates' origins, cheapest first.
func (p *Plan) byCost(found []candidate) []clock.Origin {
	slices.SortStableFunc(found, func(x, y candidate) int { return cmp.Compare(x.cost, y.cost) })
	out := make([]clock.Origin, len(found))
	for i := range found {
		out[i] = p.members[found[i].to].Origin
	}
	return out
}

// Linked reports whether two members have a link.
func (p *Plan) Linked(a, b clock.Origin) bool {
	i, ok := p.find(a)
	j, otherOK := p.find(b)
	if !ok || !otherOK || i == j {
		return false
	}
	return p.Complete() || slices.Contains(p.links[i], uint16(j))
}

// Feeder returns the neighbour from which a location gets a log. It returns zero for the
// location's own log and for members that are not in the plan.
func (p *Plan) Feeder(log, at clock.Origin) clock.Origin {
	l, ok := p.find(log)
	a, otherOK := p.find(at)
	switch {
	case !ok || !otherOK || l == a:
		return 0
	case p.Complete():
		return log
	}
	return p.members[p.feeders[l*len(p.members)+a]].Origin
}

// Feeders returns the neighbours from which a location can get a log, shortest path first.
// None of them gets that log through this location.
func (p *Plan) Feeders(log, at clock.Origin) []clock.Origin {
	l, ok := p.find(log)
	a, otherOK := p.find(at)
	if !ok || !otherOK || l == a {
		return nil
	}
	if p.Complete() {
		return []clock.Origin{log}
	}
	var found []candidate
	for _, i := range p.links[a] {
		if delay, avoidsSelf := p.delayTo(l, int(i), a); avoidsSelf {
			found = append(found, candidate{delay + p.delay(int(i), a), i})
		}
	}
	return p.byCost(found)
}

// RoutesThrough reports whether a log passes a relay on its way to a location.
func (p *Plan) RoutesThrough(log, to, relay clock.Origin) bool {
	l, ok := p.find(log)
	t, otherOK := p.find(to)
	r, relayOK := p.find(relay)
	if !ok || !otherOK || !relayOK || p.Complete() {
		return false
	}
	_, avoids := p.delayTo(l, t, r)
	return !avoids
}

// delayTo returns how long a log takes to reach a location, or false if its path goes through the member with the index avoid.
func (p *Plan) delayTo(log, to, avoid int) (delay int64, ok bool) {
	n := len(p.members)
	for to != log {
		from := int(p.feeders[log*n+to])
		if from == avoid {
			return 0, false
		}
		delay += p.delay(from, to) + hopCost
		to = from
	}
	return delay, true
}

package plan

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// Shape is how dense a plan is.
type Shape struct {
	Mesh       int // up to so many members every location links to every other
	Near       int // links to the nearest locations
	Directions int // links to the nearest location in each of so many directions
	Far        int // links to locations further away
	Children   int // locations that an origin itself sends its log to, at most
}

// Default is the shape of a planet.
func Default() Shape { return Shape{Mesh: 32, Near: 4, Directions: 8, Far: 8, Children: 4} }

// MaxMembers is how many members a plan can have.
const MaxMembers = 4096

// Plan is the links between the members of a fabric and a tree for the log of
// each. It never changes, and may be read from anywhere.
type Plan struct {
	members []member.Member // sorted by origin
	origins []clock.Origin  // theirs
	delays  []int32         // n x n, in microseconds
	links   [][]uint16      // neighbours of each member, sorted; nil for the complete graph
	feeders []uint16        // n x n: by log and location, the neighbour that it comes from
}

// New makes the plan for members that are sorted by origin. With more than
// MaxMembers it is the complete graph.
func New(members []member.Member, shape Shape) *Plan {
	p := &Plan{members: members, origins: make([]clock.Origin, len(members))}
	for i := range members {
		p.origins[i] = members[i].Origin
	}
	if n := len(members); n <= max(shape.Mesh, 2) || n > MaxMembers {
		return p
	}
	p.measure()
	p.links = p.choose(shape)
	p.plant(max(shape.Children, 1))
	return p
}

// measure models the delay between all members.
func (p *Plan) measure() {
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

// Complete tells whether every location links to every other, and every origin
// feeds everybody.
func (p *Plan) Complete() bool { return p.links == nil }

func (p *Plan) find(o clock.Origin) (int, bool) {
	return slices.BinarySearch(p.origins, o)
}

// Has tells whether a member is part of the plan.
func (p *Plan) Has(o clock.Origin) bool {
	_, ok := p.find(o)
	return ok
}

// Links lists the members that one has a link to, sorted by origin; none for a
// location that is not part of the plan.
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

// Nearest lists the other members, the nearest first; none for a location that is not part of the plan.
func (p *Plan) Nearest(o clock.Origin) []clock.Origin {
	at, ok := p.find(o)
	if !ok {
		return nil
	}
	var found []way
	for i := range p.members {
		if i != at {
			w := way{to: uint16(i)}
			if !p.Complete() {
				w.cost = p.delay(at, i)
			}
			found = append(found, w)
		}
	}
	return p.inOrder(found)
}

// inOrder lists members, the cheapest first.
func (p *Plan) inOrder(found []way) []clock.Origin {
	slices.SortStableFunc(found, func(x, y way) int { return cmp.Compare(x.cost, y.cost) })
	out := make([]clock.Origin, len(found))
	for i := range found {
		out[i] = p.members[found[i].to].Origin
	}
	return out
}

// Linked tells whether two members have a link.
func (p *Plan) Linked(a, b clock.Origin) bool {
	i, ok := p.find(a)
	j, also := p.find(b)
	if !ok || !also || i == j {
		return false
	}
	return p.Complete() || slices.Contains(p.links[i], uint16(j))
}

// Feeder is the neighbour from which a location gets a log, zero for its own
// and for members that are not part of the plan.
func (p *Plan) Feeder(log, at clock.Origin) clock.Origin {
	l, ok := p.find(log)
	a, also := p.find(at)
	switch {
	case !ok || !also || l == a:
		return 0
	case p.Complete():
		return log
	}
	return p.members[p.feeders[l*len(p.members)+a]].Origin
}

// Feeders lists all neighbours that a location can get a log from, the one with
// the shortest way first. None of them gets that log through this location.
func (p *Plan) Feeders(log, at clock.Origin) []clock.Origin {
	l, ok := p.find(log)
	a, also := p.find(at)
	if !ok || !also || l == a {
		return nil
	}
	if p.Complete() {
		return []clock.Origin{log}
	}
	var found []way
	for _, i := range p.links[a] {
		if delay, above := p.delayTo(l, int(i), a); above {
			found = append(found, way{delay + p.delay(int(i), a), i})
		}
	}
	return p.inOrder(found)
}

// Through tells whether a log passes a relay on its way to a location.
func (p *Plan) Through(log, to, relay clock.Origin) bool {
	l, ok := p.find(log)
	t, also := p.find(to)
	r, too := p.find(relay)
	if !ok || !also || !too || p.Complete() {
		return false
	}
	_, avoids := p.delayTo(l, t, r)
	return !avoids
}

// delayTo is how long a log takes to a location; false when it passes another one.
func (p *Plan) delayTo(log, to, past int) (delay int64, ok bool) {
	n := len(p.members)
	for to != log {
		from := int(p.feeders[log*n+to])
		if from == past {
			return 0, false
		}
		delay += p.delay(from, to) + hop
		to = from
	}
	return delay, true
}

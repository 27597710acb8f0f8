package plan

import (
	"fmt"
	"math/rand"
	"reflect"
	"slices"
	"testing"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/mesh"
)

// randomMembers returns n members that are scattered around the known cities, as in real deployments.
func randomMembers(rng *rand.Rand, n int) []member.Member {
	places, err := mesh.FirstPlaces(mesh.MaxDefaultPlaces)
	if err != nil {
		panic(err)
	}
	out := make([]member.Member, n)
	for i := range out {
		p := places[rng.Intn(len(places))]
		out[i] = member.Member{
			Origin: clock.Origin(3*i + 1), Name: fmt.Sprintf("m%03d", i), State: member.Joined,
			Latitude: p.Latitude + 16*rng.Float64() - 8, Longitude: p.Longitude + 30*rng.Float64() - 15,
		}
		if rng.Intn(10) == 0 && i > 0 { // two locations in one town
			out[i].Latitude, out[i].Longitude = out[i-1].Latitude, out[i-1].Longitude
		}
	}
	return out
}

func shapes() []Shape {
	return []Shape{Default(), {Near: 1, Directions: 2, Far: 1, Children: 2}, {Near: 1, Children: 1}, {Mesh: 3, Directions: 4, Children: 4}, {Far: 1, Children: 3}}
}

func TestRelayTreesReachEveryMember(t *testing.T) {
	t.Parallel()
	for seed := range int64(100) {
		rng := rand.New(rand.NewSource(seed))
		shape := shapes()[seed%5]
		members := randomMembers(rng, 1+rng.Intn(70))
		p := New(members, shape)
		if p.Complete() != (len(members) <= max(shape.Mesh, 2)) {
			t.Fatalf("seed %d: complete is %v with %d members and %+v", seed, p.Complete(), len(members), shape)
		}
		if again := New(slices.Clone(members), shape); !reflect.DeepEqual(p, again) {
			t.Fatalf("seed %d: the same members have two plans", seed)
		}
		for _, log := range members {
			checkTree(t, seed, p, members, log.Origin, shape)
		}
	}
}

// checkTree checks the relay tree of one log: from every member, the chain of feeders (parents in the tree) must lead to the
// log's origin over existing links.
func checkTree(t *testing.T, seed int64, p *Plan, members []member.Member, log clock.Origin, shape Shape) {
	t.Helper()
	children := 0
	for _, m := range members {
		if m.Origin == log {
			if p.Feeder(log, log) != 0 || p.Feeders(log, log) != nil || p.Linked(log, log) {
				t.Fatalf("seed %d: %s gets its own log from others", seed, log)
			}
			continue
		}
		feeder := p.Feeder(log, m.Origin)
		if !p.Linked(feeder, m.Origin) || !slices.Contains(p.Links(m.Origin), feeder) || !slices.Contains(p.Links(feeder), m.Origin) {
			t.Fatalf("seed %d: %s gets the log of %s from %s, which it has no link to", seed, m.Origin, log, feeder)
		}
		if feeder == log {
			children++
		}
		at := m.Origin
		for steps := 0; at != log; steps++ {
			if at = p.Feeder(log, at); at == 0 || steps > len(members) {
				t.Fatalf("seed %d: the log of %s never reaches %s", seed, log, m.Origin)
			}
		}
		all := p.Feeders(log, m.Origin)
		if !slices.Contains(all, feeder) {
			t.Fatalf("seed %d: %s can get the log of %s from %v, not from its feeder %s", seed, m.Origin, log, all, feeder)
		}
		for _, f := range all {
			for at := f; at != log; at = p.Feeder(log, at) {
				if at == m.Origin {
					t.Fatalf("seed %d: %s would get the log of %s from %s, which has it from %s", seed, m.Origin, log, f, m.Origin)
				}
			}
		}
	}
	if !p.Complete() && children > max(shape.Children, 1) && children > countComponents(p, members, log) {
		t.Fatalf("seed %d: %s sends its log to %d members", seed, log, children)
	}
}

// countComponents counts the connected components of the link graph after one member is removed.
func countComponents(p *Plan, members []member.Member, without clock.Origin) int {
	seen := map[clock.Origin]bool{without: true}
	n := 0
	for _, m := range members {
		if seen[m.Origin] {
			continue
		}
		n++
		todo := []clock.Origin{m.Origin}
		seen[m.Origin] = true
		for len(todo) > 0 {
			at := todo[0]
			todo = todo[1:]
			for _, next := range p.Links(at) {
				if !seen[next] {
					seen[next] = true
					todo = append(todo, next)
				}
			}
		}
	}
	return n
}

// TestRelayLoadIsBounded checks the guaranteed bounds with 300 locations: an origin sends at most four copies of its log, and no location
// relays more than twice the mean.
func TestRelayLoadIsBounded(t *testing.T) {
	t.Parallel()
	for seed := range int64(3) {
		members := randomMembers(rand.New(rand.NewSource(seed)), 300)
		p := New(members, Default())
		copies, degree, maxCopies := map[clock.Origin]int{}, 0, 0
		var worst, sum float64
		for _, log := range members {
			own := 0
			for _, m := range members {
				if m.Origin == log.Origin {
					continue
				}
				feeder := p.Feeder(log.Origin, m.Origin)
				copies[feeder]++
				if feeder == log.Origin {
					own++
				}
				l, _ := p.find(log.Origin)
				at, _ := p.find(m.Origin)
				pathDelay, _ := p.delayTo(l, at, -1)
				extra := float64(pathDelay-p.delay(l, at)) / 1000
				sum += extra
				worst = max(worst, extra)
			}
			if own > 4 {
				t.Errorf("seed %d: %s sends its log to %d members", seed, log.Origin, own)
			}
			degree += len(p.Links(log.Origin))
		}
		for _, n := range copies {
			maxCopies = max(maxCopies, n)
		}
		mean := float64(len(members) - 1)
		t.Logf("seed %d: %.1f links each, busiest %.2f of the mean, detours %.1f ms on average, %.1f at most",
			seed, float64(degree)/300, float64(maxCopies)/mean, sum/300/299, worst)
		if float64(maxCopies) > 2*mean {
			t.Errorf("seed %d: one location sends %d copies, %.0f are the mean", seed, maxCopies, mean)
		}
	}
}

// TestJoinKeepsMostLinks checks that few of the existing links change when a location joins.
func TestJoinKeepsMostLinks(t *testing.T) {
	t.Parallel()
	members := randomMembers(rand.New(rand.NewSource(5)), 201)
	before, after := New(members[:200], Default()), New(members, Default())
	links, removed := 0, 0
	for _, m := range members[:200] {
		for _, o := range before.Links(m.Origin) {
			links++
			if !after.Linked(m.Origin, o) {
				removed++
			}
		}
	}
	if removed > links/10 {
		t.Errorf("%d of %d links were removed when one location joined", removed, links)
	}
}

func BenchmarkPlanOf300(b *testing.B) {
	members := randomMembers(rand.New(rand.NewSource(1)), 300)
	for b.Loop() {
		New(members, Default())
	}
}

package placement

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/placement/cover"
)

// nearest knows the two nearest of the chosen cities for each point of users.
type nearest struct {
	*world
	chosen        []int   // numbers of cities
	first, second []int32 // by point: places in chosen; -1 for none
	near, next    []float64
}

func newNearest(w *world, chosen []int) *nearest {
	n := &nearest{world: w, chosen: chosen, first: make([]int32, len(w.points)), second: make([]int32, len(w.points)),
		near: make([]float64, len(w.points)), next: make([]float64, len(w.points))}
	for point := range w.points {
		n.find(point)
	}
	return n
}

// find looks through all chosen cities.
func (n *nearest) find(point int) {
	n.first[point], n.second[point] = -1, -1
	n.near[point], n.next[point] = math.Inf(1), math.Inf(1)
	for at := range n.chosen {
		n.meet(point, at)
	}
}

// meet takes a city into account that was not there before.
func (n *nearest) meet(point, at int) {
	switch far := math.Sqrt(apart(&n.cities[n.chosen[at]], &n.points[point])); {
	case far < n.near[point]:
		n.second[point], n.next[point] = n.first[point], n.near[point]
		n.first[point], n.near[point] = int32(at), far
	case far < n.next[point]:
		n.second[point], n.next[point] = int32(at), far
	}
}

// replaced takes into account that another city stands at that place of chosen.
func (n *nearest) replaced(at int) {
	for point := range n.points {
		if n.first[point] == int32(at) || n.second[point] == int32(at) {
			n.find(point)
		} else {
			n.meet(point, at)
		}
	}
}

// rounds bounds approach: most locations are where they stay after one.
const rounds = 3

// approach moves locations nearer to the users, as long as nobody falls out of the limit: many cities may serve the same users
// within it.
func (n *nearest) approach(choice *cover.Choice, step func(int, float64) error) error {
	for range rounds {
		moved := false
		for at := len(choice.Keep); at < len(choice.Chosen); at++ {
			if err := step(len(choice.Chosen), choice.Weight); err != nil {
				return err
			}
			if city := n.better(choice, at); city >= 0 {
				choice.Replace(at, city)
				n.chosen = choice.Chosen
				n.replaced(at)
				moved = true
			}
		}
		if !moved {
			break
		}
	}
	return nil
}

// better is the city that serves all users who need the location at that place of chosen, and is nearest to all users; -1
// where the location has the best place.
func (n *nearest) better(choice *cover.Choice, at int) int {
	sole := choice.Sole(choice.Chosen[at])
	others := make([]float64, len(n.points)) // how far the nearest other location is
	now := 0.0
	for point := range n.points {
		others[point] = n.near[point]
		if n.first[point] == int32(at) {
			others[point] = min(n.next[point], 2)
		}
		now += n.weights[point] * n.near[point]
	}
	best := -1
	least := now * (1 - 1e-9) // so that rounding moves nothing
	for city := range n.cities {
		if !choice.Sets[city].Holds(sole) {
			continue
		}
		sum := 0.0
		for point := range n.points {
			far := others[point]
			if straight := apart(&n.cities[city], &n.points[point]); straight < far*far {
				far = math.Sqrt(straight)
			}
			if sum += n.weights[point] * far; sum >= least {
				break
			}
		}
		if sum < least {
			best, least = city, sum
		}
	}
	return best
}

// nearestLike finds, of the cities that would bring the same users within the limit as one city, the nearest to these users.
func (w *world) nearestLike(choice *cover.Choice, city int) (best int) {
	var gained []int
	for point := range w.points {
		if choice.Sets[city].Has(point) && !slices.ContainsFunc(choice.Chosen, func(c int) bool { return choice.Sets[c].Has(point) }) {
			gained = append(gained, point)
		}
	}
	least := math.Inf(1)
	for other := range w.cities {
		if slices.ContainsFunc(gained, func(point int) bool { return !choice.Sets[other].Has(point) }) {
			continue
		}
		sum := 0.0
		for _, point := range gained {
			sum += w.weights[point] * math.Sqrt(apart(&w.cities[other], &w.points[point]))
		}
		if sum < least {
			best, least = other, sum
		}
	}
	return best
}

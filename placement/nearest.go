package placement

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/placement/cover"
)

// nearestIndex tracks the two nearest chosen cities for each point, the position of a group of users.
type nearestIndex struct {
	*world
	chosen                        []int   // indexes of cities
	first, second                 []int32 // by point: indexes into chosen, or -1
	firstDistance, secondDistance []float64
}

func newNearestIndex(w *world, chosen []int) *nearestIndex {
	n := &nearestIndex{world: w, chosen: chosen, first: make([]int32, len(w.points)), second: make([]int32, len(w.points)),
		firstDistance: make([]float64, len(w.points)), secondDistance: make([]float64, len(w.points))}
	for point := range w.points {
		n.recompute(point)
	}
	return n
}

// recompute finds the two nearest chosen cities of a point from scratch.
func (n *nearestIndex) recompute(point int) {
	n.first[point], n.second[point] = -1, -1
	n.firstDistance[point], n.secondDistance[point] = math.Inf(1), math.Inf(1)
	for at := range n.chosen {
		n.consider(point, at)
	}
}

// consider updates a point for one newly chosen city.
func (n *nearestIndex) consider(point, at int) {
	switch distance := math.Sqrt(squaredDistance(&n.cities[n.chosen[at]], &n.points[point])); {
	case distance < n.firstDistance[point]:
		n.second[point], n.secondDistance[point] = n.first[point], n.firstDistance[point]
		n.first[point], n.firstDistance[point] = int32(at), distance
	case distance < n.secondDistance[point]:
		n.second[point], n.secondDistance[point] = int32(at), distance
	}
}

// updateAfterReplace updates all points after the city at an index of chosen has changed.
func (n *nearestIndex) updateAfterReplace(at int) {
	for point := range n.points {
		if n.first[point] == int32(at) || n.second[point] == int32(at) {
			n.recompute(point)
		} else {
			n.consider(point, at)
		}
	}
}

// maxRounds bounds moveCloser. Most locations stop moving after one round.
const maxRounds = 3

// moveCloser moves locations nearer to their users and keeps every served user within the latency limit.
// Package cover ignores distance among cities that serve the same users.
func (n *nearestIndex) moveCloser(choice *cover.Choice, progress func(int, float64) error) error {
	for range maxRounds {
		moved := false
		for at := len(choice.Keep); at < len(choice.Chosen); at++ {
			if err := progress(len(choice.Chosen), choice.Weight); err != nil {
				return err
			}
			if city := n.betterCity(choice, at); city >= 0 {
				choice.Replace(at, city)
				n.chosen = choice.Chosen
				n.updateAfterReplace(at)
				moved = true
			}
		}
		if !moved {
			break
		}
	}
	return nil
}

// betterCity returns the city that minimises the total distance while serving all users that
// depend on the location at an index of chosen. It returns -1 if that location is already
// the best.
func (n *nearestIndex) betterCity(choice *cover.Choice, at int) int {
	sole := choice.UniquePoints(choice.Chosen[at])
	others := make([]float64, len(n.points)) // distance to the nearest other location
	currentSum := 0.0
	for point := range n.points {
		others[point] = n.firstDistance[point]
		if n.first[point] == int32(at) {
			others[point] = min(n.secondDistance[point], 2) // the unit sphere's diameter replaces infinity
		}
		currentSum += n.weights[point] * n.firstDistance[point]
	}
	best := -1
	bestSum := currentSum * (1 - 1e-9) // a rounding error must not move a location
	for city := range n.cities {
		if !choice.Sets[city].ContainsAll(sole) {
			continue
		}
		sum := 0.0
		for point := range n.points {
			distance := others[point]
			if squared := squaredDistance(&n.cities[city], &n.points[point]); squared < distance*distance {
				distance = math.Sqrt(squared)
			}
			if sum += n.weights[point] * distance; sum >= bestSum {
				break
			}
		}
		if sum < bestSum {
			best, bestSum = city, sum
		}
	}
	return best
}

// nearestEquivalent returns, among the cities that would add the same users as city, the one
// nearest to them.
func (w *world) nearestEquivalent(choice *cover.Choice, city int) (best int) {
	var gained []int
	for point := range w.points {
		if choice.Sets[city].Has(point) && !slices.ContainsFunc(choice.Chosen, func(c int) bool { return choice.Sets[c].Has(point) }) {
			gained = append(gained, point)
		}
	}
	bestSum := math.Inf(1)
	for other := range w.cities {
		if slices.ContainsFunc(gained, func(point int) bool { return !choice.Sets[other].Has(point) }) {
			continue
		}
		sum := 0.0
		for _, point := range gained {
			sum += w.weights[point] * math.Sqrt(squaredDistance(&w.cities[other], &w.points[point]))
		}
		if sum < bestSum {
			best, bestSum = other, sum
		}
	}
	return best
}

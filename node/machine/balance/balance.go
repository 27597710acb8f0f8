// Package balance decides which fabrics move to another machine of their location. It has no state and reads no clock.
package balance

import (
	"cmp"
	"slices"
)

// Machine is the load of one machine during the last interval.
type Machine struct {
	Name        string
	Cores       float64
	Utilization float64 // the share of its cores that it used
	Fabrics     []Fabric
}

// Fabric is the load that one fabric puts on its machine.
type Fabric struct {
	ID      string
	Weight  float64 // its work; only the ratio to the other fabrics of the machine counts
	Movable bool
}

// Move names fabrics and their next machine.
type Move struct {
	Fabrics []string
	To      string
}

// A move closes the connections of its fabrics, so it must pass these thresholds to be worthwhile.
const (
	minBusy  = 0.5    // a machine below this keeps its fabrics
	minGain  = 0.1    // both machines must end up this far below the present load of the source
	minShare = 0.0005 // a fabric that uses less of its machine stays
)

// Plan returns the best move away from the busiest machine that a move can help. It has no fabrics if there is none.
func Plan(machines []Machine) (best Move) {
	byLoad := slices.SortedStableFunc(slices.Values(machines), func(a, b Machine) int { return cmp.Compare(b.Utilization, a.Utilization) })
	for i, from := range byLoad {
		if len(best.Fabrics) > 0 || from.Utilization < minBusy {
			break
		}
		lowestPeak := from.Utilization - minGain
		for _, to := range slices.Backward(byLoad[i+1:]) { // the least busy wins a tie
			if fabrics, peak := equalize(from, to); peak < lowestPeak {
				best, lowestPeak = Move{fabrics, to.Name}, peak
			}
		}
	}
	return best
}

// equalize picks fabrics, the heaviest first, that bring two machines closer together. peak is the higher load afterwards.
func equalize(from, to Machine) (fabrics []string, peak float64) {
	var total float64
	for _, f := range from.Fabrics {
		total += f.Weight
	}
	source, target := from.Utilization, to.Utilization
	for _, f := range slices.SortedStableFunc(slices.Values(from.Fabrics), func(a, b Fabric) int { return cmp.Compare(b.Weight, a.Weight) }) {
		if !f.Movable || f.Weight <= 0 {
			continue
		}
		share := from.Utilization * f.Weight / total
		// The target may end up the busier one, but not by so much that the fabric would move back.
		if next := target + share*from.Cores/to.Cores; share >= minShare && next <= source-share/4 {
			source, target, fabrics = source-share, next, append(fabrics, f.ID)
		}
	}
	return fabrics, max(source, target)
}

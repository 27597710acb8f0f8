// Package cover chooses a few of many sets so that together they hold as much weight as possible: the weighted maximum
// coverage problem, which is NP-hard.
//
// Guarantees: Choose gives the same answer for the same problem. The weight that it finds is at least 63 % of the best
// possible (the bound of the greedy choice), and no exchange of one chosen set for another adds to it. Sets that add nothing
// are not chosen.
//
// Not guaranteed: the best choice. Tests compare with it on small problems, where it is found nearly always.
//
// Callers must pass finite, non-negative weights, and sets with room for all points.
package cover

import (
	"container/heap"
	"math/bits"
)

// Set is a bit set of points.
type Set []uint64

// NewSet returns an empty set with room for that many points.
func NewSet(points int) Set { return make(Set, (points+63)/64) }

// Add inserts a point.
func (s Set) Add(point int) { s[point>>6] |= 1 << (point & 63) }

// Has reports whether the set contains a point.
func (s Set) Has(point int) bool { return s[point>>6]&(1<<(point&63)) != 0 }

// remove deletes a point.
func (s Set) remove(point int) { s[point>>6] &^= 1 << (point & 63) }

// ContainsAll reports whether s is a superset of other.
func (s Set) ContainsAll(other Set) bool {
	for i, word := range other {
		if word&^s[i] != 0 {
			return false
		}
	}
	return true
}

// Problem is an instance of the coverage problem.
type Problem struct {
	Weights []float64 // by point
	Sets    []Set
	Keep    []int // distinct sets that must be chosen
	Budget  int   // the number of sets to choose, including Keep
}

// Choice is a solution. Chosen lists the sets of Keep first, and the others in no particular order.
type Choice struct {
	Problem
	Chosen []int
	Weight float64 // weight of the covered points

	total       float64
	taken       []bool  // by set
	coverCount  []int32 // by point: the number of chosen sets that cover it
	setXOR      []int32 // by point: the XOR of those sets' indexes, which identifies a sole one
	uncovered   Set     // uncovered points
	coveredOnce Set     // points that exactly one chosen set covers
}

// maxSweeps bounds the local search, which usually converges after a few.
const maxSweeps = 100

// Choose makes a greedy choice and improves it by swaps. It reports the number and weight of
// the chosen sets after each step. An error from step ends the search.
func Choose(p Problem, step func(chosen int, weight float64) error) (*Choice, error) {
	c := newChoice(p)
	for _, set := range p.Keep {
		c.add(set)
	}
	if err := c.fillGreedily(step); err != nil {
		return nil, err
	}
	for range maxSweeps {
		improved := c.improveBySwaps()
		if err := step(len(c.Chosen), c.Weight); err != nil {
			return nil, err
		}
		if !improved {
			break
		}
	}
	c.DropRedundant()
	return c, nil
}

func newChoice(p Problem) *Choice {
	c := &Choice{Problem: p, taken: make([]bool, len(p.Sets)), coverCount: make([]int32, len(p.Weights)), setXOR: make([]int32, len(p.Weights)),
		uncovered: NewSet(len(p.Weights)), coveredOnce: NewSet(len(p.Weights))}
	for point, weight := range p.Weights {
		c.uncovered.Add(point)
		c.total += weight
	}
	return c
}

// add chooses a set.
func (c *Choice) add(set int) {
	c.Chosen, c.taken[set] = append(c.Chosen, set), true
	c.eachPoint(c.Sets[set], nil, func(point int) {
		c.coverCount[point]++
		c.setXOR[point] ^= int32(set)
		switch c.coverCount[point] {
		case 1:
			c.uncovered.remove(point)
			c.coveredOnce.Add(point)
			c.Weight += c.Weights[point]
		case 2:
			c.coveredOnce.remove(point)
		}
	})
}

// drop removes the set at an index of Chosen.
func (c *Choice) drop(at int) {
	set := c.Chosen[at]
	c.Chosen = append(c.Chosen[:at], c.Chosen[at+1:]...)
	c.taken[set] = false
	c.eachPoint(c.Sets[set], nil, func(point int) {
		c.coverCount[point]--
		c.setXOR[point] ^= int32(set)
		switch c.coverCount[point] {
		case 0:
			c.coveredOnce.remove(point)
			c.uncovered.Add(point)
			c.Weight -= c.Weights[point]
		case 1:
			c.coveredOnce.Add(point)
		}
	})
}

// eachPoint visits the points of a set that are also in mask. A nil mask matches all.
func (c *Choice) eachPoint(set, mask Set, visit func(point int)) {
	for i, word := range set {
		if mask != nil {
			word &= mask[i]
		}
		for ; word != 0; word &= word - 1 {
			visit(i<<6 + bits.TrailingZeros64(word))
		}
	}
}

// gain returns the weight that a set would add.
func (c *Choice) gain(set int) (weight float64) {
	for i, word := range c.Sets[set] {
		for word &= c.uncovered[i]; word != 0; word &= word - 1 {
			weight += c.Weights[i<<6+bits.TrailingZeros64(word)]
		}
	}
	return weight
}

// epsilon is the smallest gain that is not a rounding error.
func (c *Choice) epsilon() float64 { return c.total * 1e-12 }

// fillGreedily adds the best set until the choice is full or no set adds weight. Gains only
// decrease, so most need not be recomputed (the lazy greedy algorithm of Minoux, 1978).
func (c *Choice) fillGreedily(step func(int, float64) error) error {
	if len(c.Chosen) >= c.Budget {
		return nil
	}
	var q queue
	for set := range c.Sets {
		if gain := c.gain(set); gain > c.epsilon() && !c.taken[set] {
			q = append(q, candidate{set, gain})
		}
	}
	heap.Init(&q)
	for len(c.Chosen) < c.Budget && len(q) > 0 {
		first := &q[0]
		if gain := c.gain(first.set); gain < first.gain {
			first.gain = gain
			if gain > c.epsilon() {
				heap.Fix(&q, 0)
			} else {
				heap.Pop(&q)
			}
			continue
		}
		c.add(first.set)
		heap.Pop(&q)
		if err := step(len(c.Chosen), c.Weight); err != nil {
			return err
		}
	}
	return nil
}

// BestAddition returns the set that would add most and its gain, or -1 if none adds anything.
func (c *Choice) BestAddition() (set int, gain float64) {
	set, gain = -1, c.epsilon()
	for other := range c.Sets {
		if otherGain := c.gain(other); otherGain > gain {
			set, gain = other, otherGain
		}
	}
	if set < 0 {
		return -1, 0
	}
	return set, gain
}

// UniquePoints returns the points that no other chosen set covers.
func (c *Choice) UniquePoints(set int) Set {
	out := NewSet(len(c.Weights))
	c.eachPoint(c.Sets[set], c.coveredOnce, out.Add)
	return out
}

// Replace swaps the set at an index of Chosen, which must not belong to Keep.
func (c *Choice) Replace(at, set int) {
	c.drop(at)
	c.add(set)
	last := len(c.Chosen) - 1
	copy(c.Chosen[at+1:], c.Chosen[at:last])
	c.Chosen[at] = set
}

// improveBySwaps tries each unchosen set once, and makes its best swap if that adds weight. One
// pass over a set's points yields its gain against every chosen set (Resende and Werneck,
// 2004).
func (c *Choice) improveBySwaps() (improved bool) {
	if len(c.Chosen) < c.Budget || len(c.Chosen) == len(c.Keep) {
		return false
	}
	at := make([]int, len(c.Sets)) // index in Chosen, by set
	lost := c.soleWeights(at)
	shared := make([]float64, len(c.Chosen)) // by index: weight that only that set covers and the new one would too
	for set := range c.Sets {
		if c.taken[set] {
			continue
		}
		gain := c.gain(set)
		clear(shared)
		for i, word := range c.Sets[set] {
			for word &= c.coveredOnce[i]; word != 0; word &= word - 1 {
				point := i<<6 + bits.TrailingZeros64(word)
				shared[at[c.setXOR[point]]] += c.Weights[point]
			}
		}
		best, bestGain := -1, c.epsilon()
		for index := len(c.Keep); index < len(c.Chosen); index++ {
			if netGain := gain + shared[index] - lost[index]; netGain > bestGain {
				best, bestGain = index, netGain
			}
		}
		if best >= 0 {
			c.Replace(best, set)
			lost, improved = c.soleWeights(at), true
		}
	}
	return improved
}

// soleWeights returns, by index in Chosen, the weight that only that set covers. It also fills at
// with those indexes.
func (c *Choice) soleWeights(at []int) []float64 {
	for index, set := range c.Chosen {
		at[set] = index
	}
	soleWeights := make([]float64, len(c.Chosen))
	c.eachPoint(c.coveredOnce, nil, func(point int) { soleWeights[at[c.setXOR[point]]] += c.Weights[point] })
	return soleWeights
}

// DropRedundant removes redundant sets and reports whether there were any. Choose leaves none,
// but Replace may.
func (c *Choice) DropRedundant() (dropped bool) {
	at := make([]int, len(c.Sets))
	for index := len(c.Chosen) - 1; index >= len(c.Keep); index-- {
		if c.soleWeights(at)[index] <= c.epsilon() {
			c.drop(index)
			dropped = true
		}
	}
	return dropped
}

package plan

import (
	"math"
	"slices"
)

// Costs in microseconds.
const (
	hopCost       = 1_000      // of each relay
	overloadCost  = 30_000     // of a relay whose load is far above the mean
	leafCost      = 10_000_000 // of a member that should not relay
	backtrackCost = 200_000    // of a path that leads back through the root
	unreachable   = math.MaxInt32 / 4
)

// treeBuilder computes the trees one after another.
type treeBuilder struct {
	*Plan
	load      []int64 // children of each member in the trees so far
	trees     int64   // built so far
	price     []int64 // cost of each member as a relay in the next tree
	distances []int32 // n x n: shortest distances over the links
	heap      candidateHeap
	dist      []int64 // from the root of the last call of paths
}

// buildTrees computes the tree along which each member's log is relayed. A tree lists the parent (feeder) of each member. The parameter
// limits the children of the root.
func (p *Plan) buildTrees(children int) {
	n := len(p.members)
	t := &treeBuilder{Plan: p, load: make([]int64, n), price: make([]int64, n), distances: make([]int32, n*n), dist: make([]int64, n)}
	p.feeders = make([]uint16, n*n)
	from := make([]uint16, n)
	for a := range n {
		t.paths(a, p.links[a], from)
		for b, d := range t.dist {
			t.distances[a*n+b] = int32(min(d, unreachable))
		}
	}
	for log := range n {
		t.setPrices()
		tree := p.feeders[log*n : (log+1)*n]
		t.buildTree(log, children, tree)
		t.trees++
		for at, parent := range tree {
			if at != log {
				t.load[parent]++
			}
		}
	}
}

// setPrices makes busy relays expensive. The price is the square of the children per tree,
// in milliseconds, plus a penalty above 1.7 children per tree (the mean is 1).
func (t *treeBuilder) setPrices() {
	if t.trees == 0 {
		return
	}
	for i, l := range t.load {
		t.price[i] = hopCost * l * l / (t.trees * t.trees)
		if 10*l > 17*t.trees {
			t.price[i] += overloadCost
		}
	}
}

// buildTree computes the tree of one log. If the chosen children do not reach all members,
// it replaces some of them.
func (t *treeBuilder) buildTree(log, children int, tree []uint16) {
	chosen := t.children(log, children)
	var forced []uint16
	for {
		t.paths(log, chosen, tree)
		missing := slices.IndexFunc(t.links[log], func(i uint16) bool { return t.dist[i] == math.MaxInt64 })
		if missing < 0 {
			return
		}
		forced = append(forced, t.links[log][missing])
		rest := slices.DeleteFunc(slices.Clone(chosen), func(i uint16) bool { return slices.Contains(forced, i) })
		chosen = append(slices.Clone(forced), rest[:min(len(rest), max(children-len(forced), 0))]...)
	}
}

// children greedily picks the members that the origin (author) of a log feeds directly, to minimise the sum of
// distances to all members.
func (t *treeBuilder) children(log, limit int) []uint16 {
	n := len(t.members)
	best := make([]int64, n)
	for i := range best {
		best[i] = unreachable
	}
	var chosen []uint16
	for len(chosen) < min(limit, len(t.links[log])) {
		bestSum, next := int64(math.MaxInt64), uint16(0)
		for _, c := range t.links[log] {
			if slices.Contains(chosen, c) {
				continue
			}
			sum := int64(0)
			for to := range n {
				sum += min(best[to], t.via(log, int(c), to))
			}
			if sum < bestSum {
				bestSum, next = sum, c
			}
		}
		chosen = append(chosen, next)
		for to := range n {
			best[to] = min(best[to], t.via(log, int(next), to))
		}
	}
	return chosen
}

// via estimates how long a log takes to reach a member through a child of its origin.
func (t *treeBuilder) via(log, child, to int) int64 {
	if to == log {
		return 0
	}
	n := len(t.members)
	first, rest := t.delay(log, child)+hopCost, int64(t.distances[child*n+to])
	if to == child {
		return first
	}
	if int64(t.distances[child*n+log])+int64(t.distances[log*n+to]) <= rest {
		rest += backtrackCost // that path leads back through the origin
	}
	return first + t.price[child] + rest
}

// paths runs Dijkstra's algorithm from root, with the first hop restricted to first.
func (t *treeBuilder) paths(root int, first, from []uint16) {
	for i := range t.dist {
		t.dist[i] = math.MaxInt64
	}
	t.dist[root], from[root] = 0, uint16(root)
	t.heap = append(t.heap[:0], candidate{0, uint16(root)})
	for len(t.heap) > 0 {
		c := t.heap.pop()
		at := int(c.to)
		if c.cost > t.dist[at] {
			continue // a shorter path was found since
		}
		next, price := t.links[at], t.price[at]
		if at == root {
			next, price = first, 0
		} else if t.members[at].Leaf {
			price += leafCost // a leaf relays only if there is no other path
		}
		for _, to := range next {
			if cost := c.cost + t.delay(at, int(to)) + hopCost + price; cost < t.dist[to] {
				t.dist[to], from[to] = cost, uint16(at)
				t.heap.push(candidate{cost, to})
			}
		}
	}
}

// candidate is a member and the cost of reaching it.
type candidate struct {
	cost int64
	to   uint16
}

// candidateHeap is a min-heap by cost, then by member index.
type candidateHeap []candidate

func (h candidateHeap) less(i, j int) bool {
	return h[i].cost < h[j].cost || h[i].cost == h[j].cost && h[i].to < h[j].to
}

func (h *candidateHeap) push(c candidate) {
	*h = append(*h, c)
	s := *h
	for i := len(s) - 1; i > 0; {
		parent := (i - 1) / 2
		if !s.less(i, parent) {
			return
		}
		s[i], s[parent] = s[parent], s[i]
		i = parent
	}
}

func (h *candidateHeap) pop() candidate {
	s := *h
	top, last := s[0], len(s)-1
	s[0] = s[last]
	s = s[:last]
	for i := 0; ; {
		child := 2*i + 1
		if child+1 < last && s.less(child+1, child) {
			child++
		}
		if child >= last || !s.less(child, i) {
			break
		}
		s[i], s[child] = s[child], s[i]
		i = child
	}
	*h = s
	return top
}

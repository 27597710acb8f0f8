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
	backtrackCost = 200_000
	unreachable   = math.MaxInt32 / 4
)

// treeBuilder computes the trees one after another.
type treeBuilder struct {
	*Plan
	load      []int64 // children of each member in the trees so far
	trees     int64
	price     []int64 // cost of each member as a relay in the next tree
	distances []int32 // n x n: shortest distances over the links
	heap      candidateHeap
	dist      []int64
}

// buildTrees computes the tree of every log, in the order of origins.
func (p *Plan) buildTrees(children int) {
	n := len(p.members)
	g := &treeBuilder{Plan: p, load: make([]int64, n), price: make([]int64, n), distances: make([]int32, n*n), dist: make([]int64, n)}
	p.feeders = make([]uint16, n*n)
	from := make([]uint16, n)
	for a := range n {
		g.paths(a, p.links[a], from)
		for b, d := range g.dist {
			g.distances[a*n+b] = int32(min(d, unreachable))
		}
	}
	for log := range n {
		g.setPrices()
		tree := p.feeders[log*n : (log+1)*n]
		g.buildTree(log, children, tree)
		g.trees++
		for at, feeder := range tree {
			if at != log {
				g.load[feeder]++
			}
		}
	}
}

// setPrices makes busy relays expensive. The price is the square of the children per tree,
// in milliseconds, plus a penalty far above the mean.
func (g *treeBuilder) setPrices() {
	if g.trees == 0 {
		return
	}
	for i, l := range g.load {
		g.price[i] = hopCost * l * l / (g.trees * g.trees)
		if 10*l > 17*g.trees {
			g.price[i] += overloadCost
		}
	}
}

// buildTree computes the tree of one log. If the chosen children do not reach all members,
// it replaces some of them.
func (g *treeBuilder) buildTree(log, children int, tree []uint16) {
	chosen := g.children(log, children)
	var forced []uint16
	for {
		g.paths(log, chosen, tree)
		missing := slices.IndexFunc(g.links[log], func(i uint16) bool { return g.dist[i] == math.MaxInt64 })
		if missing < 0 {
			return
		}
		forced = append(forced, g.links[log][missing])
		rest := slices.DeleteFunc(slices.Clone(chosen), func(i uint16) bool { return slices.Contains(forced, i) })
		chosen = append(slices.Clone(forced), rest[:min(len(rest), max(children-len(forced), 0))]...)
	}
}

// children greedily picks the members that the origin (author) of a log feeds directly, to minimise the sum of
// distances to all members.
func (g *treeBuilder) children(log, limit int) []uint16 {
	n := len(g.members)
	best := make([]int64, n)
	for i := range best {
		best[i] = unreachable
	}
	var chosen []uint16
	for len(chosen) < min(limit, len(g.links[log])) {
		bestSum, next := int64(math.MaxInt64), uint16(0)
		for _, c := range g.links[log] {
			if slices.Contains(chosen, c) {
				continue
			}
			sum := int64(0)
			for to := range n {
				sum += min(best[to], g.via(log, int(c), to))
			}
			if sum < bestSum {
				bestSum, next = sum, c
			}
		}
		chosen = append(chosen, next)
		for to := range n {
			best[to] = min(best[to], g.via(log, int(next), to))
		}
	}
	return chosen
}

// via estimates how long a log takes to reach a member through a child of its origin.
func (g *treeBuilder) via(log, child, to int) int64 {
	if to == log {
		return 0
	}
	n := len(g.members)
	first, rest := g.delay(log, child)+hopCost, int64(g.distances[child*n+to])
	if to == child {
		return first
	}
	if int64(g.distances[child*n+log])+int64(g.distances[log*n+to]) <= rest {
		rest += backtrackCost // that path leads back through the origin
	}
	return first + g.price[child] + rest
}

// paths runs Dijkstra's algorithm from root, with the first hop restricted to first.
func (g *treeBuilder) paths(root int, first, from []uint16) {
	for i := range g.dist {
		g.dist[i] = math.MaxInt64
	}
	g.dist[root], from[root] = 0, uint16(root)
	g.heap = append(g.heap[:0], candidate{0, uint16(root)})
	for len(g.heap) > 0 {
		w := g.heap.pop()
		at := int(w.to)
		if w.cost > g.dist[at] {
			continue // a shorter path was found since
		}
		next, price := g.links[at], g.price[at]
		if at == root {
			next, price = first, 0
		} else if g.members[at].Leaf {
			price += leafCost // a leaf relays only if there is no other path
		}
		for _, to := range next {
			if cost := w.cost + g.delay(at, int(to)) + hopCost + price; cost < g.dist[to] {
				g.dist[to], from[to] = cost, uint16(at)
				g.heap.push(candidate{cost, to})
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

func (h *candidateHeap) push(w candidate) {
	*h = append(*h, w)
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

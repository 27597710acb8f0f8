package plan

import (
	"math"
	"slices"
)

// In a fabric with many locations (members), a member cannot send its replication log directly to all others. They relay it along a
// spanning tree over the links in Plan.links. This file builds those trees one after another, from shortest paths. A member that has
// many children in the earlier trees costs more in the next, which spreads the load.

// These penalties are added to the network delay of a path, in microseconds.
const (
	hopCost       = 1_000      // of each relay
	overloadCost  = 30_000     // of a relay whose load is far above the mean
	leafCost      = 10_000_000 // of a member that should not relay
	backtrackCost = 200_000    // of a path that leads back through the root
	unreachable   = math.MaxInt32 / 4
)

// treeBuilder computes one tree per member. That member is the root, and its log is relayed along the tree to all others.
// Members are identified by their index in Plan.members.
type treeBuilder struct {
	*Plan
	load       []int64 // children of each member in the trees so far
	treesBuilt int64   // the number of finished trees
	relayCost  []int64 // cost of each member as a relay in the next tree
	distances  []int32 // n x n: shortest distances over the links
	heap       candidateHeap
	dist       []int64 // from the root of the last call of shortestPaths
}

// buildTrees stores all trees in p.feeders, each as the list of every member's parent. maxChildren limits only the root.
func (p *Plan) buildTrees(maxChildren int) {
	n := len(p.members)
	t := &treeBuilder{Plan: p, load: make([]int64, n), relayCost: make([]int64, n), distances: make([]int32, n*n), dist: make([]int64, n)}
	p.feeders = make([]uint16, n*n)
	parents := make([]uint16, n)
	for a := range n {
		t.shortestPaths(a, p.links[a], parents)
		for b, d := range t.dist {
			t.distances[a*n+b] = int32(min(d, unreachable))
		}
	}
	for root := range n {
		t.updateRelayCosts()
		tree := p.feeders[root*n : (root+1)*n]
		t.buildTree(root, maxChildren, tree)
		t.treesBuilt++
		for at, parent := range tree {
			if at != root {
				t.load[parent]++
			}
		}
	}
}

// updateRelayCosts makes busy relays expensive. The cost is the square of the children per tree, in milliseconds, plus a
// penalty above 1.7 children per tree (the mean is 1).
func (t *treeBuilder) updateRelayCosts() {
	if t.treesBuilt == 0 {
		return
	}
	for i, l := range t.load {
		t.relayCost[i] = hopCost * l * l / (t.treesBuilt * t.treesBuilt)
		if 10*l > 17*t.treesBuilt {
			t.relayCost[i] += overloadCost
		}
	}
}

// buildTree computes the tree of one root. If the root's chosen children do not reach all members,
// it replaces some of them.
func (t *treeBuilder) buildTree(root, maxChildren int, tree []uint16) {
	chosen := t.pickChildren(root, maxChildren)
	var forced []uint16
	for {
		t.shortestPaths(root, chosen, tree)
		missing := slices.IndexFunc(t.links[root], func(i uint16) bool { return t.dist[i] == math.MaxInt64 })
		if missing < 0 {
			return
		}
		forced = append(forced, t.links[root][missing])
		rest := slices.DeleteFunc(slices.Clone(chosen), func(i uint16) bool { return slices.Contains(forced, i) })
		chosen = append(slices.Clone(forced), rest[:min(len(rest), max(maxChildren-len(forced), 0))]...)
	}
}

// pickChildren greedily picks the children of the root, to minimise the sum of
// distances to all members.
func (t *treeBuilder) pickChildren(root, limit int) []uint16 {
	n := len(t.members)
	best := make([]int64, n)
	for i := range best {
		best[i] = unreachable
	}
	var chosen []uint16
	for len(chosen) < min(limit, len(t.links[root])) {
		bestSum, next := int64(math.MaxInt64), uint16(0)
		for _, c := range t.links[root] {
			if slices.Contains(chosen, c) {
				continue
			}
			sum := int64(0)
			for to := range n {
				sum += min(best[to], t.costVia(root, int(c), to))
			}
			if sum < bestSum {
				bestSum, next = sum, c
			}
		}
		chosen = append(chosen, next)
		for to := range n {
			best[to] = min(best[to], t.costVia(root, int(next), to))
		}
	}
	return chosen
}

// costVia estimates the cost of the path from the root to a member through one child of the root.
func (t *treeBuilder) costVia(root, child, to int) int64 {
	if to == root {
		return 0
	}
	n := len(t.members)
	first, rest := t.delay(root, child)+hopCost, int64(t.distances[child*n+to])
	if to == child {
		return first
	}
	if int64(t.distances[child*n+root])+int64(t.distances[root*n+to]) <= rest {
		rest += backtrackCost // that path leads back through the root
	}
	return first + t.relayCost[child] + rest
}

// shortestPaths runs Dijkstra's algorithm from root, with the first hop restricted to the members in first. It fills t.dist and parents.
func (t *treeBuilder) shortestPaths(root int, first, parents []uint16) {
	for i := range t.dist {
		t.dist[i] = math.MaxInt64
	}
	t.dist[root], parents[root] = 0, uint16(root)
	t.heap = append(t.heap[:0], candidate{0, uint16(root)})
	for len(t.heap) > 0 {
		c := t.heap.pop()
		at := int(c.to)
		if c.cost > t.dist[at] {
			continue // a shorter path was found since
		}
		next, price := t.links[at], t.relayCost[at]
		if at == root {
			next, price = first, 0
		} else if t.members[at].Leaf {
			price += leafCost // a member marked Leaf relays only if there is no other path
		}
		for _, to := range next {
			if cost := c.cost + t.delay(at, int(to)) + hopCost + price; cost < t.dist[to] {
				t.dist[to], parents[to] = cost, uint16(at)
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

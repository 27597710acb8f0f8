package vectors

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
	"github.com/selvedge-db/selvedge/search"
)

// A probe stops once it has gone patience times as deep as the clusters that hold its neighbours, plus a margin. So it visits few
// clusters where neighbours lie together, and all where the data has no structure.
const (
	patience  = 3
	minMargin = 8
	// stragglerShare is the inverse of the share of neighbours that may lie deeper.
	stragglerShare = 25
	// sameDepth is the relative difference up to which clusters count as one, so that copies of a vector do not use up the patience.
	sameDepth = 1e-5
)

// probe is one pass over the nearest clusters, which collects the candidates for k neighbours.
type probe struct {
	Request
	stored     *snapshot
	exhaustive bool // no estimate may exclude a neighbour
	estimator  *estimator
	query      []float32 // rotated
	length     float32   // of the query
	reach      float32   // how much a unit of radius brings a cluster forward
	scratch    []float32
	queue      minHeap // clusters to visit; the number is complemented while the priority is only a lower bound
	depth      int     // how many clusters of different priority were visited
	best       topK    // numbered by depth
	candidates []candidate
}

type candidate struct {
	key   string
	bound float32 // its distance is at least this
}

func newProbe(s *snapshot, q Request, k int, exhaustive bool) *probe {
	p := &probe{
		Request: q, stored: s, exhaustive: exhaustive, query: s.rotate(q.Vector), best: newTopK(k),
		estimator: newEstimator(s.width(), s.Definition.Metric == search.InnerProduct),
		scratch:   make([]float32, s.width()), queue: make(minHeap, 0, s.slots()),
	}
	p.length = max(sqrt(kernel.Dot(p.query, p.query)), minLength)
	if p.estimator.innerProduct {
		// The greatest product in a cluster is about three standard deviations above that of its centroid.
		p.reach = p.length * min(1, 3/sqrt(float32(s.Definition.Dimension)))
	}
	for page, set := range s.centroids {
		for i, bound := range p.estimator.lowerBounds(p.query, set.centre, &set.codes) {
			number := page*pageSlots + set.slots[i]
			if p.reach > 0 {
				bound -= p.reach * s.entry(number).Radius
			}
			p.queue = append(p.queue, ranked{bound, ^int32(number)})
		}
	}
	p.queue.heapify()
	return p
}

func (p *probe) run() error {
	var previous float32
	for visited, wanted := 0, 0; len(p.queue) > 0; visited++ {
		if !p.exhaustive && p.best.full() && visited >= p.Probes && p.depth >= wanted {
			if wanted = p.wantedDepth(); p.depth >= wanted {
				break
			}
		}
		if err := p.Interrupt(); err != nil {
			return err
		}
		next := p.nextCluster()
		if abs(next.priority-previous) > sameDepth*abs(previous) {
			p.depth, previous = p.depth+1, next.priority
		}
		if p.exhaustive || p.mayImprove(int(next.number)) {
			if err := p.visit(int(next.number)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *probe) wantedDepth() int {
	depths := make([]int, len(p.best.items))
	for i, item := range p.best.items {
		depths[i] = int(item.number)
	}
	slices.Sort(depths)
	deepest := depths[len(depths)-1-len(depths)/stragglerShare]
	if p.Probes > 1 {
		return 2 * deepest // the caller has chosen its own balance of recall and speed
	}
	// The margin finds members that later splits have left far from their neighbours. A larger index has more places for them.
	margin := minMargin + int(sqrt(float32(p.stored.slots())))
	if p.estimator.innerProduct {
		margin *= 3 // clusters are formed by distance, so they predict inner products less well
	}
	return patience*deepest + margin
}

// nextCluster takes the nearest cluster from the queue. Only centroids that reach its front are compared exactly.
func (p *probe) nextCluster() ranked {
	for p.queue[0].number < 0 {
		number := int(^p.queue[0].number)
		distance := p.estimator.distance(p.query, p.stored.centroid(number))
		p.queue.sink(0, ranked{distance - p.reach*p.stored.entry(number).Radius, int32(number)})
	}
	return p.queue.pop()
}

// mayImprove reports whether the sphere around a cluster reaches nearer than the neighbours so far.
func (p *probe) mayImprove(number int) bool {
	distance, radius := p.estimator.distance(p.query, p.stored.centroid(number)), p.stored.entry(number).Radius
	if p.estimator.innerProduct {
		return distance-p.length*radius < p.best.threshold
	}
	return sqrt(distance)-radius < sqrt(p.best.threshold)
}

func (p *probe) visit(number int) error {
	c, err := p.stored.loadCluster(number)
	if err != nil {
		return err
	}
	var vectors []byte
	loaded := -1
	for i, bound := range p.estimator.lowerBounds(p.query, p.stored.centroid(number), &c.codes) {
		if bound > p.best.threshold && !p.exhaustive || p.Accept != nil && !p.Accept(c.key(i)) {
			continue
		}
		a := c.addresses[i]
		if int(a.block) != loaded {
			loaded = int(a.block)
			if vectors, err = p.stored.loadVectors(number, loaded, c.blocks[loaded].checksum); err != nil {
				return err
			}
		}
		if int(a.offset)+vectorBytes(len(p.query), a.scale) > len(vectors) {
			return corrupt(kindVectors)
		}
		distance, margin := p.measure(decodeVector(p.scratch, vectors[a.offset:], a.scale), a.scale)
		if distance-margin > p.best.threshold {
			continue
		}
		if len(p.candidates) == cap(p.candidates) {
			p.dropDistantCandidates()
			p.candidates = slices.Grow(p.candidates, len(p.candidates)+minNeighbours)
		}
		p.candidates = append(p.candidates, candidate{string(c.key(i)), distance - margin})
		if p.exhaustive {
			distance += margin
		}
		p.best.offer(distance, p.depth)
	}
	return nil
}

// minLength is the length below which squares in float32 are unreliable.
const minLength = 1e-18

// measure returns the distance of a stored vector, and how far that of the original may differ: at worst in an exhaustive probe,
// and otherwise by some standard deviations.
func (p *probe) measure(v []float32, scale float32) (distance, margin float32) {
	worst := scale * sqrt(float32(len(v))) / 2   // the length of the error of int8
	along, rounding := 0.75*scale, float32(1e-7) // its part in one direction; the relative error of float32
	if p.exhaustive {
		along, rounding = worst, 1e-4
	}
	distance = p.estimator.distance(p.query, v)
	if p.estimator.innerProduct {
		return distance, p.length * (along + rounding*sqrt(kernel.Dot(v, v)) + minLength)
	}
	slack := rounding*(p.length+sqrt(distance)) + minLength
	return distance, 2*sqrt(distance)*(along+slack) + (worst+slack)*(worst+slack)
}

func (p *probe) dropDistantCandidates() {
	p.candidates = slices.DeleteFunc(p.candidates, func(c candidate) bool { return c.bound > p.best.threshold })
}

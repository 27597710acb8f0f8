package vectors

import (
	"math"
	"slices"
	"sync"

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

// interruptClusters is how many clusters lie between two calls of Interrupt, which reads the clock.
const interruptClusters = 8

// probe is one pass over the nearest clusters, which collects the candidates for k neighbours.
type probe struct {
	Request
	clusterQueue
	exhaustive bool    // no estimate may exclude a neighbour
	length     float32 // of the query
	scratch    []float32
	depth      int  // how many clusters of different priority were visited
	best       topK // numbered by depth
	candidates []candidate
}

type candidate struct {
	key   []byte
	bound float32 // its distance is at least this
}

// probes returns the idle probes of the index, whose buffers are likely to be in the processor's cache.
func (x Index) probes() *sync.Pool {
	width, innerProduct := x.width(), x.Definition.Metric == search.InnerProduct
	pool, _ := cached(x.Cache, kindProbes, uint64(width)<<8|uint64(x.Definition.Metric), func() (*sync.Pool, int, error) {
		return &sync.Pool{New: func() any {
			return &probe{clusterQueue: clusterQueue{estimator: newEstimator(width, innerProduct)}, scratch: make([]float32, width)}
		}}, 0, nil // the garbage collector empties an idle pool
	})
	return pool
}

// release keeps nothing of the caller and its snapshot.
func (p *probe) release(pool *sync.Pool) {
	clear(p.candidates)
	p.Request, p.stored = Request{}, nil
	pool.Put(p)
}

func (p *probe) start(s *snapshot, q Request, k int, exhaustive bool) {
	p.Request, p.stored, p.exhaustive, p.query = q, s, exhaustive, s.rotate(q.Vector)
	clear(p.candidates)
	p.depth, p.best, p.candidates = 0, newTopK(k), p.candidates[:0]
	p.length = max(sqrt(kernel.Dot(p.query, p.query)), minLength)
	if p.estimator.innerProduct {
		// The greatest product in a cluster is about three standard deviations above that of its centroid.
		p.reach = p.length * min(1, 3/sqrt(float32(s.Definition.Dimension)))
	}
	p.estimateCentroids()
}

func (p *probe) run() error {
	var previous float32
	for visited, wanted := 0, 0; ; visited++ {
		if !p.exhaustive && p.best.full() && visited >= p.Probes && p.depth >= wanted {
			if wanted = p.wantedDepth(); p.depth >= wanted {
				break
			}
		}
		if visited%interruptClusters == 0 {
			if err := p.Interrupt(); err != nil {
				return err
			}
		}
		next, ok := p.nextCluster()
		if !ok {
			break
		}
		if abs(next.priority-previous) > sameDepth*abs(previous) {
			p.depth, previous = p.depth+1, next.priority
		}
		if p.exhaustive || p.mayImprove(next) {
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

// mayImprove reports whether the sphere around a cluster reaches nearer than the neighbours so far.
func (p *probe) mayImprove(cluster ranked) bool {
	radius := p.stored.entry(int(cluster.number)).Radius
	distance := cluster.priority + p.reach*radius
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
	bounds := p.estimator.lowerBounds(p.query, p.stored.centroid(number), &c.codes)
	// Members are compared in batches, so that their cache misses overlap.
	var room [16]int32
	batch := room[:0]
	for _, i := range kernel.Select(p.estimator.selected, bounds, p.maxBound()) {
		if bounds[i] > p.maxBound() || p.Accept != nil && !p.Accept(c.key(int(i))) {
			continue
		}
		kernel.Prefetch(c.addresses[i : i+1])
		if batch = append(batch, i); len(batch) == len(room) {
			if err := p.compare(number, c, batch); err != nil {
				return err
			}
			batch = room[:0]
		}
	}
	if len(batch) == 0 {
		return nil
	}
	return p.compare(number, c, batch)
}

// maxBound is the estimate from a code above which a member is skipped.
func (p *probe) maxBound() float32 {
	if p.exhaustive {
		return float32(math.Inf(1))
	}
	return p.best.threshold
}

// compare makes candidates of the members whose stored vectors are near enough.
func (p *probe) compare(number int, c *cluster, members []int32) error {
	blocks, err := p.stored.loadVectors(number, c, members)
	if err != nil {
		return err
	}
	for _, i := range members {
		a := c.addresses[i]
		if int(a.offset)+vectorBytes(len(p.query), a.scale) > len(blocks[a.block].content) {
			return corrupt(kindVectors)
		}
		kernel.Prefetch(blocks[a.block].content[a.offset:][:min(len(p.query), prefetchBytes)])
	}
	for _, i := range members {
		a := c.addresses[i]
		distance, margin := p.measure(decodeVector(p.scratch, blocks[a.block].content[a.offset:], a.scale), a.scale)
		if distance-margin > p.best.threshold {
			continue
		}
		if len(p.candidates) == cap(p.candidates) {
			p.dropDistantCandidates()
			p.candidates = slices.Grow(p.candidates, len(p.candidates)+minNeighbours)
		}
		p.candidates = append(p.candidates, candidate{c.key(int(i)), distance - margin})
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

package vectors

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
)

// clusterQueue gives the clusters in the order of their distance from a query. It compares a centroid exactly only once its code says
// that it may be the next.
type clusterQueue struct {
	stored    *snapshot
	estimator *estimator
	query     []float32 // rotated
	reach     float32   // how much a unit of radius brings a cluster forward
	bounds    []float32 // by page and code; NaN for padding, and once the centroid is compared
	selected  []int32
	compared  minHeap
	covered   float32 // no bound up to this is left
}

func (q *clusterQueue) estimateCentroids() {
	q.bounds = q.bounds[:0]
	for page, set := range q.stored.centroids {
		q.bounds = append(q.bounds, q.estimator.lowerBounds(q.query, set.centre, &set.codes)...)
		if q.reach > 0 {
			for i, slot := range set.slots {
				q.bounds[page*pageSlots+i] -= q.reach * q.stored.pages[page].entries[slot].Radius
			}
		}
	}
	q.selected, q.compared = slices.Grow(q.selected, len(q.bounds)), q.compared[:0]
}

func (q *clusterQueue) nextCluster() (next ranked, ok bool) {
	if len(q.compared) == 0 {
		least := float32(math.Inf(1))
		for _, bound := range q.bounds {
			if bound < least {
				least = bound
			}
		}
		if q.compareUpTo(least); len(q.compared) == 0 {
			return next, false
		}
	}
	if bound := q.compared[0].priority; bound > q.covered {
		// The least of the heap's fourth level is a few clusters ahead, so one pass over the bounds serves them all.
		if len(q.compared) >= 15 {
			bound = slices.MinFunc(q.compared[7:15], compareRanked).priority
		}
		q.compareUpTo(bound)
	}
	return q.compared.pop(), true
}

func (q *clusterQueue) compareUpTo(bound float32) {
	q.covered = bound
	numbers := kernel.Select(q.selected, q.bounds, bound)
	for i, at := range numbers {
		q.bounds[at] = float32(math.NaN())
		number := int(at-at%pageSlots) + q.stored.centroids[at/pageSlots].slots[at%pageSlots]
		numbers[i] = int32(number)
		kernel.Prefetch(q.stored.centroid(number)[:min(len(q.query), prefetchBytes/4)])
	}
	for _, number := range numbers {
		distance := q.estimator.distance(q.query, q.stored.centroid(int(number)))
		if q.reach > 0 {
			distance -= q.reach * q.stored.entry(int(number)).Radius
		}
		q.compared.push(ranked{distance, number})
	}
}

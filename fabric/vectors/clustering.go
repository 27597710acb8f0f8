package vectors

import (
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
)

const (
	splitSample     = 256
	splitIterations = 5
	// minSplitShare is the inverse of the least share of each side of a split. It bounds the depth of repeated splits.
	minSplitShare = 16
	// bulkIterations is how often members are reassigned in a round that multiplies its clusters, where one pass leaves many astray.
	bulkIterations = 3
)

func isRewritten(d *draft) bool { return d.rewritten }

// recluster splits and dissolves the rewritten clusters, and moves their members to the nearest centroids of the whole index.
// Afterwards the centroid of a rewritten cluster comes from its own members alone. Purge relies on that.
func (r *round) recluster() {
	before := r.draftsWhere(isRewritten)
	r.splitRewritten()
	for _, d := range before {
		if d.deleted() > 0 && len(d.members) < minMembers {
			d.centroid = nil
		}
	}
	iterations := 1
	if len(r.draftsWhere(isRewritten)) > 4*len(before) {
		iterations = bulkIterations
	}
	for range iterations {
		r.indexCentroids()
		rewritten := r.draftsWhere(isRewritten)
		members := make([][]*member, len(rewritten))
		for i, d := range rewritten {
			members[i], d.members = d.members, nil
		}
		for i, d := range rewritten {
			for _, m := range members[i] {
				r.assign(m, d)
			}
		}
		r.splitRewritten()
	}
}

// assign adds a member to the cluster with the nearest centroid, or to best if none is nearer.
func (r *round) assign(m *member, best *draft) {
	v, least := m.vector(r.scratch), float32(math.MaxFloat32)
	if best.centroid != nil {
		least = kernel.SquaredDistance(v, best.centroid)
	}
	if r.groups == nil {
		for p, set := range r.centroids {
			if slot, distance := set.nearer(r.estimator, v, least); distance < least {
				best, least = r.drafts[p*pageSlots+slot], distance
			}
		}
	} else if number := r.groups.nearer(v, least); number != noCluster {
		best = r.drafts[number]
	}
	best.members = append(best.members, m)
}

// nearer returns the nearest centroid and its squared distance, or least if none is below it.
func (s *centroidSet) nearer(e *estimator, v []float32, least float32) (slot int, _ float32) {
	bounds := e.lowerBounds(v, s.centre, &s.codes)
	for _, i := range kernel.Select(e.selected, bounds, least) {
		if bounds[i] >= least {
			continue
		}
		if distance := kernel.SquaredDistance(v, s.vectors[s.slots[i]]); distance < least {
			slot, least = s.slots[i], distance
		}
	}
	return slot, least
}

// indexCentroids makes assign see the current centroids.
func (r *round) indexCentroids() {
	if r.groups != nil {
		r.groups.update(r)
		return
	}
	var sets []*centroidSet
	for drafts := range slices.Chunk(r.drafts, pageSlots) {
		if len(sets) < len(r.centroids) && !slices.ContainsFunc(drafts, isRewritten) {
			sets = append(sets, r.centroids[len(sets)])
			continue
		}
		vectors := make([][]float32, len(drafts))
		for i, d := range drafts {
			vectors[i] = d.centroid
		}
		sets = append(sets, newCentroidSet(vectors, len(r.scratch)))
	}
	r.centroids = sets
}

func (r *round) splitRewritten() {
	for _, d := range r.draftsWhere(isRewritten) {
		r.split(d)
	}
}

// split divides a cluster until its parts are small enough, and computes their centroids.
func (r *round) split(d *draft) {
	for len(d.members) > r.clusterSize {
		other := r.allocate()
		d.members, other.members = r.bisect(d.members)
		r.split(other)
	}
	d.centroid = r.mean(d.members)
}

// allocate returns a free slot.
func (r *round) allocate() *draft {
	for ; ; r.nextFree++ {
		if r.nextFree == len(r.drafts) {
			r.drafts = append(r.drafts, &draft{number: r.nextFree})
		}
		if d := r.drafts[r.nextFree]; d.centroid == nil && len(d.members) == 0 {
			d.rewritten = true
			return d
		}
	}
}

// mean is nil for no members. It sums the differences from the first, so that it is exact for identical vectors.
func (r *round) mean(members []*member) []float32 {
	if len(members) == 0 {
		return nil
	}
	first, sum := slices.Clone(members[0].vector(r.scratch)), make([]float32, len(r.scratch))
	for _, m := range members[1:] {
		kernel.AddScaled(r.scratch, m.vector(r.scratch), first, -1)
		kernel.AddScaled(sum, sum, r.scratch, 1)
	}
	kernel.AddScaled(sum, first, sum, 1/float32(len(members)))
	return sum
}

// bisect divides members by 2-means on a sample. The larger part is first, because its locators can stay.
func (r *round) bisect(members []*member) (larger, smaller []*member) {
	sample := make([]*member, splitSample)
	for i := range sample {
		sample[i] = members[i*len(members)/splitSample]
	}
	left, right := sample[:splitSample/2], sample[splitSample/2:]
	for range splitIterations {
		left, right = r.partition(sample, r.mean(left), r.mean(right))
	}
	if left, right = r.partition(members, r.mean(left), r.mean(right)); len(left) < len(right) {
		return right, left
	}
	return left, right
}

// partition reorders members into those nearer to a and those nearer to b.
func (r *round) partition(members []*member, a, b []float32) (left, right []*member) {
	order, nearer, tied := make([]ranked, len(members)), 0, 0
	for i, m := range members {
		v := m.vector(r.scratch)
		order[i] = ranked{kernel.SquaredDistance(v, a) - kernel.SquaredDistance(v, b), int32(i)}
		if order[i].priority < 0 {
			order[i], order[nearer] = order[nearer], order[i]
			nearer++
		} else if order[i].priority == 0 {
			tied++
		}
	}
	least := len(members) / minSplitShare
	cut := max(least, min(nearer+tied/2, len(members)-least))
	if cut != nearer {
		slices.SortFunc(order, compareRanked)
	}
	before := slices.Clone(members)
	for i, o := range order {
		members[i] = before[o.number]
	}
	return members[:cut:cut], members[cut:]
}

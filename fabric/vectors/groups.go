package vectors

import (
	"slices"

	"github.com/selvedge-db/selvedge/fabric/vectors/kernel"
)

// Comparing each vector with every centroid makes a build quadratic. So a large round of a large index clusters the centroids
// themselves, in memory, and compares a vector only with those of the nearest groups.
const (
	groupSize     = 256
	visitedGroups = 16
	// Below these numbers, grouping saves too little.
	minGroupedClusters = visitedGroups * groupSize
	minGroupedVectors  = 512
)

// centroidGroups is a round whose members are the centroids of another. Their field located is the number of their cluster.
type centroidGroups struct {
	round
	sets []*centroidSet // of the members of each draft
}

func (r *round) groupCentroids(size int) *centroidGroups {
	all := &draft{members: centroidMembers(r.drafts), rewritten: true}
	g := &centroidGroups{round: round{drafts: []*draft{all}, clusterSize: size, estimator: r.estimator, scratch: r.scratch}}
	g.splitRewritten()
	g.recluster()
	g.indexCentroids()
	g.encode()
	return g
}

func centroidMembers(clusters []*draft) (members []*member) {
	for _, d := range clusters {
		if d.centroid != nil {
			members = append(members, &member{exact: d.centroid, located: d.number})
		}
	}
	return members
}

// update replaces the centroids that a round has rewritten.
func (g *centroidGroups) update(r *round) {
	for _, d := range g.drafts {
		d.members = slices.DeleteFunc(d.members, func(m *member) bool { return r.drafts[m.located].rewritten })
	}
	for _, m := range centroidMembers(r.draftsWhere(isRewritten)) {
		g.assign(m, g.drafts[0])
	}
	g.encode()
}

func (g *centroidGroups) encode() {
	g.sets = g.sets[:0]
	for _, d := range g.drafts {
		vectors := make([][]float32, len(d.members))
		for i, m := range d.members {
			vectors[i] = m.exact
		}
		g.sets = append(g.sets, newCentroidSet(vectors, len(g.scratch)))
	}
}

// nearer returns the cluster with about the nearest centroid, or noCluster if it finds none below a squared distance.
func (g *centroidGroups) nearer(v []float32, least float32) (cluster int) {
	nearest := newTopK(visitedGroups)
	for i, set := range g.sets {
		if len(set.slots) > 0 {
			nearest.offer(kernel.SquaredDistance(v, set.centre), i)
		}
	}
	// topK negates its priorities. Starting with the nearest group saves exact comparisons in the others.
	slices.SortFunc(nearest.items, compareRanked)
	cluster = noCluster
	for _, group := range slices.Backward(nearest.items) {
		if slot, distance := g.sets[group.number].nearer(g.estimator, v, least); distance < least {
			cluster, least = g.drafts[group.number].members[slot].located, distance
		}
	}
	return cluster
}

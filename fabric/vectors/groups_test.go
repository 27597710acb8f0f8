package vectors

import (
	"testing"

	"github.com/selvedge-db/selvedge/search"
)

func TestGroupedRoundsKeepTheRecall(t *testing.T) {
	t.Parallel()
	f, next := newFixture(t, search.L2, 24), topics(24, 100, 1)
	changes := next.changes(9000, 1)
	// Tiny clusters and groups stand in for millions of vectors.
	for i, part := range [][]Change{changes[:5000], changes[5000:]} {
		w := writes{}
		r, err := f.newRound(f.db, w)
		f.must(err)
		if r.clusterSize = 32; i > 0 {
			r.groups = r.groupCentroids(minSplitShare)
		}
		for _, c := range part {
			f.documents[c.Key] = c.Vector
			r.assign(&member{key: []byte(c.Key), exact: f.rotate(c.Vector), located: noCluster}, r.drafts[0])
		}
		_, err = r.finish(len(changes), r.needsRewrite)
		f.must(err)
		f.apply(w)
		if i > 0 && len(r.groups.sets) <= visitedGroups {
			t.Fatalf("all %d groups were visited", len(r.groups.sets))
		}
	}
	f.checkKeys()
	if recall := f.recall(next, 30, nil); recall < 0.95 {
		t.Errorf("the recall is %.3f", recall)
	}
}

package vectors

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/store/kv"
)

const (
	maxMembers  = 512 // see clusterSize
	minMembers  = 32  // a cluster that deletions leave smaller is dissolved
	roundMemory = 64 << 20
	// rewritesPerChange limits the stored members that a round rewrites. Growth needs about four on average.
	rewritesPerChange = 5
)

// Change is the new state of one document.
type Change struct {
	Key    string
	Vector []float64 // nil if it is removed
	Fresh  bool      // the key is certainly not in the index, which saves a lookup
}

// Writer receives the writes of a round, each key at most once. It may keep its arguments.
// The caller applies all of them at once, or none, and none after an error.
type Writer interface {
	Set(key, value []byte)
	Delete(key []byte)
}

// RoundSize returns how many changes one call of Merge should take at most.
func (x Index) RoundSize() int {
	// A change is held as float64 and float32, and makes the round read and write a few int8 vectors.
	return roundMemory / (22*x.width() + 900)
}

// clusterSize returns the number of members above which a cluster is split. Smaller clusters make a search read fewer codes but more
// centroids, which pays for long codes.
func (x Index) clusterSize() int {
	if x.width() > 256 {
		return maxMembers / 2
	}
	return maxMembers
}

// Merge writes changes of distinct keys to the index.
func (x Index) Merge(r kv.Reader, changes []Change, w Writer) error {
	round, err := x.newRound(r, w)
	if err != nil {
		return err
	}
	added, removed := make([]member, 0, len(changes)), map[int][]string{}
	for _, c := range changes {
		m := member{key: []byte(c.Key), located: noCluster}
		if !c.Fresh {
			if m.located, err = round.stored.locate(m.key); err != nil {
				return err
			}
		}
		if m.located != noCluster {
			removed[m.located] = append(removed[m.located], c.Key)
		}
		if c.Vector != nil {
			if err := x.Definition.Validate(c.Vector); err != nil {
				return err
			}
			m.exact = x.rotate(c.Vector)
			added = append(added, m)
		} else if m.located != noCluster {
			w.Delete(x.locatorKey(m.key))
		}
	}
	for _, number := range slices.Sorted(maps.Keys(removed)) {
		if err := round.remove(round.drafts[number], removed[number]); err != nil {
			return err
		}
	}
	if len(added) >= minGroupedVectors && len(round.drafts) >= minGroupedClusters {
		round.groups = round.groupCentroids(groupSize)
	}
	for i := range added {
		round.assign(&added[i], round.drafts[0])
	}
	_, err = round.finish(rewritesPerChange*len(changes)+maxMembers, round.needsRewrite)
	return err
}

// Purge rewrites some of the clusters that have deleted members. When more is false, this round leaves nothing of a removed vector
// or its key, not even its share in a centroid.
func (x Index) Purge(r kv.Reader, w Writer) (more bool, err error) {
	round, err := x.newRound(r, w)
	if err != nil {
		return false, err
	}
	return round.finish(rewritesPerChange*x.RoundSize(), func(d *draft) bool { return d.deleted() > 0 })
}

// round is one call of Merge or Purge.
type round struct {
	stored      *snapshot
	writer      Writer
	drafts      []*draft        // by cluster; never empty
	centroids   []*centroidSet  // of the drafts, as of the last call of indexCentroids
	groups      *centroidGroups // replace centroids, unless nil
	clusterSize int
	nextFree    int // no slot before it is free
	estimator   *estimator
	scratch     []float32
}

// draft is a cluster as a round changes it.
type draft struct {
	number    int
	before    entry
	centroid  []float32 // nil for a free slot
	members   []*member // to be appended, or all if the cluster is rewritten
	positions []byte    // of all deleted members, if this round adds to them
	rewritten bool
}

func (d *draft) deleted() int { return max(int(d.before.Deleted), len(d.positions)/4) }
func (d *draft) live() int    { return int(d.before.Members) - d.deleted() + len(d.members) }

func (r *round) needsRewrite(d *draft) bool {
	// Between two splits, one rewrite moves the centroid and hands members to the clusters that have appeared nearby.
	size := r.clusterSize
	halfway := int(d.before.Members) < size*3/4 && d.live() >= size*3/4
	return halfway || d.live() > size || 2*d.deleted() > d.live() || d.centroid == nil && len(d.members) > 0
}

// urgency is greatest for clusters that are far too large or mostly deleted.
func (d *draft) urgency() int {
	return d.live() + 2*maxMembers*d.deleted()/max(1, int(d.before.Members))
}

func (x Index) newRound(r kv.Reader, w Writer) (*round, error) {
	s, err := x.open(r)
	if err != nil {
		return nil, err
	}
	drafts := make([]*draft, max(1, s.slots()))
	drafts[0] = &draft{}
	for i := range s.slots() {
		drafts[i] = &draft{number: i, before: s.entry(i), centroid: s.centroid(i)}
	}
	return &round{
		stored: s, writer: w, drafts: drafts, centroids: s.centroids, clusterSize: x.clusterSize(),
		estimator: newEstimator(x.width(), false), scratch: make([]float32, x.width()),
	}, nil
}

// remove marks members of a cluster as deleted.
func (r *round) remove(d *draft, keys []string) error {
	members, _, err := r.stored.readMembers(d.number, d.before)
	if err != nil {
		return err
	}
	removed := make(map[string]bool, len(keys))
	for _, key := range keys {
		removed[key] = true
	}
	for i := range members {
		if members[i].deleted || removed[string(members[i].key)] {
			d.positions = binary.LittleEndian.AppendUint32(d.positions, uint32(i))
		}
	}
	if d.deleted() != int(d.before.Deleted)+len(keys) {
		return corrupt(kindLocator)
	}
	return nil
}

// finish rewrites the clusters that are due, as far as a budget of stored members allows, and writes the round.
func (r *round) finish(budget int, isDue func(*draft) bool) (more bool, err error) {
	due := r.draftsWhere(isDue)
	slices.SortStableFunc(due, func(a, b *draft) int { return cmp.Compare(b.urgency(), a.urgency()) })
	for ; len(due) > 0 && budget > 0; due = due[1:] {
		d := due[0]
		live, err := r.stored.readLiveMembers(d.number, d.before, d.positions)
		if err != nil {
			return false, err
		}
		d.members, d.rewritten = append(live, d.members...), true
		budget -= int(d.before.Members)
	}
	r.recluster()
	return len(due) > 0, r.write()
}

func (r *round) draftsWhere(wanted func(*draft) bool) (found []*draft) {
	for _, d := range r.drafts {
		if wanted(d) {
			found = append(found, d)
		}
	}
	return found
}

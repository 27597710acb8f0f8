package subject

import (
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/region"
)

// The parent can hold the data of a shard's subjects too: in the collection from which they were copied, and in pipelines that join
// the shard. This file has what the purge needs to wait for those.

// UnshardedSources describes the collections whose rows went from the parent into a region: those without shards that were copied into
// a shard, and placed ones that a location has also created without a placement.
type UnshardedSources struct {
	Existing []*fabric.Collection
	Dropped  []string // their sorted keys; the parent's log can still have their rows
}

// SourcesOf returns the UnshardedSources of a region.
func SourcesOf(parent *fabric.Fabric, name string) (u UnshardedSources) {
	s := parent.Schema()
	if _, isShard := region.CutShard(name); isShard {
		l := lineageOf(s, name)
		u = UnshardedSources{l.unsharded, l.droppedUnsharded}
	}
	for key, d := range s.Definitions() {
		if d.Placement == nil || !d.Placement.Includes(name) {
			continue
		}
		if c, live := s.Described(schema.Replicated, key); !live && d.WasCreatedPlain() {
			u.Dropped = append(u.Dropped, key)
		} else if live && (d.WasCreatedPlain() || regionschema.UnplacedHolder(s, c) != c) {
			u.Existing = append(u.Existing, regionschema.UnplacedHolder(s, c))
		}
	}
	u.Dropped = slices.Compact(slices.Sorted(slices.Values(u.Dropped)))
	return u
}

// Holding returns, for those of some subjects that still have rows in a source, what the operator must do. It reads all keys of the sources.
func (u UnshardedSources) Holding(v *fabric.View, shard string, hashes []string) (map[string]string, error) {
	held, hashes := map[string]string{}, slices.Sorted(slices.Values(hashes))
	var err error
	for _, c := range u.Existing {
		if c.Placement != nil || c.Stream != nil { // an unplaced row has no region, so it may be that of any subject
			has, failure := regionschema.HasRows(v, c)
			stored, _ := v.Estimate(c) // truncated messages are deleted later
			for i := 0; (has || stored > 0) && i < len(hashes); i++ {
				held[hashes[i]] = c.StoredName() + " has unplaced rows, which may be the data subject's: run selvedge collection place, and remove those that it leaves"
			}
			err = errors.Join(err, failure)
			continue
		}
		space := v.Ground().Keys.DocumentSpace(c.Number)
		err = errors.Join(err, scan(v, space, layout.End(space), func(key, record []byte) error {
			id, _, _ := strings.Cut(string(key[len(space):]), ":")
			hash := region.RecordKey(shard + ":" + id)
			if _, found := slices.BinarySearch(hashes, hash); found && (!codec.RecordHidden(record) || codec.RecordOrphaned(record)) {
				held[hash] = sourceProblem(c.Name)
			}
			return nil
		}))
	}
	return held, err
}

func sourceProblem(collection string) string {
	return collection + " was copied into shards, and still has rows of the data subject: remove them, or drop it"
}

// ErasedAtWithAliases returns when some subjects were erased, in Unix milliseconds. It omits moves and complete erasures. It includes the
// aliases of the subjects of other regions, because their data can be read until they are closed, which may be long after the subject.
func ErasedAtWithAliases(f *fabric.Fabric, hashes []string) (map[string]int64, error) {
	s := openView(f.Core(), f.Scope.Region, 0)
	defer s.Close()
	times := map[string]int64{}
	for _, hash := range hashes {
		r, err := s.record(hash)
		if err != nil {
			return nil, err
		}
		if r.isErased() && len(r.Confirmed) == 0 {
			times[hash] = r.ClosedMs
		}
	}
	return times, nil
}

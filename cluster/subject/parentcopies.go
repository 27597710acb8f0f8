package subject

import (
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/region"
)

// The parent can hold the data of a shard's subjects too: in the collection from which they were copied, and in pipelines that join
// the shard. This file has what the purge needs to wait for those.

// UnshardedSources describes the collections without shards that were copied into a shard.
type UnshardedSources struct {
	Existing []*fabric.Collection
	Dropped  []string // their sorted keys; the parent's log can still have their rows
}

// SourcesOf returns the UnshardedSources of a shard. Other regions have none.
func SourcesOf(parent *fabric.Fabric, shard string) UnshardedSources {
	if _, isShard := region.CutShard(shard); !isShard {
		return UnshardedSources{}
	}
	l := lineageOf(parent.Schema(), shard)
	return UnshardedSources{l.unsharded, slices.Compact(slices.Sorted(slices.Values(l.droppedUnsharded)))}
}

// Holding returns, for those of some subjects that still have rows in a source, what the operator must do. It reads all keys of the sources.
func (u UnshardedSources) Holding(v *fabric.View, shard string, hashes []string) (map[string]string, error) {
	held, hashes := map[string]string{}, slices.Sorted(slices.Values(hashes))
	var err error
	for _, c := range u.Existing {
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

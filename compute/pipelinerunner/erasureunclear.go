package pipelinerunner

import (
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/region"
)

// A pass leaves what came from an unclear bare key, and the purge waits for its placeholder (scope.SubjectOfMessage). But a row that
// becomes untracked forgets that. So a pass counts for a subject only if the table has no placeholder that may mean it, and only until
// the partition reads such a key. A later pass then judges the untracked rows.

// meantBy returns those of some sorted hashes whom bare names may mean in a shard.
func meantBy(shard string, names map[string]bool, hashes []string) (meant []string) {
	if names[""] {
		return hashes
	}
	homes := region.ShardsWith(shard)
	for name := range names {
		for _, home := range homes {
			hash := region.RecordKey(region.SubjectInShard(shard, home+":"+name))
			if _, found := slices.BinarySearch(hashes, hash); found {
				meant = append(meant, hash)
			}
		}
	}
	return meant
}

func waitsForBareKeys(v *fabric.View, shard string) bool {
	s := v.Ground().Schema
	return s.HasUnclearKeys(shard) && s.SpreadsSubjects(shard)
}

// unclearInState returns the pending erasures whom a placeholder in the stored table may mean.
func (p *Processor) unclearInState(v *fabric.View, shard string, pending []string) ([]string, error) {
	if !waitsForBareKeys(v, shard) || p.cells.stale {
		return nil, nil
	}
	names := map[string]bool{}
	err := p.tables.Reader(v, p.cells.id).Scan(nil, nil, false, func(key, cell []byte) bool {
		for _, stored := range [][]byte{key, cell} {
			for name := range scope.PlaceholderNames(shard, stored) {
				names[name] = true
			}
		}
		return true
	})
	return meantBy(shard, names, pending), err
}

// reopenErasures takes back the marks of the subjects whom a bare key of the current step may mean.
func (r *partitionRun) reopenErasures(subjects *regionSubjects) {
	if len(r.erasures.pending) == 0 || len(subjects.bareNames) == 0 || !waitsForBareKeys(subjects.view, subjects.scope.Region) {
		return
	}
	table := r.processor.cells.table
	for _, hash := range meantBy(subjects.scope.Region, subjects.bareNames, r.erasures.pending) {
		if mark, _ := table.Get(markKey(hash)); string(mark) == markErased {
			table.Put(markKey(hash), []byte(markUnclear))
			r.erased = partitionErasure{}
		}
	}
}

// searchUnclearMarks holds the subjects for which a table needs another pass. It follows the search for placeholders, which gives
// better advice, and so also sees a key that a partition has read during that search.
func (s *queueSearch) searchUnclearMarks(f *fabric.Fabric) error {
	if !waitsForBareKeys(s.view, f.Scope.Region) {
		return nil
	}
	tables := f.Streams().Tables()
	return tables.EachOfPipelines(s.view, func(id fabric.TableID, subscription string) error {
		name, _, _ := strings.Cut(strings.TrimPrefix(subscription, SubscriptionPrefix), ":")
		for _, hash := range s.erased {
			mark, _, err := tables.Reader(s.view, id).Get(markKey(hash))
			if err != nil {
				return err
			}
			if string(mark) != markErased {
				s.hold([]string{hash}, "the state of pipeline "+name+" may have data from a bare key that can be the data subject's; "+
					"if that lasts, let its windows close, or drop it and deploy it again")
			}
		}
		return nil
	})
}

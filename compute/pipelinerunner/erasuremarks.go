package pipelinerunner

import (
	"math"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A state table has a cell markPrefix | hash for each pending erasure that a pass has covered. No key of package flow begins like that.
const (
	markPrefix = "\xff\x00"

	markErased    = "e"
	markUndecided = "u" // the table keeps values that may be the subject's
	markUnclear   = "b" // it has had values from a bare key that may be the subject's, and needs another pass; see erasureunclear.go
)

func markKey(hash string) []byte { return []byte(markPrefix + hash) }

func isMarked(table *state.Table, hashes []string) bool {
	return !slices.ContainsFunc(hashes, func(hash string) bool {
		mark, _ := table.Get(markKey(hash))
		return string(mark) != markErased
	})
}

// writeMarks records a finished pass, and deletes the marks of erasures that are complete. pending is sorted.
func writeMarks(table *state.Table, pending, unclear []string, undecided bool) {
	table.Scan(markKey(""), state.PrefixEnd(markKey("")), func(key, _ []byte) bool {
		if _, found := slices.BinarySearch(pending, string(key[len(markPrefix):])); !found {
			table.Delete(key)
		}
		return !table.Full()
	})
	for _, hash := range pending {
		mark := markErased
		if undecided {
			mark = markUndecided
		} else if slices.Contains(unclear, hash) {
			mark = markUnclear
		}
		if old, _ := table.Get(markKey(hash)); string(old) != markErased && string(old) != mark {
			table.Put(markKey(hash), []byte(mark))
		}
	}
}

// Holdup is a pipeline whose state at this location may still hold an erased subject.
type Holdup struct {
	Pipeline string
	// Undecided reports that the state was searched, and keeps values that may be the subject's.
	Undecided bool
}

// String says what the erasure waits for. It contains no user data.
func (h Holdup) String() string {
	if h.Undecided {
		return "pipeline " + h.Pipeline + ": its state has values of unknown origin or results of several subjects, which may include the data subject's; " +
			"drop it and deploy it again or, unless an older version has deployed it, let its windows close"
	}
	return "pipeline " + h.Pipeline + ": the data subject has not left its state yet; if that lasts, see its status"
}

// Holdups returns those of some subjects, by their hashes, whose unfinished erasure has to wait for a pipeline.
func Holdups(f *fabric.Fabric, hashes []string) (map[string]Holdup, error) {
	v := f.View()
	defer closeView(v)
	pending, err := fabric.PendingErasures(v)
	if err != nil {
		return nil, err
	}
	holdups, tables := map[string]Holdup{}, f.Streams().Tables()
	err = tables.EachOfPipelines(v, func(id fabric.TableID, subscription string) error {
		name, _, _ := strings.Cut(strings.TrimPrefix(subscription, SubscriptionPrefix), ":")
		reader := tables.Reader(v, id)
		for _, hash := range hashes {
			if _, found := slices.BinarySearch(pending, hash); !found {
				continue
			}
			mark, searched, err := reader.Get(markKey(hash))
			if err != nil {
				return err
			}
			if _, known := holdups[hash]; !searched || !known && string(mark) == markUndecided {
				holdups[hash] = Holdup{Pipeline: name, Undecided: searched}
			}
		}
		return nil
	})
	return holdups, err
}

// AbandonedBefore returns a fabric.Erasure.AbandonedBefore for a region.
func AbandonedBefore(f *fabric.Fabric) (func(stream string) int64, error) {
	all, err := ListInherited(f)
	return func(stream string) int64 {
		for _, suffix := range []string{FaultsSuffix, OutboxSuffix, LogSuffix} {
			name, isOwn := strings.CutSuffix(stream, suffix)
			if !isOwn {
				continue
			}
			if i := slices.IndexFunc(all, func(d Definition) bool { return d.Name == name }); i >= 0 {
				return all[i].createdMs()
			}
			return math.MaxInt64
		}
		return 0
	}, err
}

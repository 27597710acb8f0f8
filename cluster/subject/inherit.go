package subject

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/region"
)

// ErasedNames is what a dropped region passes on to the next one of its name, by the hash of each name.
type ErasedNames map[string]ErasedName

// ErasedName is the state of an erasure at the drop of its region.
type ErasedName struct {
	ClosedMs   int64 `json:"closed,omitempty"`
	Unfinished bool  `json:"unfinished,omitempty"` // other scopes may still refer to the subject
}

// ErasedIn lists the erasures of a region, including unfinished ones.
func ErasedIn(f *fabric.Fabric, wallMs int64) (ErasedNames, error) {
	s := openView(f.Core(), f.Scope.Region, wallMs)
	defer s.Close()
	closed, err := s.ClosedRecords("", math.MaxInt)
	names := ErasedNames{}
	for _, r := range closed {
		if !r.Moved {
			detached, err := s.isDetached(r.Record)
			if err != nil {
				return nil, err
			}
			names[r.Record] = ErasedName{r.ClosedMs, !detached}
		}
	}
	return names, err
}

// CloseIn closes the names in a new region that does not serve yet. It has nothing to purge, which its founder confirms.
func (names ErasedNames) CloseIn(ctx context.Context, f *fabric.Fabric, founder Confirmation) error {
	const batchSize = 1000
	for hashes := range slices.Chunk(slices.Sorted(maps.Keys(names)), batchSize) {
		for _, name := range []string{reserved.Confirmations, reserved.Subjects} {
			if err := reserved.Ensure(ctx, f, name); err != nil {
				return err
			}
		}
		t := fabric.Transaction{IgnoreSubjects: true}
		for _, hash := range hashes {
			t.Writes = append(t.Writes, purgedRecord(hash, names[hash].ClosedMs, founder).write())
			if names[hash].Unfinished {
				t.Writes = append(t.Writes, put(activePrefix+hash, task{Inherited: true}))
			}
		}
		if _, err := f.Commit(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

func purgedRecord(hash string, closedMs int64, by Confirmation) *record {
	return &record{hash: hash, State: region.Closed, ClosedMs: closedMs, Removed: true, Notified: true, Round: 1, StateRound: 1, Confirmed: []Confirmation{by}}
}

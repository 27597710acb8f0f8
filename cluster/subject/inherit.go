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

// ErasedNames is what a dropped region passes on to the next one of its name: when each name was erased, in Unix milliseconds, by its hash.
type ErasedNames map[string]int64

// ErasedIn lists the erasures of a region, including unfinished ones.
func ErasedIn(f *fabric.Fabric, wallMs int64) (ErasedNames, error) {
	s := openView(f.Core(), f.Scope.Region, wallMs)
	defer s.Close()
	closed, err := s.ClosedRecords("", math.MaxInt)
	names := ErasedNames{}
	for _, r := range closed {
		if !r.Moved {
			names[r.Record] = r.ClosedMs
		}
	}
	return names, err
}

// CloseIn closes the names in a new region that does not serve yet. It has nothing to purge, which its founder confirms.
func (names ErasedNames) CloseIn(ctx context.Context, f *fabric.Fabric, founder Confirmation) error {
	const batchSize = 1000
	for hashes := range slices.Chunk(slices.Sorted(maps.Keys(names)), batchSize) {
		if err := reserved.Ensure(ctx, f, reserved.Subjects); err != nil {
			return err
		}
		t := fabric.Transaction{IgnoreSubjects: true}
		for _, hash := range hashes {
			r := record{hash: hash, State: region.Closed, ClosedMs: names[hash], Removed: true, Notified: true, Round: 1, StateRound: 1, Confirmed: []Confirmation{founder}}
			t.Writes = append(t.Writes, r.write())
		}
		if _, err := f.Commit(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

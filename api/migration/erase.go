package migration

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
)

// EraseMarkers removes the markers and reports that have the keys of erased data subjects. It fails with ErrNotYet while a gap is open,
// because closing that makes more markers.
func EraseMarkers(ctx context.Context, f *fabric.Fabric, subjects *fabric.SubjectSet) error {
	for { // a catch-up may turn a marker into a report between the scan and the removal
		removals, err := markerRemovals(f, subjects)
		if err != nil || len(removals) == 0 {
			return err
		}
		for batch := range slices.Chunk(removals, batchRows) {
			if _, err := f.Commit(ctx, fabric.Transaction{Writes: batch}); err != nil {
				return err
			}
		}
	}
}

func markerRemovals(f *fabric.Fabric, subjects *fabric.SubjectSet) (removals []fabric.Write, err error) {
	v := f.View()
	defer func() { err = cmp.Or(err, v.Close()) }()
	if _, exists := v.Collection(fabric.LateWritesCollection); !exists {
		return nil, nil
	}
	for _, coll := range migrated(f) {
		if gaps, err := openGaps(v, coll, f.Scope.Region); len(gaps) > 0 || err != nil {
			return nil, cmp.Or(err, ErrNotYet)
		}
	}
	err = v.Each(fabric.LateWritesCollection, "", false, func(d fabric.Document) bool {
		if subjects.NamedIn(d.Text) != "" {
			removals = append(removals, fabric.Write{Op: fabric.Remove, Collection: d.Collection, Key: d.Key, IgnoreAbsent: true})
		}
		return true
	})
	return removals, err
}

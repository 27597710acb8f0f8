package migration

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/applylock"
)

// A member that has run a migration alone takes its batches along if it is removed by force. The others then warn all readers, because
// they lack its checkpoint. As with skipped rows, a later migration of the collection counts as the repair.

// closeLostMigrations follows a migration over a collection in the region r.Fabric. The caller has exchanged all writes with all members,
// so a checkpoint that is still missing can no longer arrive.
func (r *Runner) closeLostMigrations(ctx context.Context, over string) error {
	parent, region := r.Fabric.Scope.Parent(), r.Fabric.Scope.Region
	if parent == nil {
		return nil
	}
	status, err := applylock.Read(parent, 0)
	if err != nil {
		return err
	}
	hasRunHere := func(p applylock.RegionProgress) bool { return p.Name == region && p.Batches > 0 }
	for _, whole := range status.Migrations {
		if !whole.Done || whole.Over != over || !slices.ContainsFunc(whole.Regions, hasRunHere) {
			continue
		}
		own, err := checkpointOf(r.Fabric, whole.Name)
		if err == nil && !own.Done {
			own.Digest, own.Done, own.Cursor, own.Earlier = whole.Digest, true, "", ""
			err = r.transact(ctx, func(tx Tx) error { return applylock.SavePinnedCheckpoint(tx.Storage(), &own) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

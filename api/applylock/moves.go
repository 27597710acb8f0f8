package applylock

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// blocksMoves reports whether a migration is under way in several regions. It would skip a data subject that moves, or change it twice.
func blocksMoves(fab *fabric.Fabric, c *Checkpoint, applying bool) bool {
	over, exists := fab.Collection(c.Over)
	hasLateRows := exists && over.Transition != nil && slices.Contains(over.Transition.Migrations, c.Name) &&
		(applying || !over.Versions.Migrated) // otherwise the region looks for the markers of the subject
	return (!c.Done || hasLateRows) && len(c.Regions) > 1 && !c.Abandoned
}

func errBlocksMoves(c *Checkpoint) error {
	return errcode.Fail(errcode.ApplicationLocked, "the migration %s has not finished in all regions: finish the apply, and then move the data subject", c.Name)
}

// RefuseMoves fails while a migration is under way in several regions.
func RefuseMoves(fab *fabric.Fabric) error {
	status, err := Read(fab, 0)
	for _, c := range status.Migrations {
		if blocksMoves(fab, &c, status.State == "applying") {
			return errBlocksMoves(&c)
		}
	}
	return err
}

// AllowMoves is RefuseMoves, but abandons a migration that a rollback has left unfinished, because no apply may ever continue it.
// It also writes the lock, so every later apply knows of that.
func AllowMoves(ctx context.Context, fab *fabric.Fabric, nowMs int64) error {
	refusal := RefuseMoves(fab)
	if refusal == nil {
		return nil
	}
	if status, err := Read(fab, nowMs); err != nil || status.State != "applied" || fab.Require(ctx, feature.Repairs) != nil {
		return refusal
	}
	tx, err := fab.Begin(fabric.TxOptions{MaxBytes: maxTxBytes})
	if err != nil {
		return errcode.From(err)
	}
	defer func() { _ = tx.Rollback() }() // it only releases memory
	r, err := readRecord(tx)
	if err != nil || r.Unfinished || r.Expires > nowMs {
		return cmp.Or(err, refusal)
	}
	var blocking []*Checkpoint
	err = each(tx.View(), reserved.AppliedData, checkpointPrefix, func(c *Checkpoint) error {
		if blocksMoves(fab, c, false) {
			blocking = append(blocking, c)
		}
		return nil
	})
	for _, c := range blocking {
		if c.Done { // its late rows are recorded in their regions, and it cannot be replaced
			return errBlocksMoves(c)
		}
		c.Abandoned = true
		err = cmp.Or(err, put(tx, reserved.AppliedData, checkpointPrefix+c.Name, c))
	}
	r.Updates++
	if err = cmp.Or(err, put(tx, reserved.Application, lockKey, r)); err == nil {
		_, err = tx.Commit(ctx, fabric.TxCommit{})
	}
	if fabric.CodeOf(err) == fabric.Conflict { // another move or an apply came first
		return RefuseMoves(fab)
	}
	return errcode.OrNil(err)
}

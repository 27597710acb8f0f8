package membership

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/value"
)

// replayWithdrawals repeats the withdrawals of access in an unreplicated transaction that fabric.Recommit has skipped or refused.
func (h *Replica) replayWithdrawals(ctx context.Context, stamp clock.Stamp, record []byte, outcome fabric.RecommitOutcome) error {
	refused, isSystem := outcome == fabric.RecommitRefused, h.reg.ID == registry.SystemID
	_, members := h.fabric.Membership()
	if writer, _ := members.ByOrigin(stamp.Origin); stamp.Time <= writer.End || !refused && !isSystem {
		return nil
	}
	entry, err := codec.DecodeLogRecord(stamp.Origin, stamp.Time, record, codec.Past{})
	if err != nil {
		return err
	}
	changes, err := codec.DecodeChanges(entry.Body)
	if err != nil {
		return err
	}
	for _, c := range changes {
		switch {
		case c.Kind != codec.Document:
		case refused && (c.Collection == reserved.EndUsers || c.Collection == reserved.Revocations):
			err = enduser.ReplayWithdrawals(ctx, h.fabric, c.Collection, c.Key, topLevelPatch(c.Ops))
		case refused && c.Collection == reserved.Functions:
			err = function.ReplayEntry(ctx, h.fabric, stamp.Origin, c.Key, topLevelPatch(c.Ops))
		case refused && c.Collection == reserved.AppliedData:
			if !h.service.Process.HasStarted() {
				return errors.New("the location is starting")
			}
			err = h.service.Process.Access().ReplayDeployedRole(ctx, stamp.Origin, h.reg.Tenant, h.reg.Name, c.Key, topLevelPatch(c.Ops))
		case isSystem && access.Reserved(c.Collection):
			if !h.service.Process.HasStarted() {
				return errors.New("the location is starting")
			}
			err = h.service.Process.Access().ReplayWithdrawals(ctx, stamp.Origin, c.Collection, c.Key, withChangedObjects(topLevelPatch(c.Ops), c.Ops))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// topLevelPatch returns the top-level members that operations assign, and null for those that they remove.
func topLevelPatch(ops []crdt.Op) value.Value {
	var members []value.Member
	for _, op := range ops {
		switch len(op.Path) {
		case 0:
			members = append(members, op.Value.Members()...)
		case 1:
			members = append(members, value.Member{Name: op.Path[0], Value: op.Value})
		}
	}
	return value.Object(members...)
}

// withChangedObjects adds an empty object for each top-level member inside which an operation assigns a value.
func withChangedObjects(patch value.Value, ops []crdt.Op) value.Value {
	for _, op := range ops {
		if len(op.Path) > 1 && !op.Value.IsNull() {
			patch = patch.With(op.Path[0], value.Object())
		}
	}
	return patch
}

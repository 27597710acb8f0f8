package restore

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/value"
)

// A restore writes past package physical, so no redo log or move of a backup can continue. Each complete copy becomes an ordinary
// restored fabric with a registry.CopyRole, and the sets decide at their start which one serves.

// detachCopies prepares the store of a replica set for markFabrics. It can be repeated.
func (r Restorer) detachCopies(restored registry.Registry) error {
	id, _, err := restored.Identity()
	if err != nil {
		return err
	}
	set, location := registry.SetOfEndpoint(id.Location), mesh.LocationOf(id.Location)
	copies, err := physical.Open(physical.Config{DB: restored.DB, Set: set, Env: env.Real()})
	if err != nil {
		return err
	}
	regs, err := restored.Fabrics()
	var sets []string
	hasOthers := set != registry.FirstSet || id.RestoredSet
	for _, reg := range regs {
		if hasOthers = hasOthers || reg.Passive || copies.Copy(reg.Number).Status().Logs(); reg.ID == registry.SystemID {
			_ = directory.EachStored(restored, reg, directory.LocationsCollection, func(key string, _ value.Value) { // the start repairs or reports damage
				if name, isSet := strings.CutPrefix(key, mesh.Endpoint(location, "")); isSet {
					sets = append(sets, name)
				}
			})
		}
	}
	if err = cmp.Or(err, r.checkSets(set, sets)); err != nil || !hasOthers && len(sets) < 2 {
		return err
	}
	if id.RestoredSet = r.isolated == nil; r.isolated != nil {
		id.Location = location
	}
	err = restored.SetIdentity(id)
	for i := 0; err == nil && i < len(regs); i++ {
		if reg := regs[i]; reg.ID == registry.SystemID && set != registry.FirstSet && r.isolated == nil {
			reg.Joining = true // the start copies it from the first set again
			err = restored.Set(reg)
		} else {
			err = detachCopy(restored, reg, copies.Copy(reg.Number))
		}
	}
	return err
}

// removeCopy deletes a restored copy, and lists it for a purge, because its files may have subjects that have been erased since.
func removeCopy(r registry.Registry, reg registry.Registration, c *physical.Copy) error {
	return errors.Join(c.Remove(), r.MarkDeparted(reg.Number), r.Remove(reg.ID))
}

func detachCopy(r registry.Registry, reg registry.Registration, c *physical.Copy) error {
	status := c.Status()
	var core *fabric.Core
	var err error
	if !status.Partial {
		core, err = fabric.OpenCore(r.DB, fabric.Options{Number: reg.Number, Random: env.Real().Rand.Uint64})
	}
	isEmpty := status.Partial || err == nil && len(core.Members().Counted()) == 0
	switch {
	case (reg.Passive || !status.Serving) && (isEmpty || err != nil):
		return removeCopy(r, reg, c)
	case isEmpty:
		reg.Role = registry.RoleNone
	case status.HandedOver:
		reg.Role = registry.RoleHandedOver
	case !status.Serving:
		reg.Role, reg.Self, reg.Joining = registry.RolePassive, core.Self(), false
	case reg.Passive && len(status.Payload) > 0: // it had applied the handover
		var payload registry.HandoverPayload
		if err := json.Unmarshal(status.Payload, &payload); err != nil {
			return err
		}
		payload.Registration.Number, payload.Registration.Role = reg.Number, registry.RoleServing
		reg = payload.Registration
	case !reg.Restored || reg.Role == registry.RoleNone:
		reg.Role = registry.RoleServing
	}
	reg.Passive, reg.Restored = false, true
	if err := r.Set(reg); err != nil {
		return err
	}
	return c.Restore(status.Epoch)
}

package node

import (
	"cmp"
	"encoding/json"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/mesh"
	"github.com/selvedge-db/selvedge/replication/physical"
	"github.com/selvedge-db/selvedge/value"
)

// A restore writes past package physical, so no redo log or move of a backup can continue. Each complete copy becomes an ordinary
// restored fabric with a copyRole, and the sets decide at their start which one serves (setrecovery.go).

// setOfEndpoint reverses endpointOf.
func setOfEndpoint(endpoint string) string {
	_, set, _ := strings.Cut(endpoint, ".")
	return cmp.Or(set, firstSet)
}

// eachDirectoryEntry reads a collection of a system fabric that is not open.
func (r registry) eachDirectoryEntry(system registration, collection string, visit func(key string, doc value.Value)) error {
	core, err := fabric.OpenCore(r.db, fabric.Options{Number: system.Number, Random: env.Real().Rand.Uint64})
	if err != nil {
		return err
	}
	view := core.NewView(env.RealClock().WallMs())
	scanErr := view.Each(collection, "", false, func(d fabric.Document) bool {
		var doc value.Value
		if doc, err = decodeEntry(d); err == nil {
			visit(strings.Clone(d.Key), doc)
		}
		return err == nil
	})
	if fabric.CodeOf(scanErr) == fabric.CollectionNotFound { // it was being copied
		scanErr = nil
	}
	return errors.Join(err, scanErr, view.Close())
}

// detachCopies prepares the store of a replica set for markFabrics. It can be repeated.
func (r Restorer) detachCopies(restored registry) error {
	id, _, err := restored.identity()
	if err != nil {
		return err
	}
	set, location := setOfEndpoint(id.Location), mesh.LocationOf(id.Location)
	copies, err := physical.Open(physical.Config{DB: restored.db, Set: set, Env: env.Real()})
	if err != nil {
		return err
	}
	regs, err := restored.fabrics()
	var sets []string
	hasOthers := set != firstSet || id.RestoredSet
	for _, reg := range regs {
		if hasOthers = hasOthers || reg.Passive || copies.Copy(reg.Number).Status().Logs(); reg.ID == systemID {
			_ = restored.eachDirectoryEntry(reg, locationsCollection, func(key string, _ value.Value) { // the start repairs or reports damage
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
	err = restored.setIdentity(id)
	for i := 0; err == nil && i < len(regs); i++ {
		if reg := regs[i]; reg.ID == systemID && set != firstSet && r.isolated == nil {
			reg.Joining = true // the start copies it from the first set again
			err = restored.set(reg)
		} else {
			err = restored.detachCopy(reg, copies.Copy(reg.Number))
		}
	}
	return err
}

// removeCopy deletes a restored copy, and lists it for a purge, because its files may have subjects that have been erased since.
func (r registry) removeCopy(reg registration, c *physical.Copy) error {
	return errors.Join(c.Remove(), filePurger{db: &store{writer: r.db}}.markDeparted(reg.Number), r.remove(reg.ID))
}

func (r registry) detachCopy(reg registration, c *physical.Copy) error {
	status := c.Status()
	var core *fabric.Core
	var err error
	if !status.Partial {
		core, err = fabric.OpenCore(r.db, fabric.Options{Number: reg.Number, Random: env.Real().Rand.Uint64})
	}
	isEmpty := status.Partial || err == nil && len(core.Members().Counted()) == 0
	switch {
	case (reg.Passive || !status.Serving) && (isEmpty || err != nil):
		return r.removeCopy(reg, c)
	case isEmpty:
		reg.Role = roleNone
	case status.HandedOver:
		reg.Role = roleHandedOver
	case !status.Serving:
		reg.Role, reg.Self, reg.Joining = rolePassive, core.Self(), false
	case reg.Passive && len(status.Payload) > 0: // it had applied the handover
		var payload handoverPayload
		if err := json.Unmarshal(status.Payload, &payload); err != nil {
			return err
		}
		payload.Registration.Number, payload.Registration.Role = reg.Number, roleServing
		reg = payload.Registration
	case !reg.Restored || reg.Role == roleNone:
		reg.Role = roleServing
	}
	reg.Passive, reg.Restored = false, true
	if err := r.set(reg); err != nil {
		return err
	}
	return c.Restore(status.Epoch)
}

package restore

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/location/directory"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/mesh"
)

// markFabrics flags each fabric of a restored store, so that the location takes a new replica id in it at startup. A
// registration is the store's record of one local fabric, and its Self is that id. The backup may have caught a fabric before
// its data had been copied here. Such a fabric is reported as missing, and is lost if the operator has declared all other
// locations gone with Restorer.Alone.
func (r Restorer) markFabrics(restored registry.Registry) error {
	regs, err := restored.Fabrics()
	if err != nil {
		return err
	}
	var system *fabric.Core
	complete := r.complete
	if complete == nil {
		complete = map[registry.FabricName]bool{}
	}
	for _, reg := range regs {
		core, err := fabric.OpenCore(restored.DB, fabric.Options{Number: reg.Number, Random: env.Real().Rand.Uint64})
		if reg.Passive { // the system fabric of a further set, which the start replaces
			if err == nil && len(core.Members().Counted()) > 0 {
				system = core
			}
			continue
		}
		hasData := err != nil || len(core.Members().Counted()) > 0 // a fabric that does not open is repaired or reported at startup
		complete[reg.FabricName()] = complete[reg.FabricName()] || hasData && reg.Self != 0
		reg.Restored, reg.Alone, reg.Planet = true, r.Alone, nil
		switch {
		case reg.ID == registry.SystemID && hasData && err == nil:
			system = core
		case hasData || !r.Alone: // the data is in the backup, or can be copied from other locations
		case reg.ID == registry.SystemID:
			return errors.New("the fabric _system was being copied at the time of the backup, so the location cannot continue alone: use another time or location")
		default:
			// No copy of the fabric is left. Record it as an unfinished join, which remembers the old replica id but has no current one.
			// The fabric then counts as lost, and startup does not wait for its members.
			reg.Self, reg.Replaces, reg.Joining, reg.Restored, reg.Alone = 0, cmp.Or(reg.Self, reg.Replaces), true, false, false
		}
		if err := restored.Set(reg); err != nil {
			return err
		}
	}
	if system != nil && len(system.Members().Counted()) > 1 && !r.Alone && r.OnRejoin != nil {
		r.OnRejoin()
	}
	id, _, err := restored.Identity()
	if err != nil || system == nil || r.OnMissing == nil {
		return err
	}
	return r.reportMissing(system, id, complete)
}

// reportMissing calls OnMissing for each expected fabric without a complete copy. It reads the system fabric's list of all
// fabrics, because a location that has just joined has not registered its fabrics yet.
func (r Restorer) reportMissing(system *fabric.Core, id registry.Identity, complete map[registry.FabricName]bool) error {
	location := mesh.LocationOf(id.Location)
	view := system.NewView(env.RealClock().WallMs())
	var decodeErr error
	err := view.Each(directory.FabricsCollection, "", false, func(d fabric.Document) bool {
		doc, err := d.Value()
		if decodeErr = err; err != nil {
			return false
		}
		l := listing.Of(d.Key, doc.Clone())
		// A fabric is expected if it has not been dropped, and either this location should hold it or no other location is left. The
		// document with the system fabric's own metadata lists no fabric.
		onlyMetadata := l.Name == registry.SystemID && l.Generation() == 0
		expected := r.Alone || l.Locations[location] || l.Everywhere || l.Name == registry.SystemID
		inOtherSet := id.RestoredSet && cmp.Or(l.AssignmentAt(location).Set, registry.FirstSet) != registry.SetOfEndpoint(id.Location)
		if l.Lives() && expected && !inOtherSet && !onlyMetadata && !complete[registry.FabricName{Tenant: l.Tenant, Name: l.Name}] {
			r.OnMissing(l.Tenant, l.Name)
		}
		return true
	})
	if err = errors.Join(err, decodeErr, view.Close()); err != nil {
		return fmt.Errorf("read the list of fabrics in the backup: %w", err)
	}
	return nil
}

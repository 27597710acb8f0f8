package restore

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// ApplyDeferred erases the subjects of reg.Erasures from a region that is not open yet. The running region then purges the files.
func (e *Elections) ApplyDeferred(ctx context.Context, reg registry.Registration) (err error) {
	d := reg.Erasures
	if d == nil {
		return nil
	}
	if d.Unknown {
		e.Log.Warn("data subjects that were erased after the backup are back: erase them again", "fabric", reg.ID)
	}
	ref := registry.RefOf(reg.Tenant, reg.Name)
	g := restoredRegion{name: RegionName{ref.Tenant, ref.Fabric, ref.Region}, reg: reg, db: e.Registry.DB}
	if g.core, err = fabric.OpenCore(e.Registry.DB, fabric.Options{Number: reg.Number, Region: g.name.Region, Random: e.Env.Rand.Uint64}); err != nil {
		return err
	}
	if len(d.Referenced) > 0 { // the rows are read again, because other backups may have added or changed some
		var definitions *fabric.Core
		if parent, _ := e.Find(ref.Tenant, ref.Fabric); parent != nil {
			if err := e.awaitCopy(ctx, parent); err != nil {
				return err
			}
			definitions = parent.Fabric().Core()
		}
		if g.detach, _, err = g.detachments(definitions, func(name string) []string { return d.Referenced[name] }); err != nil {
			return err
		}
	}
	var detached Detached
	erased, err := g.erase(ctx, d.Subjects, false, &detached)
	if err == nil {
		e.Log.Info("the erasures of the restore are applied", "fabric", reg.ID, "subjects", len(erased), "endedReferences", detached.Ended, "keptReferences", detached.Refused)
	}
	return err
}

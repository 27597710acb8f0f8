package node

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
)

// apply erases the subjects from a region that is not open yet. The running region then purges the files.
func applyDeferred(d *registry.DeferredErasures, ctx context.Context, n *Node, reg registry.Registration) (err error) {
	if d == nil {
		return nil
	}
	if d.Unknown {
		n.log.Warn("data subjects that were erased after the backup are back: erase them again", "fabric", reg.ID)
	}
	ref := registry.RefOf(reg.Tenant, reg.Name)
	g := restoredRegion{name: RegionName{ref.Tenant, ref.Fabric, ref.Region}, reg: reg, db: n.db}
	if g.core, err = fabric.OpenCore(n.db, fabric.Options{Number: reg.Number, Region: g.name.Region, Random: n.env.Rand.Uint64}); err != nil {
		return err
	}
	if len(d.Referenced) > 0 { // the rows are read again, because other backups may have added or changed some
		var definitions *fabric.Core
		if parent, _ := n.find(ref.Tenant, ref.Fabric); parent != nil {
			if err := awaitCopy(ctx, parent); err != nil {
				return err
			}
			definitions = parent.fabric.Core()
		}
		if g.detach, _, err = g.detachments(definitions, func(name string) []string { return d.Referenced[name] }); err != nil {
			return err
		}
	}
	var detached Detached
	erased, err := g.erase(ctx, d.Subjects, false, &detached)
	if err == nil {
		n.log.Info("the erasures of the restore are applied", "fabric", reg.ID, "subjects", len(erased), "endedReferences", detached.Ended, "keptReferences", detached.Refused)
	}
	return err
}

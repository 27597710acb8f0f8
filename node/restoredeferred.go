package node

import (
	"context"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
)

// deferredErasures are those that a restore has not applied, because the region has other members. If its backup turns out to be the
// newest copy, the location applies them before it serves the region.
type deferredErasures struct {
	Subjects []string `json:"subjects"`
	// Referenced has the erased subjects of other regions to which rows of the backup refer, by region. An outsider must not store the others.
	Referenced map[string][]string `json:"referenced,omitempty"`
	Unknown    bool                `json:"unknown,omitempty"` // the restore had no list for the region
}

// with returns the union of the erasures of two backups. d may be nil.
func (d *deferredErasures) with(other deferredErasures) *deferredErasures {
	if d == nil {
		return &other
	}
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b)))) }
	all := &deferredErasures{union(d.Subjects, other.Subjects), map[string][]string{}, d.Unknown && other.Unknown}
	maps.Copy(all.Referenced, d.Referenced)
	for name, hashes := range other.Referenced {
		all.Referenced[name] = union(all.Referenced[name], hashes)
	}
	return all
}

// apply erases the subjects from a region that is not open yet. The running region then purges the files.
func (d *deferredErasures) apply(ctx context.Context, n *Node, reg registration) (err error) {
	if d == nil {
		return nil
	}
	if d.Unknown {
		n.log.Warn("data subjects that were erased after the backup are back: erase them again", "fabric", reg.ID)
	}
	ref := refOf(reg.Tenant, reg.Name)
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

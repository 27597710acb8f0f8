package node

import (
	"context"
	"encoding/json"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// deferredErasures are those that a restore has not applied, because the region has other members. If its backup turns out to be the
// newest copy, the location applies them before it serves the region.
type deferredErasures struct {
	Subjects []string         `json:"subjects"`
	Detach   []deferredDetach `json:"detach,omitempty"`
	Unknown  bool             `json:"unknown,omitempty"` // the restore had no list for the region
}

// deferredDetach ends a reference to an erased subject of another region.
type deferredDetach struct {
	Collection string          `json:"collection"`
	Key        string          `json:"key"`
	Patch      json.RawMessage `json:"patch,omitempty"` // absent for an edge, which is removed
}

func (g restoredRegion) deferErasures(subjects []string, known bool) error {
	g.reg.Erasures = &deferredErasures{Subjects: subjects, Unknown: !known}
	for _, w := range g.detach {
		d := deferredDetach{Collection: w.Collection, Key: w.Key}
		if w.Op != fabric.Remove {
			d.Patch = value.AppendJSON(nil, w.Document)
		}
		g.reg.Erasures.Detach = append(g.reg.Erasures.Detach, d)
	}
	return newRegistry(g.db).set(g.reg)
}

// apply erases the subjects from a region that is not open yet. The running region then purges the files.
func (d *deferredErasures) apply(ctx context.Context, n *Node, reg registration) (err error) {
	if d == nil {
		return nil
	}
	if d.Unknown {
		n.log.Warn("data subjects that were erased after the backup are back: erase them again", "fabric", reg.ID)
	}
	g := restoredRegion{name: RegionName{Region: refOf(reg.Tenant, reg.Name).Region}, reg: reg, db: n.db}
	if g.core, err = fabric.OpenCore(n.db, fabric.Options{Number: reg.Number, Region: g.name.Region, Random: n.env.Rand.Uint64}); err != nil {
		return err
	}
	for _, w := range d.Detach {
		write := fabric.NewWrite(fabric.Remove, w.Collection, w.Key, value.Null())
		if w.Patch != nil {
			write.Op = fabric.Update
			if write.Document, err = value.Parse(w.Patch, value.DefaultLimits); err != nil {
				return err
			}
		}
		g.detach = append(g.detach, write)
	}
	var detached Detached
	erased, err := g.erase(ctx, d.Subjects, false, &detached)
	if err == nil {
		n.log.Info("the erasures of the restore are applied", "fabric", reg.ID, "subjects", len(erased), "endedReferences", detached.Ended, "keptReferences", detached.Refused)
	}
	return err
}

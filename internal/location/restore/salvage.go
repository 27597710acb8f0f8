package restore

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/node/machine"
)

// A running fabric merges no backup, because its restore or an eviction has ended the logs that the backup would continue. The writes
// are not committed again either: the operator may have gone back to an earlier time on purpose. So before a location deletes a
// restored copy, it saves what only that copy has in a salvage file.

// salvageUnmerged saves the commits of a restored copy that the member at an address lacks, or all if that member does not answer.
func (e *Elections) salvageUnmerged(ctx context.Context, c *candidate, address string) error {
	if c.isUnknown { // no election merges such a copy, and the member may run another fabric with its id
		return e.salvage(c, nil)
	}
	if c.report.Dropped || len(c.report.Logs) == 0 {
		return nil
	}
	const attempts = 3
	for range attempts {
		if replies, _ := e.ask(ctx, c.reg.ID, []string{address}); len(replies) > 0 && len(replies[0].Logs) > 0 {
			if replies[0].Covers(c.report.Copy) {
				return nil
			}
			return e.salvage(c, replies[0].Shared(c.report.Copy))
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return e.salvage(c, nil)
}

// salvage saves the commits of a restored copy after some positions of its logs. If the logs no longer have them all, it adds every document, message and point.
func (e *Elections) salvage(c *candidate, after clock.Vector) error {
	region := registry.RefOf(c.reg.Tenant, c.reg.Name).Region
	name := fmt.Sprintf("%s%d.jsonl", salvage.FilePrefix(c.reg.ID), e.Env.Clock.WallMs())
	s := salvage.NewWriter(e.Disk.Files(), e.Disk.Files().PathJoin(e.Folder, name), c.reg.Name, c.core)
	whole, err := s.AddLogs(c.core, c.report.Copy, after)
	if err == nil && (!whole || c.isUnknown || c.successor != "") { // only a location that joins keeps its local collections
		err = s.AddDocuments(c.core.NewView(e.Env.Clock.WallMs()), !whole)
	}
	if err = s.Finish(err); err == nil && s.Count > 0 && c.reg.Erasures != nil {
		err = salvage.CleanFiles(e.Disk.Files(), e.Folder, machine.PurgeRequest{FabricID: c.reg.ID, Region: region, Subjects: c.reg.Erasures.Subjects, KeepsUnclear: true})
	}
	if err != nil {
		return fmt.Errorf("save the writes that only the backup of %s has: %w", c.reg.Name, err)
	}
	if s.Count > 0 {
		text := fmt.Sprintf("the backup of %s has writes that fabric %s lacks: they were saved in the data folder of this location, in %s", e.Name, c.reg.Name, name)
		if !whole {
			text += ", with all its documents, because its log no longer has all those writes"
		}
		e.Log.Warn(text, "fabric", c.reg.ID)
		e.Note(local.Warn, "salvage", c.reg.Tenant, "%s", text)
	}
	return nil
}

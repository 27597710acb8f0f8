package node

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/cluster/election"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/node/machine"
)

// A running fabric merges no backup, because its restore or an eviction has ended the logs that the backup would continue. The writes
// are not committed again either: the operator may have gone back to an earlier time on purpose. So before a location deletes a
// restored copy, it saves what only that copy has in a salvage file.

// salvageUnmerged saves the commits of a restored copy that the member at an address lacks, or all if that member does not answer.
func (e *restoreElections) salvageUnmerged(ctx context.Context, c *candidate, address string) error {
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
func (e *restoreElections) salvage(c *candidate, after clock.Vector) error {
	n, region := e.node, refOf(c.reg.Tenant, c.reg.Name).Region
	name := fmt.Sprintf("%s%d.jsonl", salvageFilePrefix(c.reg.ID), n.env.Clock.WallMs())
	s := n.newSalvageWriter(name, c.reg.Name, c.core)
	whole, err := s.addLogs(c.core, c.report.Copy, after)
	if err == nil && (!whole || c.isUnknown || c.successor != "") { // only a location that joins keeps its local collections
		err = s.addDocuments(c.core.NewView(n.env.Clock.WallMs()), !whole)
	}
	if err = s.finish(err); err == nil && s.count > 0 && c.reg.Erasures != nil {
		err = cleanSalvageFiles(s.fs, n.cfg.Data, machine.PurgeRequest{FabricID: c.reg.ID, Region: region, Subjects: c.reg.Erasures.Subjects, KeepsUnclear: true})
	}
	if err != nil {
		return fmt.Errorf("save the writes that only the backup of %s has: %w", c.reg.Name, err)
	}
	if s.count > 0 {
		text := fmt.Sprintf("the backup of %s has writes that fabric %s lacks: they were saved in the data folder of this location, in %s", n.cfg.Location.Name, c.reg.Name, name)
		if !whole {
			text += ", with all its documents, because its log no longer has all those writes"
		}
		n.log.Warn(text, "fabric", c.reg.ID)
		n.note(api.EventWarn, "salvage", c.reg.Tenant, "%s", text)
	}
	return nil
}

// addLogs adds the entries of a copy's logs after some positions. whole is false if some were trimmed.
func (s *salvageWriter) addLogs(core *fabric.Core, of election.Copy, after clock.Vector) (whole bool, _ error) {
	whole = true
	for _, l := range of.Logs {
		complete, err := core.EachEntry(l.Origin, after.At(l.Origin), func(stamp clock.Stamp, changes []codec.Change) error {
			if stamp.Time > l.Head || fabric.WritesSubjectRecord(changes) || !holdsWrites(changes) { // see salvageWriter.write
				return nil
			}
			return s.addEntry(core, stamp, changes)
		})
		if err != nil {
			return false, fmt.Errorf("the log of %s: %w", l.Location, err)
		}
		whole = whole && (complete || after.At(l.Origin) >= l.Head)
	}
	return whole, nil
}

func holdsWrites(changes []codec.Change) bool {
	for _, ch := range changes {
		if ch.Kind != codec.Member && ch.Kind != codec.Mark {
			return true
		}
	}
	return false
}

package node

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/region"
)

// Replication is asynchronous, so a location that is evicted during a network partition may hold acknowledged writes that no other
// location has. Its replica of the fabric (hosted) is then deleted or replaced. Before that, this file salvages what may exist nowhere
// else: the log entries that this location wrote, and the documents of local collections, which are never replicated. They go into a
// JSON Lines file in the data folder, for the operator. A location that leaves gracefully has delivered its log, so only its local
// collections are at risk. A copy that has no other location to fall back on is salvaged whole, because its log has only recent history.

// holdsLocalUserData reports whether a collection is unreplicated, and neither internal nor a materialized view.
func holdsLocalUserData(c *fabric.Collection) bool { return c.Local && !c.System && !c.Derived }

// describeLocalData describes the local collections that hold documents, or returns "".
func (h *hosted) describeLocalData() (string, error) {
	var descriptions []string
	v := h.fabric.View()
	defer func() { _ = v.Close() }()
	for _, c := range v.Collections() {
		if !holdsLocalUserData(&c) {
			continue
		}
		count, err := v.Count(c.Name)
		if err != nil {
			return "", err
		}
		if count > 0 {
			descriptions = append(descriptions, fmt.Sprintf("%s, %s", c.Name, formatCount(count, "document")))
		}
	}
	if len(descriptions) == 0 {
		return "", nil
	}
	title, _ := h.titled() // the fabric's name in messages for users
	return fmt.Sprintf("%s has %s of %s (%s) that no other location has", h.node.cfg.Location.Name, formatCount(int64(len(descriptions)), "local collection"), title,
		strings.Join(descriptions, "; ")), nil
}

// formatCount formats a number with its noun, as in "1 write" or "2 writes".
func formatCount(n int64, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprintf("%d %s", n, what)
}

const howToForce = "export the documents that you need and empty the collections; or use force, which writes them to a salvage file in that location's data folder"

// checkNoLocalData returns an error if any of the fabrics has a non-empty local collection, or a subscription that only this location
// has and that is still needed. The error lists them.
func checkNoLocalData(ctx context.Context, leaving []*hosted) error {
	var refusals []string
	for _, kind := range []struct {
		describe func(*hosted) (string, error)
		advice   string
	}{
		{(*hosted).describeLocalData, howToForce},
		{func(h *hosted) (string, error) { return h.describeSubscriptions(ctx) }, howToKeepSubscriptions},
	} {
		var losses []string
		for _, h := range leaving {
			text, err := kind.describe(h)
			if err != nil {
				return err
			}
			if text != "" {
				losses = append(losses, text)
			}
		}
		if len(losses) > 0 {
			slices.Sort(losses)
			refusals = append(refusals, strings.Join(losses, "; ")+": "+kind.advice)
		}
	}
	if len(refusals) == 0 {
		return nil
	}
	return api.Fail(api.Refused, "%s", strings.Join(refusals, ". "))
}

// keepOwn stops this location's writes to a fabric and writes the salvage file, once. replicatedUpto is the time up to which all
// locations are known to have this location's log, or 0. Only later entries are saved.
func (n *Node) keepOwn(ctx context.Context, h *hosted, replicatedUpto clock.Time) error {
	return h.salvage(ctx, salvageExtent{after: replicatedUpto})
}

// salvageExtent says what a salvage file has besides the documents of local collections.
type salvageExtent struct {
	after clock.Time // this location's log entries after this time
	noLog bool       // none of those
	whole bool       // the documents, points and messages of all collections
}

func (h *hosted) salvage(ctx context.Context, extent salvageExtent) error {
	n := h.node
	h.salvaging.Lock()
	defer h.salvaging.Unlock()
	if h.salvaged {
		return nil
	}
	h.fabric.RefuseWrites(fabric.RejectedGate, "this incarnation must not go on: what only this location has is being salvaged")
	if err := h.fabric.Flush(ctx); err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	extent.noLog = h.departure.sent.Load() // the others have all of it
	name, err := n.writeSalvage(h.reg, h.fabric, extent)
	if err != nil {
		return err
	}
	// Keep a second copy of the transactions in the store, from which they are committed again if this location rejoins.
	h.saveUnsent(extent.after)
	h.salvaged = true
	h.reportSalvage(name)
	return nil
}

// reportSalvage adds an event for a result of writeSalvage.
func (h *hosted) reportSalvage(name string) {
	if title, tenant := h.titled(); name != "" {
		h.node.note(api.EventWarn, "salvage", tenant, "possibly unreplicated data of %s was saved in the data folder of this location, in %s", title, name)
	}
}

// writeSalvage returns the name of the file in the data folder, or "" if there was nothing to save.
func (n *Node) writeSalvage(reg named, f *fabric.Fabric, extent salvageExtent) (name string, err error) {
	if usage, err := n.shared.fs.GetDiskUsage(n.cfg.Data); err == nil && extent.whole {
		if needed := 2*scopeBytes(n, reg.Number) + n.cfg.Limits.DiskReserve; int64(usage.AvailBytes) < needed { // the file is not compressed
			return "", fmt.Errorf("salvage of %s: it needs about %d MiB of free disk: free some room", reg.ID, needed>>20)
		}
	}
	name = fmt.Sprintf("%s%d.jsonl", salvageFilePrefix(reg.ID), n.env.Clock.WallMs())
	s := n.newSalvageWriter(name, reg.Name, f.Core())
	if err := s.write(f, extent); err != nil {
		return "", fmt.Errorf("salvage: %w", err)
	}
	if s.count == 0 {
		return "", nil
	}
	n.log.Warn("entries that others may not have were salvaged", "fabric", reg.ID, "entries", s.count, "file", s.name)
	return name, nil
}

// salvagedEntry is one line of a salvage file.
type salvagedEntry struct {
	Stamp   string           `json:"stamp"`
	Changes []salvagedChange `json:"changes"`
}

// salvagedChange is one CRDT operation on a document, or one change of another kind, such as a batch of stream messages.
type salvagedChange struct {
	Collection string          `json:"collection,omitempty"`
	Key        string          `json:"key,omitempty"`
	Kind       string          `json:"kind"`
	Path       string          `json:"path,omitempty"`
	Value      json.RawMessage `json:"value,omitempty"`
	Number     int64           `json:"number,omitempty"`
}

// salvageWriter writes a salvage file: one line of JSON for each log entry or local document, with its commit timestamp. It
// creates no file if there is nothing to save.
type salvageWriter struct {
	fs    disk.FS
	name  string
	file  disk.File
	out   *bufio.Writer
	count int
	// hasSubjects says that the fabric is a region, or has collections in regions.
	hasSubjects bool
}

// newSalvageWriter returns the writer of a file in the data folder, for a copy of the fabric or region with a name.
func (n *Node) newSalvageWriter(file, scope string, core *fabric.Core) *salvageWriter {
	_, regionName := region.SplitFabric(scope)
	return &salvageWriter{fs: n.db.Files(), name: n.shared.fs.PathJoin(n.cfg.Data, file), hasSubjects: regionName != "" || mayHaveRegions(core)}
}

// write gives the file its final name once it is durable.
func (s *salvageWriter) write(f *fabric.Fabric, extent salvageExtent) error {
	var err error
	if !extent.noLog {
		err = f.OwnLog(extent.after, func(stamp clock.Stamp, changes []codec.Change) error {
			// Skip the database's own steps in erasing or relocating a person's data: the remaining locations repeat them.
			if fabric.WritesSubjectRecord(changes) {
				return nil
			}
			return s.addEntry(f.Core(), stamp, changes)
		})
	}
	if err == nil {
		err = s.addDocuments(f.View(), extent.whole)
	}
	return s.finish(err)
}

// finish closes the file. Unless writing has failed with err, it makes the file durable under its final name.
func (s *salvageWriter) finish(err error) error {
	if s.file == nil {
		return err
	}
	if err == nil {
		err = s.out.Flush()
	}
	if err == nil {
		err = s.file.Sync()
	}
	if err = errors.Join(err, s.file.Close()); err != nil {
		return errors.Join(err, s.fs.Remove(s.name+".new")) // each attempt has a new name, and would leave another
	}
	if err := s.fs.Rename(s.name+".new", s.name); err != nil {
		return err
	}
	return disk.SyncDir(s.fs, s.fs.PathDir(s.name))
}

// addDocuments adds the documents of local collections, or those of all that are not derived from others, with their definitions.
func (s *salvageWriter) addDocuments(v *fabric.View, all bool) (err error) {
	defer func() { err = errors.Join(err, v.Close()) }()
	for _, c := range v.Collections() {
		if c.Derived || !all && !holdsLocalUserData(&c) {
			continue
		}
		var failed error
		err := v.Each(c.Name, "", false, func(d fabric.Document) bool {
			failed = s.add(d.Stamp, []salvagedChange{salvagedDocument(&c, d)})
			return failed == nil
		})
		if err = errors.Join(err, failed); err != nil {
			return err
		}
	}
	if !all || s.count == 0 {
		return nil
	}
	var failed error
	err = v.EachDefinition(func(d fabric.Document) bool {
		failed = s.add(d.Stamp, []salvagedChange{{Collection: d.Collection, Key: d.Key, Kind: crdt.OpInsert.String(), Value: d.Text}})
		return failed == nil
	})
	return errors.Join(err, failed)
}

// salvagedDocument gives a point or a message the form that it has in a log entry.
func salvagedDocument(c *fabric.Collection, d fabric.Document) salvagedChange {
	switch {
	case c.Series != nil:
		return salvagedChange{Collection: c.Name, Kind: codec.Points.String(), Value: fmt.Appendf(nil, "[%s]", d.Text)}
	case c.Stream != nil:
		return salvagedChange{Collection: c.Name, Kind: codec.Messages.String(), Value: fmt.Appendf(nil, "[%s]", d.Text)}
	}
	return salvagedChange{Collection: c.Name, Key: d.Key, Kind: crdt.OpInsert.String(), Value: d.Text}
}

func (s *salvageWriter) add(stamp clock.Stamp, changes []salvagedChange) error {
	line, err := json.Marshal(salvagedEntry{Stamp: stamp.String(), Changes: changes})
	if err != nil {
		return err
	}
	if s.file == nil {
		if s.file, err = s.fs.Create(s.name+".new", "selvedge-salvage"); err != nil {
			return err
		}
		s.out = bufio.NewWriter(s.file)
	}
	s.count++
	_, err = s.out.Write(append(line, '\n'))
	return err
}

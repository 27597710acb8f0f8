package membership

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/local"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/location/sets"
)

// Replication is asynchronous, so a location that is evicted during a network partition may hold acknowledged writes that no other
// location has. Its replica of the fabric is then deleted or replaced. Before that, this file salvages what may exist nowhere
// else: the log entries that this location wrote, and the documents of local collections, which are never replicated. They go into a
// JSON Lines file in the data folder, for the operator. A location that leaves gracefully has delivered its log, so only its local
// collections are at risk. A copy that has no other location to fall back on is salvaged whole, because its log has only recent history.

// describeLocalData describes the local collections that have documents, or returns "".
func (h *Replica) describeLocalData() (string, error) {
	var descriptions []string
	v := h.fabric.View()
	defer func() { _ = v.Close() }()
	for _, c := range v.Collections() {
		if !salvage.HoldsLocalUserData(&c) {
			continue
		}
		count, err := v.Count(c.Name)
		if err != nil {
			return "", err
		}
		if count > 0 {
			descriptions = append(descriptions, fmt.Sprintf("%s, %s", c.Name, FormatCount(count, "document")))
		}
	}
	if len(descriptions) == 0 {
		return "", nil
	}
	title, _ := h.Titled() // the fabric's name in messages for users
	return fmt.Sprintf("%s has %s of %s (%s) that no other location has", h.service.Name, FormatCount(int64(len(descriptions)), "local collection"), title,
		strings.Join(descriptions, "; ")), nil
}

// FormatCount formats a number with its noun, as in "1 write" or "2 writes".
func FormatCount(n int64, what string) string {
	if n != 1 {
		what += "s"
	}
	return fmt.Sprintf("%d %s", n, what)
}

const howToForce = "export the documents that you need and empty the collections; or use force, which writes them to a salvage file in that location's data folder"

// checkNoLocalData returns an error if any of the fabrics has a non-empty local collection, or a subscription that only this location
// has and that is still needed. The error lists them.
func checkNoLocalData(ctx context.Context, leaving []*Replica) error {
	var refusals []string
	for _, kind := range []struct {
		describe func(*Replica) (string, error)
		advice   string
	}{
		{(*Replica).describeLocalData, howToForce},
		{func(h *Replica) (string, error) { return h.describeSubscriptions(ctx) }, howToKeepSubscriptions},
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
func (s *Service) keepOwn(ctx context.Context, h *Replica, replicatedUpto clock.Time) error {
	return h.salvage(ctx, salvage.Extent{After: replicatedUpto})
}

func (h *Replica) salvage(ctx context.Context, extent salvage.Extent) error {
	s := h.service
	h.salvaging.Lock()
	defer h.salvaging.Unlock()
	if h.salvaged {
		return nil
	}
	h.fabric.RefuseWrites(fabric.RejectedGate, "this incarnation must not go on: what only this location has is being salvaged")
	if err := h.fabric.Flush(ctx); err != nil {
		return fmt.Errorf("salvage: %w", err)
	}
	extent.NoLog = h.departure.sent.Load() // the others have all of it
	name, err := s.WriteSalvage(h.reg, h.fabric, extent)
	if err != nil {
		return err
	}
	// Keep a second copy of the transactions in the store, from which they are committed again if this location rejoins.
	h.SaveUnsent(extent.After)
	h.salvaged = true
	h.ReportSalvage(name)
	return nil
}

// ReportSalvage adds an event for a result of WriteSalvage.
func (h *Replica) ReportSalvage(name string) {
	if title, tenant := h.Titled(); name != "" {
		h.service.Note(local.Warn, "salvage", tenant, "possibly unreplicated data of %s was saved in the data folder of this location, in %s", title, name)
	}
}

// WriteSalvage returns the name of the file in the data folder, or "" if there was nothing to save.
func (s *Service) WriteSalvage(reg registry.Named, f *fabric.Fabric, extent salvage.Extent) (name string, err error) {
	if usage, err := s.FS.GetDiskUsage(s.Folder); err == nil && extent.Whole {
		if needed := 2*sets.ScopeBytes(s.Disk, reg.Number) + s.DiskReserve; int64(usage.AvailBytes) < needed { // the file is not compressed
			return "", fmt.Errorf("salvage of %s: it needs about %d MiB of free disk: free some room", reg.ID, needed>>20)
		}
	}
	name = fmt.Sprintf("%s%d.jsonl", salvage.FilePrefix(reg.ID), s.Env.Clock.WallMs())
	w := salvage.NewWriter(s.Disk.Files(), s.FS.PathJoin(s.Folder, name), reg.Name, f.Core())
	if err := w.Write(f, extent); err != nil {
		return "", fmt.Errorf("salvage: %w", err)
	}
	if w.Count == 0 {
		return "", nil
	}
	s.Log.Warn("entries that others may not have were salvaged", "fabric", reg.ID, "entries", w.Count, "file", w.Path)
	return name, nil
}

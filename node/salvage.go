package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/internal/location/salvage"
	"github.com/selvedge-db/selvedge/internal/location/sets"
)

// Replication is asynchronous, so a location that is evicted during a network partition may hold acknowledged writes that no other
// location has. Its replica of the fabric (hosted) is then deleted or replaced. Before that, this file salvages what may exist nowhere
// else: the log entries that this location wrote, and the documents of local collections, which are never replicated. They go into a
// JSON Lines file in the data folder, for the operator. A location that leaves gracefully has delivered its log, so only its local
// collections are at risk. A copy that has no other location to fall back on is salvaged whole, because its log has only recent history.

// describeLocalData describes the local collections that hold documents, or returns "".
func (h *hosted) describeLocalData() (string, error) {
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
	return h.salvage(ctx, salvage.Extent{After: replicatedUpto})
}

func (h *hosted) salvage(ctx context.Context, extent salvage.Extent) error {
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
	extent.NoLog = h.departure.sent.Load() // the others have all of it
	name, err := n.writeSalvage(h.reg, h.fabric, extent)
	if err != nil {
		return err
	}
	// Keep a second copy of the transactions in the store, from which they are committed again if this location rejoins.
	h.saveUnsent(extent.After)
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
func (n *Node) writeSalvage(reg registry.Named, f *fabric.Fabric, extent salvage.Extent) (name string, err error) {
	if usage, err := n.shared.fs.GetDiskUsage(n.cfg.Data); err == nil && extent.Whole {
		if needed := 2*sets.ScopeBytes(n.db, reg.Number) + n.cfg.Limits.DiskReserve; int64(usage.AvailBytes) < needed { // the file is not compressed
			return "", fmt.Errorf("salvage of %s: it needs about %d MiB of free disk: free some room", reg.ID, needed>>20)
		}
	}
	name = fmt.Sprintf("%s%d.jsonl", salvage.FilePrefix(reg.ID), n.env.Clock.WallMs())
	s := salvage.NewWriter(n.db.Files(), n.shared.fs.PathJoin(n.cfg.Data, name), reg.Name, f.Core())
	if err := s.Write(f, extent); err != nil {
		return "", fmt.Errorf("salvage: %w", err)
	}
	if s.Count == 0 {
		return "", nil
	}
	n.log.Warn("entries that others may not have were salvaged", "fabric", reg.ID, "entries", s.Count, "file", s.Path)
	return name, nil
}

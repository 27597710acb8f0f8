package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

// A restore loads a snapshot, its base, and replays the log from there. In the object store, a snapshot is a manifest that lists chunks, which
// snapshots can share. The log is a series of numbered segments. An interruption, such as a restart, begins a new series (a generation). After
// a clean stop, a link object records that the new generation begins where the previous one ended, so it can use that one's base. An old
// object may therefore still be needed to restore a recent time.

// orphanGrace is how long a chunk without a snapshot stays, because another process may be writing that snapshot.
const orphanGrace = 24 * time.Hour

// prune deletes the objects that are not needed to restore any time within the retention period. It runs right after a
// snapshot, and keeps the last snapshot from before that period.
func (r *Repository) prune(ctx context.Context, nowMs int64, retention time.Duration) error {
	c, err := r.catalog(ctx)
	if err != nil {
		return err
	}
	// The object store's clock must agree, so that one wrong clock deletes nothing.
	nowMs = min(nowMs, c.snapshots[len(c.snapshots)-1].Modified.UnixMilli())
	kept, manifests, segments := c.planExpiry(nowMs - retention.Milliseconds())
	// Manifests are deleted first, so that an interruption leaves no snapshot without its parts.
	if err := r.deleteAll(ctx, manifests); err != nil {
		return err
	}
	if err := r.deleteAll(ctx, segments); err != nil {
		return err
	}
	return r.pruneChunks(ctx, kept, time.UnixMilli(nowMs).Add(-orphanGrace))
}

// planExpiry returns the snapshots to keep, and the names of the manifests, links and segments that no restore after the cutoff needs. Links
// are returned among the manifests. Generations can overlap in time, so each one that reaches the cutoff keeps its own base.
func (c *catalog) planExpiry(cutoffMs int64) (kept []snapshotEntry, manifests, segments []string) {
	isOld := func(o Object, timeMs int64) bool { return max(timeMs, o.Modified.UnixMilli()) <= cutoffMs }
	needsBase := map[uint64]bool{}
	for id, s := range c.segments {
		if !isOld(s.Object, s.untilMs) {
			needsBase[id.generation] = true
		}
	}
	// A generation with its own snapshot from before the cutoff needs no link. s.next is the first segment after snapshot s.
	needsLink := maps.Clone(needsBase)
	for _, s := range c.snapshots {
		if isOld(s.Object, s.timeMs) {
			delete(needsLink, s.next.generation)
		}
	}
	linked := c.neededByLinks(needsLink)
	for _, l := range c.links {
		// A link is stale if a third generation ran between its two. It must not outlast the log that shows this.
		if l.stale || isOld(l.Object, 0) && !linked[l.Name] {
			manifests = append(manifests, l.Name)
		}
	}
	firstNeeded := map[uint64]int64{} // segment numbers, by generation
	keptOld := false
	for _, s := range slices.Backward(c.snapshots) {
		if isOld(s.Object, s.timeMs) {
			if keptOld && !needsBase[s.next.generation] && !linked[s.Name] {
				manifests = append(manifests, s.Name)
				continue
			}
			keptOld, needsBase[s.next.generation] = true, false
		}
		kept, firstNeeded[s.next.generation] = append(kept, s), s.next.number
	}
	for id, s := range c.segments {
		if first, hasBase := firstNeeded[id.generation]; isOld(s.Object, s.untilMs) && (!hasBase || id.number < first) && !linked[s.Name] {
			segments = append(segments, s.Name)
		}
	}
	return kept, manifests, segments
}

func (r *Repository) pruneChunks(ctx context.Context, kept []snapshotEntry, before time.Time) error {
	used := map[string]bool{}
	for _, s := range kept {
		m, err := r.manifest(ctx, s)
		if errors.Is(err, ErrArchived) { // skipping it would delete chunks that only this snapshot needs
			return fmt.Errorf("no chunk is deleted until the manifest %s expires, or you retrieve it and copy it onto itself in the standard storage class: %w", s.Name, err)
		}
		if err != nil {
			return err
		}
		for _, c := range m.Chunks {
			used[c.Name] = true
		}
	}
	prefix := r.prefix(chunkFolder)
	objects, err := r.Bucket.List(ctx, prefix)
	if err != nil {
		return err
	}
	var unused []string
	for _, o := range objects {
		if isChunk := len(o.Name) == len(prefix)+2*sha256.Size; isChunk && !used[o.Name] && o.Modified.Before(before) {
			unused = append(unused, o.Name)
		}
	}
	return r.deleteAll(ctx, unused)
}

func (r *Repository) deleteAll(ctx context.Context, names []string) error {
	remove := func(ctx context.Context, name string) (struct{}, error) {
		return struct{}{}, r.Bucket.Delete(ctx, name)
	}
	return parallelInOrder(ctx, slices.Values(names), remove, func(string, struct{}) error { return nil })
}

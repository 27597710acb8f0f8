package node

import (
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/mesh"
)

// This file covers the time after a region's creation, in which its other members join it and the other locations learn of it.

var _ api.NewRegions = (*regionDirectory)(nil)

// creationGrace is how long a creation may take for the sake of its members' joins. Distant members need several round trips, so the
// first use of the region waits for them instead.
const creationGrace = 100 * time.Millisecond

// startJoins prompts the members of a new region to copy it, unless this location is already doing so.
func (c regionChange) startJoins() {
	joining, done := &c.node.regions.joining, make(chan struct{})
	if _, running := joining.held.LoadOrStore(c.ref, done); running {
		return
	}
	c.node.go_(func(ctx context.Context) {
		defer close(done)
		defer joining.held.Delete(c.ref)
		c.awaitJoins(ctx, c.Locations)
	})
}

// AwaitJoins implements api.NewRegions.
func (d *regionDirectory) AwaitJoins(ctx context.Context, ref regional.Ref) {
	if _, running := d.joining.held.Load(ref); running {
		ctx, cancel := context.WithTimeout(ctx, mesh.TimeLeft(ctx, realClock())/2)
		defer cancel()
		d.joining.await(ctx, ref)
	}
}

// Creation implements api.NewRegions.
func (d *regionDirectory) Creation(ref regional.Ref) clock.Vector {
	r := d.catalog().regions[ref]
	if r == nil || d.system.Load().fabric.Core().Stable().Covers(r.created) {
		return nil
	}
	return vectorOf(r.created)
}

// AwaitCreations implements api.NewRegions.
func (d *regionDirectory) AwaitCreations(ctx context.Context, creations clock.Vector) error {
	system := d.system.Load().fabric
	if d.catalog().seen.Dominates(creations) {
		return nil
	}
	if err := system.Await(ctx, creations); err != nil {
		return err
	}
	// The observer that invalidates the catalog may run after this waiter has woken.
	if system.Seen().Dominates(creations) {
		d.version.Add(1)
	}
	return nil
}

// firstStamp returns the oldest stamp that this process has seen on a region's listing. Later changes must not make sessions wait.
func (d *regionDirectory) firstStamp(ref regional.Ref, r *listedRegion) clock.Stamp {
	if previous := d.cached.Load(); previous != nil {
		if old := previous.regions[ref]; old != nil && old.ID == r.ID && slices.Equal(old.founders, r.founders) {
			return old.created
		}
	}
	return r.Stamp
}

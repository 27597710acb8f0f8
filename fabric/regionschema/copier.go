// Package regionschema keeps the definitions of geo-partitioned ("placed") collections equal in a fabric and its regions.
//
// A region is a separate fabric for the rows that only certain locations may store, such as those of EU customers. Users define a collection
// in the main fabric, the parent, so a new index, for example, has to be copied to the regions that hold the rows.
//
// Every location of a region copies each setting to whichever of the two fabrics has an older version. That can be the parent: when a failed
// location is removed by force, the parent can lose a change that a region has kept. Nothing that derives from rows may reach the parent,
// so document ownership, the escrow of bounded counters and the activation state of constraints are not copied.
package regionschema

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
)

// ToRegion returns the change that copies the parent's newer settings to a region, or nil if there are none.
func ToRegion(parent, region *schema.Schema, name string) fabric.SchemaChange {
	return copyChange(parent, region, func(d *schema.Definition) bool { return !d.Dropped && d.Placement.Includes(name) })
}

// ToParent returns the change that copies a region's newer settings to the parent, or nil if there are none.
func ToParent(parent, region *schema.Schema) fabric.SchemaChange {
	return copyChange(region, parent, func(*schema.Definition) bool { return true })
}

// copyChange returns the change that updates the target's definitions from the source, and creates the missing ones that
// shouldCreate accepts. It returns nil if there is nothing to copy.
func copyChange(source, target *schema.Schema, shouldCreate func(*schema.Definition) bool) fabric.SchemaChange {
	var newer []*schema.Definition
	for key, d := range source.Definitions() {
		current := target.Definition(key)
		if current == nil && !shouldCreate(d) {
			continue
		}
		if _, needed := d.Patch(current); needed {
			newer = append(newer, d)
		}
	}
	if newer == nil {
		return nil
	}
	return fabric.CopyDefinitions(newer)
}

const (
	// retryInterval is also how often Run looks for a parent that was opened again.
	retryInterval = time.Second
	// followerSyncTimeout is how long Sync waits for the machine that runs the region.
	followerSyncTimeout = 2 * time.Second
)

// schemas holds the schemas of the parent and the region at one moment.
type schemas struct{ parent, region *schema.Schema }

// Copier keeps the definitions of one region and its parent equal at this location. It is safe for concurrent use.
type Copier struct {
	// SendToParent, if set before Run, gets a message for Receive when this machine cannot write the parent.
	SendToParent func(ctx context.Context, message []byte) error

	region     *fabric.Fabric
	clock      env.Clock
	lastSynced atomic.Pointer[schemas] // the last state in which the region lacked nothing
}

// New returns the copier of a region. In a location with several machines, one runs the region, and the others have read-only replicas.
func New(region *fabric.Fabric, clock env.Clock) *Copier {
	return &Copier{region: region, clock: clock}
}

// state returns the parent and both schemas. The parent is nil while the data of either fabric is not at this location.
func (c *Copier) state() (*fabric.Fabric, schemas) {
	parent := c.region.Scope.Parent()
	if parent == nil || !parent.Here() || !c.region.Here() {
		return nil, schemas{}
	}
	return parent, schemas{parent.Schema(), c.region.Schema()}
}

// Sync returns when the region has all definitions that the parent had at the call. If this machine cannot write the region, it
// waits a short time for the machine that runs the region to copy them. It does nothing while either fabric is still being copied to this location.
func (c *Copier) Sync(ctx context.Context) error {
	parent, now := c.state()
	if last := c.lastSynced.Load(); parent == nil || last != nil && *last == now {
		return nil
	}
	change := ToRegion(now.parent, now.region, c.region.Scope.Region)
	if change == nil {
		c.lastSynced.Store(&schemas{now.parent, now.region})
		return nil
	}
	err := c.region.SchemaUpdate(ctx, change)
	if fabric.CodeOf(err) == fabric.ReadOnly && c.awaitCopy(ctx, now.parent) {
		return nil
	}
	return err
}

func (c *Copier) awaitCopy(ctx context.Context, parent *schema.Schema) bool {
	changed := make(chan struct{}, 1)
	defer c.region.Observers().Watch(schema.Replicated, changed)()
	until := c.clock.Monotonic() + followerSyncTimeout
	for ToRegion(parent, c.region.Schema(), c.region.Scope.Region) != nil {
		left := until - c.clock.Monotonic()
		if left <= 0 || ctx.Err() != nil {
			return false
		}
		c.wait(ctx, changed, left)
	}
	return true
}

func (c *Copier) wait(ctx context.Context, changed <-chan struct{}, limit time.Duration) {
	timer := c.clock.Timer(limit)
	defer timer.Stop()
	select {
	case <-changed:
	case <-timer.C():
	case <-ctx.Done():
	}
}

// Run copies in both directions after each change, until ctx ends. It skips a fabric that this machine cannot write, and retries
// after the failures that it reports.
func (c *Copier) Run(ctx context.Context, report func(error)) {
	changed := make(chan struct{}, 1)
	defer c.region.Observers().Watch(schema.Replicated, changed)()
	var watched *fabric.Fabric
	var done schemas
	unwatch := func() {}
	defer func() { unwatch() }()
	for ctx.Err() == nil {
		parent, now := c.state()
		if parent != nil && parent != watched {
			unwatch()
			watched, unwatch = parent, parent.Observers().Watch(schema.Replicated, changed)
			continue // the schema may have changed before the watch began
		}
		if parent != nil && now != done {
			down := update(ctx, c.region, ToRegion(now.parent, now.region, c.region.Scope.Region), report)
			if up := c.updateParent(ctx, parent, now, report); errors.Join(down, up) == nil {
				done = now
			}
		}
		c.wait(ctx, changed, retryInterval)
	}
}

func update(ctx context.Context, f *fabric.Fabric, change fabric.SchemaChange, report func(error)) error {
	if change == nil {
		return nil
	}
	err := f.SchemaUpdate(ctx, change)
	if err != nil && ctx.Err() == nil && fabric.CodeOf(err) != fabric.ReadOnly {
		report(fmt.Errorf("copying the definitions of placed collections to %s: %w", f, err))
	}
	return err
}

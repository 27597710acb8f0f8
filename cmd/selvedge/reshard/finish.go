package reshard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/progress"
	"github.com/selvedge-db/selvedge/region"
)

const (
	// longQuietPeriod replaces quietPeriod after a comparison has failed.
	longQuietPeriod = 3 * time.Second
	readOnlyTimeout = 10 * time.Second
	pollInterval    = 50 * time.Millisecond
)

// finish makes the source read-only, and the target its equal. After a failure the source takes writes again, if it did before.
func (c *copier) finish(ctx context.Context) (Result, error) {
	// What is slow or may fail comes before the writers are stopped.
	for _, step := range []func(context.Context) error{c.readSource, c.checkEdges, c.checkRoles, c.checkLevels, c.checkOwner, c.prepareTarget} {
		if err := step(ctx); err != nil {
			return Result{}, err
		}
	}
	if err := c.awaitLocations(ctx, c.Source, c.source.Placement, false); err != nil {
		return Result{}, err
	}
	total, err := c.cutOver(ctx)
	if err != nil {
		return Result{}, c.undoReadOnly(ctx, err)
	}
	// Without the checkpoint, no later command touches the target.
	if err := c.client.SetMetadata(ctx, c.Target, json.RawMessage(cmp.Or(string(c.definition.Metadata), "{}"))); err != nil {
		return Result{}, fmt.Errorf("%w; %s stays read-only: repeat the command", err, c.Source)
	}
	return Result{Source: c.Source, Target: c.Target, Rows: total.rows, Finished: true, Hash: fmt.Sprintf("%016x", total.hash)}, nil
}

func (c *copier) cutOver(ctx context.Context) (total digest, err error) {
	// An abandoned request could take effect after undoReadOnly.
	setting, cancel := context.WithTimeout(context.WithoutCancel(ctx), readOnlyTimeout)
	defer cancel()
	if err := c.client.SetReadOnly(setting, c.Source, true); err != nil {
		return total, err
	}
	c.report("%s is read-only: copying the rest", c.Source)
	if err := c.awaitLocations(ctx, c.Source, c.source.Placement, true); err != nil {
		return total, err
	}
	if total, err = c.copyRest(ctx, quietPeriod); errors.Is(err, errMismatch) {
		total, err = c.copyRest(ctx, longQuietPeriod)
	}
	if errors.Is(err, errMismatch) {
		return total, fmt.Errorf("%w: stop other writers of %s, and repeat the command with --repair, which undoes their writes", err, c.Target)
	} else if err != nil {
		return total, err
	}
	// A caller who was restricted during the comparison has compared only a part.
	if err := cmp.Or(c.checkCaller(ctx), c.checkOwner(ctx)); err != nil {
		return total, err
	}
	if err := progress.While(c.Progress, "declaring the promises", func() error { return c.completeTarget(ctx) }); err != nil {
		return total, err
	}
	if err := c.awaitLocations(ctx, c.Target, &c.placement, false); err != nil {
		return total, err
	}
	return total, c.checkReadOnly(ctx)
}

func (c *copier) copyRest(ctx context.Context, quiet time.Duration) (digest, error) {
	if err := c.catchUp(ctx, quiet, true); err != nil {
		return digest{}, err
	}
	if err := c.awaitLocations(ctx, c.Target, &c.placement, false); err != nil {
		return digest{}, err
	}
	return c.verify(ctx)
}

func (c *copier) checkReadOnly(ctx context.Context) error {
	source, err := c.client.Properties(ctx, c.Source)
	if err == nil && (!source.ReadOnly || source.ID != c.source.ID) {
		return fmt.Errorf("%s was made writable before the copy finished: repeat the command", c.Source)
	}
	return err
}

func (c *copier) undoReadOnly(ctx context.Context, cause error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readOnlyTimeout)
	defer cancel()
	if errors.Is(c.checkOwner(ctx), errSuperseded) { // the other command relies on the option
		return cause
	}
	if c.source.ReadOnly || c.client.SetReadOnly(ctx, c.Source, false) != nil {
		c.report("%s may still be read-only; to end that, run: selvedge collection read-only %[1]s --off", c.Source)
	} else {
		c.report("%s takes writes again", c.Source)
	}
	return cause
}

// awaitLocations waits in each scope of a collection until all locations have what this one has, and then until this one has all that
// they had written by then. If the first includes readOnly, no write can follow the second.
func (c *copier) awaitLocations(ctx context.Context, collection string, placement *client.Placement, readOnly bool) error {
	await := func(scope *client.Client) error {
		for known := false; !known; {
			coll, err := scope.With(client.Levels{Consistency: "stable"}).Properties(ctx, collection)
			if known = coll.ReadOnly || !readOnly; err == nil && !known { // a shard copies the option from its fabric
				err = c.checkReadOnly(ctx)
			}
			if err := cmp.Or(err, pause(ctx)); err != nil { // the pause also outlasts the bound below
				return err
			}
		}
		_, err := scope.With(client.Levels{Consistency: "bounded=1ms"}).Count(ctx, collection)
		return err
	}
	scopes := []string{""}
	if placement != nil {
		scopes = region.ShardsWith(region.ShardName(1, placement.Shards))
	}
	return progress.While(c.Progress, "waiting for all locations", func() error {
		failures := make([]error, len(scopes))
		var all sync.WaitGroup
		for i, name := range scopes {
			all.Go(func() { failures[i] = await(c.client.InRegion(name)) })
		}
		all.Wait()
		if err := cmp.Or(failures...); err != nil {
			return fmt.Errorf("waiting for all locations of %s: %w", collection, err)
		}
		return nil
	})
}

func pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-time.After(pollInterval):
	}
	return ctx.Err()
}

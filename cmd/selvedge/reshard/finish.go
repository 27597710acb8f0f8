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
	readOnlyTimeout = 10 * time.Second
	pollInterval    = 50 * time.Millisecond
)

// finish makes the source read-only, and the target its equal. After a failure the source takes writes again, if it did before.
func (c *copier) finish(ctx context.Context) (Result, error) {
	// What is slow or may fail comes before the writers are stopped.
	for _, step := range []func(context.Context) error{c.verifyAll, c.readSource, c.checkEdges, c.checkRoles, c.checkLevels, c.prepareTarget} {
		if err := step(ctx); err != nil {
			return Result{}, err
		}
	}
	if err := c.awaitLocations(ctx, c.Source, c.source.Placement, nil); err != nil {
		return Result{}, err
	}
	if err := c.verifyChanges(ctx); err != nil {
		return Result{}, err
	}
	rows, err := c.cutOver(ctx)
	if err != nil {
		return Result{}, c.undoReadOnly(ctx, err)
	}
	// Without the checkpoint, no command can write the target.
	c.owns = false
	if err := c.changeOwner(ctx, c.state.Run, json.RawMessage(cmp.Or(string(c.definition.Metadata), "{}"))); err != nil {
		return Result{}, fmt.Errorf("%w; %s stays read-only: repeat the command", err, c.Source)
	}
	return Result{Source: c.Source, Target: c.Target, Rows: rows, Finished: true}, nil
}

func (c *copier) cutOver(ctx context.Context) (total int64, err error) {
	// An abandoned request could take effect after undoReadOnly.
	setting, cancel := context.WithTimeout(context.WithoutCancel(ctx), readOnlyTimeout)
	defer cancel()
	if err := c.writer.SetReadOnly(setting, c.Source, true); err != nil {
		return total, err
	}
	c.report("%s is read-only: copying the rest", c.Source)
	isReadOnly := func(scope *client.Client) (bool, error) {
		source, err := scope.Properties(ctx, c.Source)
		if err == nil && !source.ReadOnly {
			err = c.checkReadOnly(ctx)
		}
		return source.ReadOnly, err
	}
	if err := c.awaitLocations(ctx, c.Source, c.source.Placement, isReadOnly); err != nil {
		return total, err
	}
	if err := c.verifyChanges(ctx); err != nil {
		return total, err
	}
	if total, err = c.verifyCount(ctx); err != nil {
		return total, err
	}
	// A caller who was restricted during the comparison has compared only a part.
	if err := c.checkCaller(ctx); err != nil {
		return total, err
	}
	if err := progress.While(c.Progress, "declaring the promises", func() error { return c.completeTarget(ctx) }); err != nil {
		return total, err
	}
	if err := c.awaitLocations(ctx, c.Target, &c.placement, nil); err != nil {
		return total, err
	}
	return total, c.checkReadOnly(ctx)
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
	writer := c.writer
	if err := c.checkOwner(ctx); errors.Is(err, errSuperseded) { // the other command relies on the option
		return cause
	} else if client.NumOf(err) == client.NumCollectionNotFound { // no run owns a dropped target
		writer = c.client
	}
	if c.source.ReadOnly || writer.SetReadOnly(ctx, c.Source, false) != nil {
		c.report("%s may still be read-only; to end that, run: selvedge collection read-only %[1]s --off", c.Source)
	} else {
		c.report("%s takes writes again", c.Source)
	}
	return cause
}

// awaitLocations waits in each scope of a collection until all locations have what this one has, and then until this one has all that
// they had written by then. If the first includes an option that refuses writes, none can follow the second. A shard copies
// options from its fabric, so hasOption, unless nil, is polled first.
func (c *copier) awaitLocations(ctx context.Context, collection string, placement *client.Placement, hasOption func(*client.Client) (bool, error)) error {
	await := func(scope *client.Client) (err error) {
		for known := hasOption == nil; !known && err == nil; {
			if known, err = hasOption(scope); !known && err == nil {
				err = pause(ctx)
			}
		}
		if err == nil {
			_, err = scope.With(client.Levels{Consistency: "stable"}).Properties(ctx, collection)
		}
		if err == nil {
			time.Sleep(pollInterval) // outlasts the bound
			_, err = scope.With(client.Levels{Consistency: "bounded=1ms"}).Properties(ctx, collection)
		}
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

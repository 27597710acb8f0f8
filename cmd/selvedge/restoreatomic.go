package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/client"
)

const cleanupTimeout = 10 * time.Second

// stagedInfix follows the final name in that of a staged collection.
const stagedInfix = ".staged-"

const (
	atomicPlacedReason = "--atomic cannot restore a collection in regions or shards, because no commit spans them"
	atomicPlacedAdvice = "leave --atomic out, and restore each region or shard with --data-region; " +
		"--as NAME leaves the present collection unchanged, and --overwrite adds the next region or completes an interrupted one"
)

// loadAtomically fills a staged collection, and publishes it in one commit.
func (o *collectionRestoreFlags) loadAtomically(ctx context.Context, a *app, cluster *client.Client, file string, d *definitionFile, replace bool) error {
	if _, late := splitDefinition(d.Collection); late.Properties["invariants"] != nil || d.Collection.Properties["materialized"] != nil {
		return advise(errors.New("--atomic cannot restore a materialized query, or a collection that refers to itself"), "leave --atomic out")
	}
	staged := *o
	staged.target = o.target + stagedInfix + rand.Text()
	err := staged.importExtracted(ctx, a, cluster, file, d)
	if err == nil {
		if err = cluster.PublishStaged(ctx, staged.target, o.target, replace); err == nil {
			d.restoreViews(ctx, cluster, o.target, a.err)
			return nil
		}
		err = fmt.Errorf("publish %s: %w", o.target, err)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	switch dropErr := cluster.DropCollection(ctx, staged.target); {
	case dropErr == nil: // so it was not published, even if a reply was lost
		fmt.Fprintf(a.err, "%s is unchanged\n", o.target)
	case client.NumOf(dropErr) != client.NumCollectionNotFound:
		fmt.Fprintf(a.err, "warning: %s may remain until you drop it or repeat the restore\n", staged.target)
	}
	return err
}

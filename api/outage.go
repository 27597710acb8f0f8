package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
)

// FailFast marks a request whose caller has set no deadline. Such a request fails within a second if it needs a location that is known to be unreachable.
func FailFast(ctx context.Context) context.Context { return fabric.FailFast(ctx) }

// awaitHomes implements the barrier of a linearizable (strong) read: it waits until this location has applied every write that the documents' homes have
// acknowledged. A home is the one location that may write a document. awaitHomes also returns nil when a home was evicted and replaced (ErrInherited): callers
// look up the homes again after each wait, and then wait for the successor.
func awaitHomes(ctx context.Context, s *Service, c *Call, d *readRequirement) error {
	waitCtx, stop := c.Fabric.Promises().WithHomesReachable(ctx, d.homes)
	defer stop()
	// A read that includes documents without a home also needs the writes that the homes have applied from other locations.
	want := replication.Want{Fresh: true, Now: true, Of: d.homes, Whole: d.includesNonStrong}
	var err error
	c.work.Wait(ctx, func() { err = s.planet.Await(waitCtx, c.Tenant, c.FabricName, want) }) // frees the request's CPU slot during the wait
	var unmet *replication.Unmet
	switch cause := context.Cause(waitCtx); {
	case !errors.As(err, &unmet):
		return err
	case errors.Is(cause, fabric.ErrInherited):
		return nil
	case errors.Is(cause, fabric.ErrUnreachable):
		return replicationTimeout(errors.Join(cause, unmet), "this location cannot show the newest state of %s: %s may have written to it and is unreachable; "+
			"Selvedge-Deadline makes the request wait, and Selvedge-Consistency: session shows what is here", quote(d.collection), locationNames(unmet))
	}
	return replicationTimeout(err, "this location cannot show the newest state of %s: it waited for %s, which may have written to it; "+
		"Selvedge-Consistency: session shows what is here", quote(d.collection), locationNames(unmet))
}

// Synchronize waits until this location's writes have replicated to all others, and then until their writes have arrived here. unreachable names the locations that do not answer.
func (s *Service) Synchronize(ctx context.Context, c *Call) (unreachable string, err error) {
	ctx, stop := c.Fabric.Promises().WithHomesReachable(FailFast(ctx), nil)
	defer stop()
	err = awaitLocations(ctx, s, c, replication.Want{Held: c.Fabric.Seen(), Copies: replication.Everywhere})
	if err == nil {
		err = awaitLocations(ctx, s, c, replication.Want{Fresh: true, Now: true})
	}
	if unmet := (*replication.Unmet)(nil); errors.As(err, &unmet) {
		unreachable = locationNames(unmet)
	}
	return unreachable, orNil(err)
}

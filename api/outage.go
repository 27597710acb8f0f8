package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/replication"
)

// FailFast marks a request whose caller has set no deadline. It is refused within a second when a location that must decide it is known
// to be unreachable.
func FailFast(ctx context.Context) context.Context { return fabric.FailFast(ctx) }

// awaitHomes waits until this location has everything that the homes of a
// strong read have acknowledged. A home is the one location that may write a
// strong document. awaitHomes also returns nil when a home was evicted and replaced:
// callers look up the homes again after each wait, and then wait for the
// successor.
func awaitHomes(ctx context.Context, s *Service, c *Call, d *readRequirement) error {
	waitCtx, stop := c.Fabric.Promises().WithHomesReachable(ctx, d.homes)
	defer stop()
	var err error
	c.work.Wait(ctx, func() {
		err = s.planet.Await(waitCtx, c.Tenant, c.FabricName, replication.Want{Fresh: true, Now: true, Of: d.homes, Whole: d.includesNonStrong})
	})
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

// Synchronize waits until all locations have this one's writes, and it has theirs. unreachable names those that do not answer.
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

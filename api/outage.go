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

// awaitHomes waits until this location has all that the homes of a strong read have acknowledged. It also returns nil when one of them has
// an heir: callers look the homes up again after each wait, and then wait for the heir.
func awaitHomes(ctx context.Context, s *Service, c *Call, d *demand) error {
	wait, stop := fabric.WhileHomesAnswer(ctx, c.Fabric, d.homes)
	defer stop()
	var err error
	c.work.Rest(ctx, func() {
		err = s.planet.Await(wait, c.Tenant, c.FabricName, replication.Want{Fresh: true, Now: true, Of: d.homes, Whole: d.whole})
	})
	var unmet *replication.Unmet
	switch cause := context.Cause(wait); {
	case !errors.As(err, &unmet):
		return err
	case errors.Is(cause, fabric.ErrInherited):
		return nil
	case errors.Is(cause, fabric.ErrUnreachable):
		return unmetBy(errors.Join(cause, unmet), "this location cannot show the newest state of %s: %s may have written to it and is unreachable; "+
			"Selvedge-Deadline makes the request wait, and Selvedge-Consistency: session shows what is here", quote(d.what), places(unmet))
	}
	return unmetBy(err, "this location cannot show the newest state of %s: it waited for %s, which may have written to it; "+
		"Selvedge-Consistency: session shows what is here", quote(d.what), places(unmet))
}

package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/member"
	"github.com/selvedge-db/selvedge/replication"
)

// FailFast marks a request whose caller has set no deadline. Such a request fails within a second if it needs a location that is known to be unreachable.
func FailFast(ctx context.Context) context.Context { return fabric.FailFast(ctx) }

// awaitHomes is the barrier of a linearizable read. Only one location at a time, its home, may write a strongly consistent document, so the
// read waits until this location has applied every write that the homes have acknowledged. awaitHomes also returns nil if a home was evicted
// and replaced (ErrInherited): callers look up the homes again after each wait, and then wait for the successor.
func awaitHomes(ctx context.Context, s *Service, c *Call, read *readRequirement) error {
	waitCtx, stop := c.Fabric.Promises().WithHomesReachable(ctx, read.homes) // ends if a home is replaced or, with FailFast, unreachable
	defer stop()
	// If the read also covers documents that any location may write, Whole adds the writes that the homes have applied from others.
	want := replication.Want{Fresh: true, Now: true, Of: read.homes, Whole: read.includesNonStrong}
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
			"Selvedge-Deadline makes the request wait, and Selvedge-Consistency: session shows what is here", quote(read.collection), locationNames(unmet))
	}
	return replicationTimeout(err, "this location cannot show the newest state of %s: it waited for %s, which may have written to it; "+
		"Selvedge-Consistency: session shows what is here", quote(read.collection), locationNames(unmet))
}

// Synchronize waits until this location's writes have replicated to all others, and then until their writes have arrived here. unreachable names the locations that do not answer.
func (s *Service) Synchronize(ctx context.Context, c *Call) (unreachable string, err error) {
	ctx, stop := c.Fabric.Promises().WithHomesReachable(FailFast(ctx), nil) // nil watches all locations
	defer stop()
	err = awaitLocations(ctx, s, c, replication.Want{Held: c.Fabric.Seen(), Copies: replication.Everywhere}) // Seen is a version vector
	if err == nil {
		err = awaitLocations(ctx, s, c, replication.Want{Fresh: true, Now: true})
	}
	if unmet := (*replication.Unmet)(nil); errors.As(err, &unmet) {
		unreachable = locationNames(unmet)
	}
	return unreachable, orNil(err)
}

// LocationsLacking names the members that are not known to have the entries of a vector. It waits for them up to patience, but only briefly
// if one is unreachable.
func LocationsLacking(ctx context.Context, s *Service, c *Call, held clock.Vector, patience time.Duration) []string {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	ctx, stop := c.Fabric.Promises().WithHomesReachable(FailFast(ctx), nil)
	defer stop()
	if unmet := (*replication.Unmet)(nil); errors.As(awaitLocations(ctx, s, c, replication.Want{Held: held, Copies: replication.Everywhere}), &unmet) {
		return slices.Sorted(slices.Values(unmet.Locations))
	}
	return nil
}

// SynchronizeAnswering is SynchronizeReachable for a caller that goes on after patience. It names the members that it has gone on without.
func SynchronizeAnswering(ctx context.Context, s *Service, c *Call, patience time.Duration) (unreachable string, err error) {
	held := c.Fabric.Seen()
	waitCtx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	absent, err := SynchronizeReachable(waitCtx, s, c)
	if err != nil && waitCtx.Err() != nil && ctx.Err() == nil {
		return locationNames(&replication.Unmet{Locations: LocationsLacking(ctx, s, c, held, 50*time.Millisecond)}), nil
	}
	names := make([]string, len(absent))
	for i := range absent {
		names[i] = absent[i].Name
	}
	return strings.Join(names, ", "), err
}

// SynchronizeReachable is Service.Synchronize without the members that are known not to answer, which it returns.
func SynchronizeReachable(ctx context.Context, s *Service, c *Call) (absent []member.Member, err error) {
	const poll = 50 * time.Millisecond
	held := c.Fabric.Seen()
	for ctx.Err() == nil {
		self, members := c.Fabric.Membership()
		var present []clock.Origin
		absent = nil
		for _, m := range members.Counted() {
			if m.State != member.Joined || slices.Contains(c.Fabric.Promises().Outage().Silent, m.Origin) {
				absent = append(absent, m)
			} else if m.Origin != self {
				present = append(present, m.Origin)
			}
		}
		if len(present) == 0 {
			return absent, nil
		}
		waitCtx, stop := c.Fabric.Promises().WithHomesReachable(FailFast(ctx), present)
		if err = awaitLocations(waitCtx, s, c, replication.Want{Held: held, Copies: len(present) + 1}); err == nil {
			err = awaitLocations(waitCtx, s, c, replication.Want{Fresh: true, Now: true, Of: present})
		}
		isLost := waitCtx.Err() != nil
		if stop(); err != nil && !isLost {
			return nil, orNil(err)
		}
		isBehind := func(name string) bool { // a member that has just returned may have counted in its place
			return !slices.ContainsFunc(absent, func(m member.Member) bool { return m.Name == name })
		}
		if err == nil && (len(absent) == 0 || !slices.ContainsFunc(LocationsLacking(ctx, s, c, held, poll), isBehind)) {
			return absent, nil
		}
	}
	return nil, orNil(cmp.Or(err, context.Cause(ctx)))
}

package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// place makes a new collection or stream partitioned, unless p is nil. p assigns each row to a region: a partition stored at chosen locations.
func place(ctx context.Context, spec *fabric.CollectionSpec, p *region.Placement, s *Service, c *Call) error {
	if p == nil {
		return nil
	}
	if spec.Extra == nil {
		spec.Extra = map[string]string{}
	}
	spec.Extra[schema.ExtraPlacement] = p.String()
	if p.ShardBy != "" {
		spec.Extra[schema.ExtraBareKeys] = "true"
	}
	if _, err := fabric.CreateCollection(*spec, nil)(c.Fabric.Schema()); err != nil {
		return AsError(err) // a dry run, so that an invalid spec leaves no shards behind
	}
	if err := (Regions{s, c}).EnsureShards(ctx, p.Shards); err != nil { // hash partitioning needs one region per shard
		return err
	}
	regions, err := Regions{s, c}.List()
	if err != nil {
		return err
	}
	for _, name := range p.Here { // the regions that the placement names
		if !slices.ContainsFunc(regions, func(r regional.Info) bool { return r.Name == name }) {
			return Fail(RegionNotFound, "%s; create it before the collection", quote(name))
		}
	}
	if len(regions) == 0 {
		return Fail(RegionNotFound, "fabric %s has no regions; create one before a placed collection", quote(c.FabricName))
	}
	return nil
}

// commitCreation creates a collection or stream. A placed one first reserves its name at all locations; see fabric.NameReservation.
func commitCreation(ctx context.Context, s *Service, c *Call, spec fabric.CollectionSpec, declared map[string]value.Value) error {
	f := c.Fabric
	if err := SearchCatalog(s, c).PrepareCollection(ctx, spec.Name); err != nil {
		return err
	}
	if target, _, staged := policy.StagedTarget(spec.Name); staged {
		return fabric.Staging{Fabric: f, Target: target}.Create(ctx, spec, declared)
	}
	if spec.Extra[schema.ExtraPlacement] == "" || !reservesNames(s, f) {
		_, err := f.CreateCollection(ctx, spec, declared)
		return err
	}
	if err := reserved.Ensure(ctx, f, fabric.ReservationsCollection); err != nil {
		return err
	}
	r := fabric.NewNameReservation(f.Schema(), &spec, s.rand.Uint64())
	err := f.SchemaUpdate(ctx, r.Reserve)
	if err == nil && fabric.NeedsReservation(&spec) {
		err = awaitReservation(ctx, s, c, spec.Name)
	} else if err == nil {
		offerReservation(ctx, s, c)
	}
	if err == nil {
		_, err = f.CreateCollectionBy(ctx, spec, r.Redeem(fabric.CreateCollection(spec, declared)))
	}
	if err != nil {
		_ = f.SchemaUpdate(context.WithoutCancel(ctx), r.Release) // otherwise a repeat of the request removes it
	}
	return err
}

// locate gives a new collection its place among the names of streams, and among regions.
func (r *CollectionRequest) locate(ctx context.Context, s *Service, c *Call, spec *fabric.CollectionSpec) error {
	if err := separateFromStream(ctx, c, spec, r.Placement != nil); err != nil {
		return err
	}
	return place(ctx, spec, r.Placement, s, c)
}

// reservesNames is false if there has never been a location to race with.
func reservesNames(s *Service, f *fabric.Fabric) bool {
	_, hasReserved := f.Collection(fabric.ReservationsCollection)
	return hasReserved || len(s.planet.AllLocations()) > 1
}

// reservationTimePerLocation is added to the default deadline, because confirmations take several hops in a large fabric.
const reservationTimePerLocation = 250 * time.Millisecond

// awaitReservation waits until all locations have the reservation, and the members of new regions are ready for the collection's rows.
func awaitReservation(ctx context.Context, s *Service, c *Call, name string) error {
	reachable, stop := c.Fabric.Promises().WithHomesReachable(ctx, nil) // nil watches all locations
	defer stop()
	want := replication.Want{Held: c.Fabric.Seen(), Copies: replication.Everywhere}
	_, members := c.Fabric.Membership()
	allowance, cancel := context.WithTimeout(reachable, time.Duration(len(members.Counted()))*reservationTimePerLocation)
	defer cancel()
	resume := suspendable.Suspend(ctx)
	err := awaitLocations(allowance, s, c, want)
	if resume(); err != nil && reachable.Err() == nil {
		err = awaitLocations(reachable, s, c, want)
	}
	if unmet, ok := errors.AsType[*replication.Unmet](err); ok {
		return Fail(RegionUnreachable, "%s was not created: a placement needs every location of the fabric, and the request waited for %s", quote(name), locationNames(unmet)).
			WithHelp("Repeat the request when that location is back, or evict it.")
	}
	directory, ok := s.Regions.(NewRegions)
	if err != nil || !ok {
		return err
	}
	regions, err := Regions{s, c}.List()
	for i := range regions {
		directory.AwaitJoins(ctx, s.Scopes.ref(c, regions[i].Name))
	}
	return err
}

const shardReservationTimeout = 2 * time.Second

// offerReservation gives all locations a moment to get the reservation of a sharded collection, whose creation must not need them.
func offerReservation(ctx context.Context, s *Service, c *Call) {
	timeout := shardReservationTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, deadline.Sub(time.UnixMilli(s.realClock.WallMs()))/4)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reachable, stop := c.Fabric.Promises().WithHomesReachable(fabric.FailFast(limited), nil)
	defer stop()
	want := replication.Want{Held: c.Fabric.Seen(), Copies: replication.Everywhere}
	c.work.Wait(ctx, func() { _ = s.planet.Await(reachable, c.Tenant, c.FabricName, want) }) // the creation goes on without them
}

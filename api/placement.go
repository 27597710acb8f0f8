package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// place makes a new collection or stream partitioned, unless p is nil. p assigns each row to a region: a partition stored at chosen locations.
func place(ctx context.Context, spec *fabric.CollectionSpec, p *region.Placement, s *Service, c *Call) error {
	if p == nil {
		return nil
	}
	if spec.Series != nil && p.Keys != "" {
		return Fail(BadParameter, "points have no keys: leave keys out of the placement of a time series")
	}
	if spec.Extra == nil {
		spec.Extra = map[string]string{}
	}
	spec.Extra[schema.ExtraPlacement] = storedPlacement(p)
	if p.ShardBy != "" && c.Has(edition.ShardOrder) {
		spec.Extra[schema.ExtraBareKeys] = schema.SortedBareKeys
	} else if p.ShardBy != "" {
		spec.Extra[schema.ExtraBareKeys] = "true"
	}
	if p.Keys == region.PrefixedKeys && !c.Has(edition.ShardKeys) { // a later edition has had this check
		if err := c.Fabric.Require(ctx, feature.Editions); err != nil {
			return AsError(err)
		}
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

// storedPlacement omits AnyKeys, which version 0.4.0 cannot read.
func storedPlacement(p *region.Placement) string {
	stored := *p
	if stored.Keys == region.AnyKeys {
		stored.Keys = ""
	}
	return stored.String()
}

// hasPlacement reports whether a collection has the placement that a request states. The request may leave out Keys.
func hasPlacement(actual, stated *region.Placement) bool {
	if actual == nil {
		return false
	}
	completed := *stated
	completed.Keys = cmp.Or(stated.Keys, actual.Keys)
	return storedPlacement(&completed) == actual.String()
}

// DefaultKeys completes the placement of a request for a new collection with the default of the edition.
func (r *CollectionRequest) DefaultKeys(e edition.Edition) {
	if p := r.Placement; p.ShardsByField() && p.Keys == "" && r.TimeSeries.IsNull() && e.Has(edition.ShardKeys) {
		p.Keys = region.PrefixedKeys
	}
}

// commitCreation creates a collection or stream. A placed one first reserves its name at the locations that answer; see fabric.NameReservation.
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
	if err == nil {
		err = offerReservation(ctx, s, c, fabric.NeedsReservation(&spec))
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

// A creation waits for reservationTimeout. One with regions adds reservationTimePerLocation, because confirmations take several hops in a
// large fabric.
const (
	reservationTimeout         = 2 * time.Second
	reservationTimePerLocation = 250 * time.Millisecond
)

// offerReservation gives all locations a moment to get a reservation. The creation must not need them, so it goes on afterwards. With
// regions it also waits until the members of new ones are ready for rows.
func offerReservation(ctx context.Context, s *Service, c *Call, withRegions bool) error {
	timeout := reservationTimeout
	if _, members := c.Fabric.Membership(); withRegions {
		timeout += time.Duration(len(members.Counted())) * reservationTimePerLocation
	}
	resume := suspendable.Suspend(ctx)
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(timeout, deadline.Sub(time.UnixMilli(s.realClock.WallMs()))/4)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if !withRegions {
		limited = fabric.FailFast(limited)
	}
	err := awaitEverywhere(limited, s, c)
	resume()
	// Version 0.4.0 lets later shards outrank regions, so the locations could disagree on where a row belongs.
	if err != nil && withRegions && feature.Lacks(c.Fabric.FeatureLevel(), feature.Repairs) {
		if err := awaitEverywhere(ctx, s, c); err != nil {
			return Fail(RegionUnreachable, "nothing was created, because a placement needs every location until all are upgraded: %v", err).
				WithHelp("Repeat the request when that location is back, or evict it.")
		}
	}
	directory, ok := s.Regions.(NewRegions)
	if !ok || !withRegions {
		return nil
	}
	regions, err := Regions{s, c}.List()
	for i := range regions {
		directory.AwaitJoins(ctx, s.Scopes.ref(c, regions[i].Name))
	}
	return err
}

// awaitEverywhere waits until all locations have what this one has, or one of them is known to be unreachable.
func awaitEverywhere(ctx context.Context, s *Service, c *Call) error {
	reachable, stop := c.Fabric.Promises().WithHomesReachable(ctx, nil) // nil watches all locations
	defer stop()
	return awaitLocations(reachable, s, c, replication.Want{Held: c.Fabric.Seen(), Copies: replication.Everywhere})
}

package api

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/region"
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
	if _, err := fabric.CreateCollection(*spec, nil)(c.Fabric.Schema()); err != nil {
		return AsError(err) // a dry run, so that an invalid spec leaves no shards behind
	}
	if err := c.Fabric.Require(ctx, feature.Regions); err != nil {
		return AsError(err)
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

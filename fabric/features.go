package fabric

import (
	"context"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// materializedCollection has the definitions of the materialized queries of a fabric.
const materializedCollection = "_materialized"

// FeatureLevel returns the lowest feature level (cluster version) of all members, or 0 until this process has heard from each of them.
func (f *Fabric) FeatureLevel() uint32 {
	if f.cfg.Feature == nil {
		return feature.Current
	}
	return f.cfg.Feature()
}

// Require fails with UpgradeNeeded unless every member has at least the given feature level. Call it before declaring the feature.
// The levels feature.Roles and feature.Topics also pass while the level of a member is unknown, so that permissions can be revoked
// during an outage.
func (f *Fabric) Require(ctx context.Context, level uint32) error {
	if err := feature.Require(ctx, f.cfg.Env.Clock, f.cfg.Name, f.FeatureLevel, level); err != nil {
		return failure(UpgradeNeeded, "%v", err)
	}
	return nil
}

// JoinLevel returns the feature level that a new member needs for the schema and the log of the fabric, or 0 for any.
// Features that are stored in documents, such as roles, are left to their packages.
func (f *Fabric) JoinLevel() uint32 {
	has := func(name string) bool {
		_, ok := f.Collection(name)
		return ok
	}
	streams := f.Core().state.Load().schema.Streams(schema.FirstNumber, math.MaxInt)
	hasLevels := f.cfg.Feature != nil // without it, all members count as running this version
	switch {
	case f.Scope.Region != "" || f.Schema().HasPlaced(): // the fabric is a region (geo-partition), or has collections whose rows are stored in regions
		return feature.Regions
	case hasLevels && (f.Core().tables.Replicates() || has(PartitionsCollection) && !feature.Lacks(f.FeatureLevel(), feature.Cells)):
		return feature.Cells // a member may have begun to write state tables, even if no such write has arrived here
	case f.Core().state.Load().members.HasRoutes():
		return feature.Trees // logs are relayed through other members
	case slices.ContainsFunc(streams, func(c *schema.Collection) bool { return c.Publisher.Name != "" && !c.Local }):
		return feature.Events // a replicated collection has a change stream
	case has(materializedCollection):
		return feature.Materialized
	case has(PartitionsCollection):
		return feature.GlobalSubscriptions // subscriptions that all locations share
	case f.Core().streams.strippable.Load() && hasLevels: // the flag stays set after all streams are dropped
		return feature.Strippable // the log may have entries from which expired messages can be removed
	}
	level := streamsLevel(streams)
	if level > 0 && !feature.Lacks(f.FeatureLevel(), feature.Strippable) {
		return feature.Strippable // another member may have begun to write entries whose expired messages can be stripped
	}
	if level == 0 && has(OwnersCollection) { // the first declared constraint creates this collection
		return feature.Promises
	}
	return level
}

// streamsLevel returns the feature level that the replicated streams need, or 0 if there are none.
func streamsLevel(streams []*schema.Collection) (level uint32) {
	for _, c := range streams {
		switch {
		case c.Local:
		case c.Stream.Compact != 0:
			return feature.Compaction
		default:
			level = feature.Streams
		}
	}
	return level
}

package fabric

import (
	"context"
	"math"
	"slices"

	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/feature"
)

// During a rolling upgrade, the locations of a fabric (its members) run different versions, and an old one may be unable to apply what
// a new one writes. So each announces a feature level, a number like etcd's cluster version, which includes all lower levels.
// Require keeps a feature unused while an old version is a member. JoinLevel keeps old versions out once the feature is in use.

// materializedCollection has the definitions of the materialized views of a fabric.
const materializedCollection = "_materialized"

// FeatureLevel returns the lowest feature level of all members, or 0 until this process has heard from each of them.
func (f *Fabric) FeatureLevel() uint32 {
	if f.cfg.Feature == nil {
		return feature.Current
	}
	return f.cfg.Feature()
}

// Require fails with UpgradeNeeded unless every member has at least the given level. Call it before a change that starts using a feature.
// A member whose level stays unknown fails it too, except for feature.Roles and feature.Topics: permissions must be revocable in an outage.
func (f *Fabric) Require(ctx context.Context, level uint32) error {
	if (level == feature.Files || level == feature.Redis) && lastKnownLevel(f) >= level {
		return nil // the first upload or Redis key is an ordinary write, which must work in a partition
	}
	if err := feature.Require(ctx, f.cfg.Env.Clock, f.cfg.Name, f.FeatureLevel, level); err != nil {
		refusal := failure(UpgradeNeeded, "%v", err)
		refusal.cause = err
		return refusal
	}
	return nil
}

// JoinLevel returns the feature level that a new member needs for the schema and the log of the fabric, or 0 for any. It looks for
// signs of each feature, newest first. Features that are stored in documents, such as roles, are left to their packages.
//
// Members switch to two log formats on their own once all support them: Cells, which carries the key-value state of stream consumers,
// and Strippable, which lets expired stream messages be cut out of an entry. Such entries may exist before any arrives here, so a
// fabric that has a use for the format needs its level unless some member is known to lack it.
func (f *Fabric) JoinLevel() uint32 {
	has := func(name string) bool {
		_, ok := f.Collection(name)
		return ok
	}
	allMaySupport := func(level uint32) bool { return !feature.Lacks(f.FeatureLevel(), level) }
	hasGlobalSubscriptions := func() bool { return has(PartitionsCollection) } // consumer groups that span locations
	streams := f.Core().state.Load().schema.Streams(schema.FirstNumber, math.MaxInt)
	versionsMayDiffer := f.cfg.Feature != nil // if false, all members count as running this version
	switch {
	case versionsMayDiffer && allMaySupport(feature.Repairs) && slices.ContainsFunc(f.Schema().All(), mergesRetained):
		return feature.Repairs // objects are assigned whole
	case fillsReplicatedExpiry(f.Schema()):
		return feature.Repairs // an older version would never finish the build
	case slices.ContainsFunc(f.Schema().WithUpkeep(), hasSuspended), slices.ContainsFunc(f.Schema().All(), func(c *schema.Collection) bool { return c.KeepsFirstRules }):
		return feature.Repairs
	case hasRedisKeys(f.Schema()):
		return feature.Redis
	case hasFilesOrQueues(f.Schema()):
		return feature.Files
	case hasReplicatedSearchIndex(f.Schema()), has("_system.views"), has("_system.analyzers"): // an older version would show these two
		return feature.Search
	case slices.ContainsFunc(f.Schema().All(), func(c *schema.Collection) bool { return !c.Local && c.Transition.Records(schema.ActiveVersion) }):
		return feature.Deploys
	case f.Core().truncations.store.Unfinished():
		return feature.Layouts
	case has(UniqueValuesCollection), has(ReferencesCollection), slices.ContainsFunc(f.Schema().WithUpkeep(), func(c *schema.Collection) bool { return c.Promises.AcrossRegions }):
		return feature.Layouts
	case (buildsReferences(f.Schema()) || buildsReplicatedExpiry(f.Schema())) && allMaySupport(feature.Layouts):
		return feature.Layouts // an older version would rely on the incomplete index
	case slices.ContainsFunc(f.Schema().All(), func(c *schema.Collection) bool { return c.HasParts || c.Extra[schema.ExtraExpelled] != "" }):
		return feature.MergedDefinitions
	case f.Scope.Region != "" || f.Schema().HasPlaced():
		return feature.Regions // the fabric is a geo-partition of another, or has geo-partitioned collections
	case versionsMayDiffer && (f.Core().tables.Replicates() || hasGlobalSubscriptions() && allMaySupport(feature.Cells)):
		return feature.Cells // this location has switched to the format, or another may have
	case f.Core().state.Load().members.HasRoutes():
		return feature.Trees // logs are relayed through other members
	case slices.ContainsFunc(streams, func(c *schema.Collection) bool { return c.Publisher.Name != "" && !c.Local }):
		return feature.Events // a replicated collection has a change stream
	case has(materializedCollection):
		return feature.Materialized
	case hasGlobalSubscriptions():
		return feature.GlobalSubscriptions
	case f.Core().streams.strippable.Load() && versionsMayDiffer: // the flag stays set after all streams are dropped
		return feature.Strippable // this location has switched to the format
	}
	level := streamsLevel(streams)
	if level > 0 && allMaySupport(feature.Strippable) {
		return feature.Strippable // another location may have switched
	}
	if level == 0 && has(OwnersCollection) {
		return feature.Promises // constraints, such as unique keys; the first one creates that collection
	}
	return level
}

// streamsLevel returns the feature level that the replicated streams need, or 0 if there are none.
func streamsLevel(streams []*schema.Collection) (level uint32) {
	for _, c := range streams {
		switch {
		case c.Local: // not replicated
		case c.Stream.Compact != 0:
			return feature.Compaction
		default:
			level = feature.Streams
		}
	}
	return level
}

func hasFilesOrQueues(s *schema.Schema) bool {
	_, files := s.Collection(blob.Chunks)
	_, queues := s.Collection("_system.devices")
	return files || queues
}

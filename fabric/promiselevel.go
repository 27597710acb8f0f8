package fabric

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
)

// PromisesLevel is the feature level since which a program keeps what collections promise: strong documents, invariants and
// the bounds of counters.
const PromisesLevel = 4

const (
	introduction      = 3 * time.Second // how long a location may take to be heard after this one has started
	introductionEvery = 20 * time.Millisecond
)

// AllowPromises fails while a member of the fabric runs a program that does not know promises: its writes would break them.
// Call it before anything is declared that needs PromisesLevel. Just after a start it waits until every member was heard.
func AllowPromises(ctx context.Context, f *Fabric) error {
	return allow(ctx, f, PromisesLevel, "promises, and its writes would break them")
}

// StreamsLevel is the feature level since which a program knows streams.
const StreamsLevel = 6

// allowStreams fails while a member of the fabric runs a program that does not know streams: it would refuse the log from the first
// message on, and with it all that follows.
func allowStreams(ctx context.Context, f *Fabric) error {
	return allow(ctx, f, StreamsLevel, "streams, and could take in nothing that follows a message")
}

// CompactionLevel is the feature level since which a program compacts streams.
const CompactionLevel = 7

// allowCompaction fails while a member of the fabric runs a program that does not know compaction: it would delete what is to be kept.
func allowCompaction(ctx context.Context, f *Fabric) error {
	return allow(ctx, f, CompactionLevel, "the compaction of streams, and would delete messages that are to be kept")
}

// MaterializedCollection has the definitions of the materialized queries of a fabric.
const MaterializedCollection = "_materialized"

// MaterializedLevel is the feature level since which a program keeps materialized queries.
const MaterializedLevel = 10

// AllowMaterialized fails while a member of the fabric runs a program that does not know materialized queries: there the collections that they
// read could be dropped, and the definitions of all.
func AllowMaterialized(ctx context.Context, f *Fabric) error {
	return allow(ctx, f, MaterializedLevel, "materialized queries, and would let the collections go that they read")
}

// EventsLevel is the feature level since which a program publishes the changes of collections.
const EventsLevel = 11

// AllowEvents fails while a member of the fabric runs a program that does not publish the changes of collections: those made there would be
// missing.
func AllowEvents(ctx context.Context, f *Fabric) error {
	return allow(ctx, f, EventsLevel, "events of collections, and would publish none of its changes")
}

// TreesLevel is the feature level since which a program knows fabrics with more members than a full mesh holds.
const TreesLevel = 13

// FunctionsLevel is the feature level since which a program knows the secrets of functions.
const FunctionsLevel = 14

// AllowFunctions fails while a member of the fabric runs a program that does not know what a function needs: it would fail there.
func AllowFunctions(ctx context.Context, f *Fabric) error {
	return allow(ctx, f, FunctionsLevel, "what the function needs, so that it would fail there")
}

// NeededLevel is the feature level that a location needs to join the fabric as it is. Once it is noted that all members read strippable entries,
// that is StrippableLevel for good, whether there are streams or not. It is also StrippableLevel while there are streams and no member is known
// to run a program below it: some member may have made the note. Otherwise it is that of the newest feature that the streams have, 0 without any.
func NeededLevel(f *Fabric) (level uint32) {
	if f.Core().Members().HasRoutes() {
		return TreesLevel
	}
	streams := f.Core().state.Load().schema.Streams(schema.FirstNumber, math.MaxInt)
	if slices.ContainsFunc(streams, func(c *schema.Collection) bool { return c.Publisher.Name != "" && !c.Local }) {
		return EventsLevel
	}
	if _, ok := f.Collection(MaterializedCollection); ok {
		return MaterializedLevel
	}
	if _, ok := f.Collection(SlicesCollection); ok {
		return GlobalLevel
	}
	if f.Core().strippable.Load() && f.cfg.Feature != nil {
		return StrippableLevel
	}
	for _, c := range streams {
		switch {
		case c.Local:
		case c.Stream.Compact != 0:
			level = CompactionLevel
		default:
			level = max(level, StreamsLevel)
		}
	}
	if level == 0 {
		return 0
	}
	if f.cfg.Feature != nil {
		if known := f.cfg.Feature(); known > 0 && known < StrippableLevel {
			return level
		}
	}
	return StrippableLevel
}

// allow fails while a member of the fabric runs a program below a feature level, which does not know something.
func allow(ctx context.Context, f *Fabric, least uint32, unknown string) error {
	if f.cfg.Feature == nil {
		return nil
	}
	until := f.cfg.Env.Clock.Monotonic() + introduction
	for {
		switch level := f.cfg.Feature(); {
		case level >= least:
			return nil
		case level > 0:
			return failure(UpgradeNeeded, "a location of fabric %s runs a version that does not know %s: upgrade all locations, then declare again", f.cfg.Name, unknown)
		case f.cfg.Env.Clock.Monotonic() >= until || env.Sleep(ctx, f.cfg.Env.Clock, introductionEvery) != nil:
			return failure(UpgradeNeeded, "a location of fabric %s cannot be reached, so that it is not known whether its version knows this: declare again when all locations are up", f.cfg.Name)
		}
	}
}

// RolesLevel is the feature level since which a program keeps to the roles of users and API keys.
const RolesLevel = 5

// AllowRoles fails while a member of the fabric is known to run a program that does not know roles: it would let their
// holders do everything. One that cannot be reached holds nothing up, as rights are taken away when there is trouble, too.
func AllowRoles(f *Fabric) error {
	if f.cfg.Feature == nil {
		return nil
	}
	if level := f.cfg.Feature(); level > 0 && level < RolesLevel {
		return failure(UpgradeNeeded, "a location runs a version that does not know roles, and would let whoever has them do everything: upgrade all locations, then try again")
	}
	return nil
}

// AllKnow tells whether every member of the fabric was heard to have a feature level.
func AllKnow(f *Fabric, level uint32) bool { return f.cfg.Feature == nil || f.cfg.Feature() >= level }

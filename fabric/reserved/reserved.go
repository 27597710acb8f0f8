// Package reserved lists the system collections, in which the server keeps its own state, such as users and deployed functions.
// They are stored like user data, so the API must know which names to hide (Hidden). Most are created on first use: the package
// that writes one calls Ensure first, and also documents its contents.
//
// Users can create any other name that begins with an underscore and has no
// dot. A new system collection is therefore named "_system.NAME".
package reserved

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/invariant"
)

// The system collections of the fabric _system, which every location stores.
const (
	Locations = "_locations" // the directory of all locations
	Fabrics   = "_fabrics"
	Tenants   = "_tenants"
	Users     = "_users"
	APIKeys   = "_apikeys"
	Roles     = "_roles"
	Config    = "_config"
	Audit     = "_audit"

	// TenantNames has a single-writer document for each name. Only the location that may write it may create that tenant.
	TenantNames = "_system.tenantnames"
	// RegionClaims names the location that may create a region, while it does so.
	RegionClaims = "_system.regionclaims"
)

// The system collections that any fabric can have. Package fabric cannot import this one, so it repeats the names that it needs.
const (
	Schema          = "_schema"
	LocalSchema     = "_schema_local"
	Owners          = "_owners"       // which location may write a single-writer document, or use a unique value
	Partitions      = "_slices"       // the partitions of stream subscriptions that all locations consume together
	Materialized    = "_materialized" // the definitions of materialized views; also the prefix of the collections with their state
	Pipelines       = "_pipelines"    // streaming SQL programs
	PipelineStates  = "_pipelinestates"
	Functions       = "_functions"
	FunctionCode    = "_functioncode"
	FunctionReplies = "_functionreplies"
	QueryFunctions  = "_queryfunctions"
	Schedules       = "_schedules"
	Timers          = "_timers"
	QueryWorkers    = "_restql" // saved queries
	Graphs          = "_graphs"

	Views     = "_system.views"     // search views
	Analyzers = "_system.analyzers" // custom analyzers

	Files      = "_system.files"      // the owner and state of each upload
	FileChunks = "_system.filechunks" // their bytes
	Devices    = "_system.devices"    // how far the queue of each offline device has run
	Takeovers  = "_system.takeovers"  // which location runs the entries that were pinned to an ended incarnation

	Redis         = "_system.redis"         // empty; the fabric has had Redis keys
	RedisSettings = "_system.redissettings" // which keyspace events it sends

	Edition2 = "_system.edition2" // empty; the fabric was raised to edition 2

	LocalFiles      = "_system.localfiles" // like Files, for local collections
	LocalFileChunks = "_system.localfilechunks"

	LocalReplies = "_system.localreplies" // like FunctionReplies, for results that show rows of local collections

	StreamTTL      = "_system.streamttl"      // the retention of new streams
	LocalStreamTTL = "_system.localstreamttl" // the same for local streams

	MQTTClients = "_system.mqttclients" // when each client last connected to each location

	// For an application, whose collections, functions and files are deployed together from one declaration.

	Application = "_system.application" // the deployment lock, the deployed version and the checkpoints of migrations and batched queries
	AppliedData = "_system.applieddata" // the deployed declaration and the keys of its seed data; written only under that lock
	Site        = "_system.site"        // the static files of its website
	EndUsers    = "_system.endusers"    // the token issuers that its users sign in with, and the limits of those users
	Revocations = "_system.revocations" // its users whose earlier signed credentials are refused

	LateWrites      = "_system.latewrites"      // the documents that its old version has written during migrations
	LocalLateWrites = "_system.locallatewrites" // the same for local collections

	// For data residency. A region is a child fabric that keeps rows at only some locations of its parent, such as those in the EU.

	Subjects      = "_system.subjects"      // persons whose rows were erased, or are moving or have moved to another region
	Confirmations = "_system.confirmations" // which locations have purged an erased person from their logs and files
	UniqueValues  = "_system.uniquevalues"  // which shard or region may have a unique value
	References    = "_system.references"    // which scopes refer to a collection, and the removals that they must allow
	Exports       = "_system.exports"       // a region's outbox of rows to be written to its parent
	ExportCursors = "_system.exportcursors" // in a parent or shard: the last batch of rows from each region
	Gatherers     = "_system.gatherers"     // in a shard or region: the others whose pipelines have read its messages; in a parent: the joins with shards
	ReservedNames = "_system.reservednames" // in a parent: the placed collections that are being created
	PlacedRows    = "_system.placedrows"    // in a shard or region: the unplaced rows that it has taken from the parent
	Placings      = "_system.placings"      // in a parent: the region for the unplaced rows of a collection that name none
)

// collection is one row of the table.
type collection struct {
	name             string
	visible          bool // API operations and queries may read it
	local            bool // it does not replicate
	expires          bool // its documents can expire
	strong           bool // single-writer: only one location at a time may write each document
	noModel          bool // CollectionSpec.Model stays empty, to match what released versions created
	createdElsewhere bool // Ensure does not create it: package fabric or an API operation does
}

var table = []collection{
	{name: Locations, noModel: true},
	{name: Fabrics, noModel: true},
	{name: Tenants},
	{name: TenantNames, strong: true},
	{name: RegionClaims},
	{name: ReservedNames},
	{name: PlacedRows},
	{name: Placings, strong: true},
	{name: Users},
	{name: APIKeys},
	{name: Roles},
	{name: Config},
	{name: Audit, expires: true},
	{name: Schema, createdElsewhere: true},
	{name: LocalSchema, createdElsewhere: true},
	{name: Owners, createdElsewhere: true},
	{name: UniqueValues, createdElsewhere: true},
	{name: References, createdElsewhere: true},
	{name: Partitions, strong: true},
	{name: Materialized},
	{name: Pipelines},
	{name: PipelineStates, local: true},
	{name: Functions},
	{name: FunctionCode},
	{name: FunctionReplies, expires: true},
	{name: LocalReplies, local: true, expires: true},
	{name: QueryFunctions},
	{name: Schedules, strong: true},
	{name: Timers, expires: true},
	{name: StreamTTL},
	{name: LocalStreamTTL, local: true},
	{name: MQTTClients, expires: true},
	{name: Application, strong: true},
	{name: AppliedData},
	{name: LateWrites},
	{name: LocalLateWrites, local: true},
	{name: Site},
	{name: EndUsers},
	{name: Revocations, expires: true},
	{name: Subjects, strong: true},
	{name: Confirmations},
	{name: Exports},
	{name: ExportCursors, strong: true},
	{name: Gatherers},
	{name: Views},
	{name: Analyzers},
	{name: Files},
	{name: FileChunks},
	{name: LocalFiles, local: true},
	{name: LocalFileChunks, local: true},
	{name: Redis},
	{name: RedisSettings},
	{name: Edition2},
	{name: Devices},
	{name: Takeovers, strong: true},
	{name: QueryWorkers, visible: true},
	{name: Graphs, visible: true, createdElsewhere: true},
}

func lookup(name string) (collection, bool) {
	i := slices.IndexFunc(table, func(c collection) bool { return c.name == name })
	if i < 0 {
		return collection{}, false
	}
	return table[i], true
}

// Hidden reports whether API operations and queries must treat a collection as absent.
func Hidden(name string) bool {
	if !strings.HasPrefix(name, "_") {
		return false
	}
	c, ok := lookup(name)
	return ok && !c.visible || strings.HasPrefix(name, Materialized)
}

// Ensure creates a system collection unless it exists.
func Ensure(ctx context.Context, f *fabric.Fabric, name string) error {
	if _, ok := f.Collection(name); ok {
		return nil
	}
	c, ok := lookup(name)
	invariant.Check(ok && !c.createdElsewhere, "Ensure cannot create %s", name)
	if primary := f.Primary(); primary != nil {
		return primary.Ensure(ctx, name)
	}
	if _, err := f.CreateCollection(ctx, c.spec(f), nil); err != nil && fabric.CodeOf(err) != fabric.CollectionExists {
		return err
	}
	return nil
}

func (c collection) spec(f *fabric.Fabric) fabric.CollectionSpec {
	spec := fabric.CollectionSpec{Name: c.name, Type: fabric.DocumentCollection, Model: "DOC", System: true, Local: c.local, Expires: c.expires}
	if c.noModel {
		spec.Model = ""
	}
	if c.strong {
		_, members := f.Membership()
		// Borrow the options of another single-writer collection. Several locations may create this one concurrently, so all name
		// the same initial writer: the location that coordinates membership.
		initialWriter := members.Anchor()
		spec.Extra = fabric.PartitionsSpec(initialWriter).Extra
	}
	return spec
}

// Package reserved is the table of system collections: their names, their options, and whether API operations can see them. The
// package that uses a collection describes its documents, and calls Ensure before the first write.
//
// Users can create any other name that begins with an underscore and has no
// dot. A new system collection is therefore named "_system.NAME".
package reserved

import (
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/invariant"
)

// The system collections of the fabric _system.
const (
	Locations = "_locations" // the directory of all locations
	Fabrics   = "_fabrics"
	Tenants   = "_tenants"
	Users     = "_users"
	APIKeys   = "_apikeys"
	Roles     = "_roles"
	Config    = "_config"
	Audit     = "_audit"

	TenantNames = "_system.tenantnames" // the location that owns a name's document may create the tenant
)

// The system collections that any fabric can have. Package fabric, which is below this one, repeats the names that it needs.
const (
	Schema          = "_schema"
	LocalSchema     = "_schema_local"
	Owners          = "_owners"       // the owning locations of strong documents and unique values
	Slices          = "_slices"       // partitions of global subscriptions
	Materialized    = "_materialized" // definitions; it is also the prefix of the collections with their state
	Pipelines       = "_pipelines"
	PipelineStates  = "_pipelinestates"
	Functions       = "_functions"
	FunctionCode    = "_functioncode"
	FunctionReplies = "_functionreplies"
	QueryFunctions  = "_queryfunctions"
	Schedules       = "_schedules"
	Timers          = "_timers"
	QueryWorkers    = "_restql"
	Graphs          = "_graphs"

	MQTTClients = "_system.mqttclients" // when each client last connected to each location

	Application = "_system.application" // the deployment lock, the applied version and the checkpoints of migrations
	AppliedData = "_system.applieddata" // the applied definition and the seeded keys; written only under that lock
	Site        = "_system.site"        // static files
	EndUsers    = "_system.endusers"    // trusted token issuers and the limits of end users
	Revocations = "_system.revocations" // end users whose earlier tickets (signed credentials) are refused

	Subjects      = "_system.subjects"      // the data subjects (persons with their rows) of a region that are moving, have moved or were erased
	Confirmations = "_system.confirmations" // which members of a region have purged an erased data subject
	Exports       = "_system.exports"       // the rows of a region that wait to be written to its parent
	ExportCursors = "_system.exportcursors" // in a parent: the last batch of rows from each region
)

// collection is one row of the table.
type collection struct {
	name             string
	visible          bool   // API operations and queries may read it
	local            bool   // it does not replicate
	expires          bool   // its documents can expire
	strong           bool   // each document has one owning location, at first the one that decides on membership
	noModel          bool   // released versions created it with an empty Model
	level            uint32 // the feature level that all members need before it is created
	createdElsewhere bool   // Ensure does not create it: package fabric or an API operation does
}

var table = []collection{
	{name: Locations, noModel: true},
	{name: Fabrics, noModel: true},
	{name: Tenants},
	{name: TenantNames, strong: true, level: feature.Promises},
	{name: Users},
	{name: APIKeys},
	{name: Roles},
	{name: Config},
	{name: Audit, expires: true},
	{name: Schema, createdElsewhere: true},
	{name: LocalSchema, createdElsewhere: true},
	{name: Owners, createdElsewhere: true},
	{name: Slices, strong: true, level: feature.GlobalSubscriptions},
	{name: Materialized, level: feature.Materialized},
	{name: Pipelines},
	{name: PipelineStates, local: true},
	{name: Functions},
	{name: FunctionCode},
	{name: FunctionReplies, expires: true},
	{name: QueryFunctions},
	{name: Schedules, strong: true},
	{name: Timers, expires: true},
	{name: MQTTClients, expires: true},
	{name: Application, strong: true, level: feature.Applications},
	{name: AppliedData, level: feature.Applications},
	{name: Site, level: feature.Applications},
	{name: EndUsers, level: feature.Applications},
	{name: Revocations, expires: true, level: feature.Applications},
	{name: Subjects, strong: true},
	{name: Confirmations},
	{name: Exports},
	{name: ExportCursors, strong: true},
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

// Ensure creates a system collection unless it exists. It fails with UpgradeNeeded while a member of the fabric lacks the
// feature level of the collection.
func Ensure(ctx context.Context, f *fabric.Fabric, name string) error {
	if _, ok := f.Collection(name); ok {
		return nil
	}
	c, ok := lookup(name)
	invariant.Check(ok && !c.createdElsewhere, "Ensure cannot create %s", name)
	if c.level > 0 {
		if err := f.Require(ctx, c.level); err != nil {
			return err
		}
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
		spec.Extra = fabric.PartitionsSpec(members.Anchor()).Extra // declares strong documents, with the membership coordinator as their default owner
	}
	return spec
}

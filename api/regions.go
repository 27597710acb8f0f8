package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	suspendable "github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/region"
)

// Regions manages the geo-partitions of the call's fabric. To keep European customers' rows in Europe, a user creates a region "eu"
// with the locations Frankfurt and Paris. The region is stored as a child fabric, which only those locations replicate.
type Regions struct {
	Service *Service
	Call    *Call
}

func (r Regions) ref(name string) regional.Ref {
	parent, _ := region.SplitFabric(r.Call.FabricName)
	return regional.Ref{Tenant: r.Call.Tenant, Fabric: parent, Region: name}
}

func (r Regions) admin() (regional.Admin, error) {
	if admin, ok := r.Service.Regions.(regional.Admin); ok {
		return admin, nil
	}
	return nil, Fail(Refused, "this location cannot change regions")
}

// List returns the regions by name. The caller must not change the result.
func (r Regions) List() ([]regional.Info, error) {
	return r.Service.Scopes.list(r.Call.Tenant, r.Call.FabricName)
}

// Get returns one region.
func (r Regions) Get(name string) (regional.Info, error) {
	all, err := r.List()
	if i := slices.IndexFunc(all, func(info regional.Info) bool { return info.Name == name }); i >= 0 {
		return all[i], err
	}
	return regional.Info{}, cmp.Or[error](err, regional.NotFoundError(r.ref(name)))
}

// SetURL returns the address at which calls for a region need no hop within this location, or "".
func (r Regions) SetURL(info *regional.Info) string {
	if sets, ok := r.Service.Regions.(regional.SetDirectory); ok && info.Member {
		return sets.SetURL(r.ref(info.Name))
	}
	return ""
}

// URLs returns the addresses of the locations that store an existing region, the nearest first.
func (r Regions) URLs(name string) []string { return r.Service.Regions.URLs(r.ref(name)) }

// PublicFields returns the fields by which a query from outside the region may GROUP BY. It omits collections hidden from the caller.
func (r Regions) PublicFields(info *regional.Info) []string {
	return slices.DeleteFunc(slices.Clone(info.Public), func(field string) bool {
		collection, _, _ := strings.Cut(field, ".")
		return !r.Call.exists(collection)
	})
}

// Placements returns the rules that assign rows to regions, for the collections and streams that are visible to the caller.
func (r Regions) Placements() map[string]*region.Placement {
	placements := map[string]*region.Placement{}
	if schema := r.Call.Fabric.Schema(); schema.HasPlaced() {
		for _, c := range schema.All() {
			if c.Placement != nil && !reserved.Hidden(c.Name) && r.Call.exists(c.Name) {
				placements[c.Name] = c.Placement
			}
		}
	}
	return placements
}

// Create makes a region. Its locations have no default, because they decide where data may be stored.
func (r Regions) Create(ctx context.Context, name string, settings regional.Change) error {
	if err := region.CheckName(name); err != nil {
		return Wrap(BadName, err).WithHelp("Choose a name such as `eu` or `us-west`.")
	}
	if settings.Locations == nil || settings.Force {
		return Fail(BadParameter, "a new region needs locations, and force is not allowed")
	}
	if _, err := r.Get(name); err == nil {
		return regional.AlreadyExistsError(r.ref(name))
	}
	admin, err := r.check(settings, 1)
	if err != nil {
		return err
	}
	err = admin.Create(ctx, r.ref(name), settings)
	r.Call.others = r.Service.Scopes.withCreation(r.Call, r.Call.others, name)
	return orNil(err)
}

// check validates settings, and checks that the limits leave room for new regions; added is their number.
func (r Regions) check(settings regional.Change, added int) (regional.Admin, error) {
	s := r.Service
	if err := settings.Check(); err != nil {
		return nil, err
	}
	if err := knownLocations(s.planet, settings.Locations); err != nil {
		return nil, err
	}
	if added == 0 {
		return r.admin()
	}
	existing, err := r.List()
	if err != nil {
		return nil, err
	}
	if total := len(existing) + added; total > regional.MaxRegions {
		return nil, Fail(BadParameter, "the fabric would have %d regions and shards: at most %d; drop some, or use a number of shards that another collection has", total, regional.MaxRegions)
	}
	if err := checkCountLimit(s, r.Call, "fabrics", func() int64 { return fabricsOf(s.planet, r.Call.Tenant) + int64(added) - 1 }); err != nil {
		return nil, err
	}
	return r.admin()
}

// EnsureShards creates the missing shards (regions) for n-way hash partitioning, at the parent's locations. It can be repeated after a failure.
func (r Regions) EnsureShards(ctx context.Context, n int) error {
	missing := slices.DeleteFunc(shardNames(n), func(name string) bool {
		_, err := r.Get(name)
		return err == nil
	})
	if len(missing) == 0 {
		return nil
	}
	settings := regional.Change{Outside: new(region.Forward)} // a location without the shard may proxy requests to it
	admin, err := r.check(settings, len(missing))
	if err != nil {
		return err
	}
	for _, name := range missing {
		if err := admin.Create(ctx, r.ref(name), settings); err != nil && AsError(err).Code != RegionExists {
			return AsError(err).WithHelp("Repeat the request: it continues with the shards that are missing.")
		}
		suspendable.Suspend(ctx)() // suspending and resuming restarts the default timeout, because the work grows with n
	}
	return nil
}

func shardNames(n int) (names []string) {
	for i := range n {
		names = append(names, region.ShardName(i+1, n))
	}
	return names
}

// Update changes the given settings of a region. As with fabrics, only root changes the locations.
func (r Regions) Update(ctx context.Context, name string, change regional.Change) error {
	if change.KeepErasures {
		return Fail(BadParameter, "keepErasures applies only to the creation of a region")
	}
	info, err := r.Get(name)
	if err != nil {
		return err
	}
	admin, err := r.check(change, 0)
	if err != nil {
		return err
	}
	if !change.Force && slices.Equal(slices.Sorted(slices.Values(change.Locations)), info.Locations) {
		change.Locations = nil
	}
	if change.Locations != nil && !r.Call.Identity.Root() {
		return Fail(Forbidden, "only the user root may change the locations of a region")
	}
	return orNil(admin.Update(ctx, r.ref(name), change))
}

// Drop removes a region with its rows. Without force it refuses a region that a collection lists by name or uses as a shard.
func (r Regions) Drop(ctx context.Context, name string, force bool) error {
	ctx = fabric.WithReserve(ctx)
	if _, err := r.Get(name); err != nil {
		return err
	}
	if !force && !r.Call.Fabric.Here() { // this location has no copy of the fabric yet
		return StillCopying(r.Call.FabricName, "its collections may need the region")
	}
	for _, c := range r.Call.Fabric.Schema().All() {
		if p := c.Placement; !force && p != nil && p.By == "" && p.Includes(name) { // with By, each row names its own region
			return Fail(Refused, "the placement of collection %q names region %q", c.Name, name).
				WithHelp("Drop the collection first. To replace a lost region by an empty one, drop it with force and create it again.")
		}
	}
	admin, err := r.admin()
	if err == nil {
		err = admin.Drop(ctx, r.ref(name), force || !r.Call.Has(edition.RegionDrops))
	}
	if err == nil {
		r.Forget(r.ref(name).FabricName())
	}
	return orNil(err)
}

// Forget frees what the service holds for dropped fabrics and regions.
func (r Regions) Forget(fabrics ...string) {
	s, tenant := r.Service, r.Call.Tenant
	for _, name := range fabrics {
		s.states.drop(tenant, name)
		s.Compute.forget(tenant, name)
	}
	inDropped := func(o lease.Owner) bool { return o.Tenant == tenant && slices.Contains(fabrics, o.Fabric) }
	s.cursors.Evict(inDropped)
	s.transactions.Evict(inDropped)
}

// refuseRegion keeps the operations that manage fabrics away from regions: it fails if name is that of a region's child fabric.
func refuseRegion(name string) error {
	if _, regionName := region.SplitFabric(name); regionName != "" {
		return Fail(FabricNotFound, "%s; to change a region, use `selvedge region`", quote(name))
	}
	return nil
}

// withRegions returns the names of the listed fabrics and of their regions' child fabrics.
func withRegions(list []FabricInfo) (names []string) {
	for _, f := range list {
		names = append(append(names, f.Name), f.Regions...)
	}
	return names
}

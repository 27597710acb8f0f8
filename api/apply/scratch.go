package apply

import (
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/compute/matview"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/scratch"
	"github.com/selvedge-db/selvedge/query/predicate"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/stream/partition"
)

// scratchLocation is a throwaway in-memory server for dry runs. Before `selvedge apply` changes a fabric to match an application's
// definition, it tries the changes here, through the real api.Service, to find errors early. It has one fabric, which also holds its
// roles. It runs no triggers and no pipelines.
//
// A definition may declare regions: geo-partitions whose rows only the listed locations store. So that those lists are accepted,
// scratchLocation pretends that the other locations exist.
type scratchLocation struct {
	// Planet is how the service reaches the cluster. It is nil, because an apply calls only the methods below.
	api.Planet

	tenant, name string
	self         api.Location
	others       []string         // the other locations that regions may name; they never finish joining
	fabrics      []api.FabricInfo // the tenant's real fabrics
	regions      scratchRegions
	fabric       *fabric.Fabric
	access       *access.Access
	views        *matview.Views
	delivery     *partition.Coordinator
	service      *api.Service
}

// openScratch starts a scratchLocation. cfg needs only the environment, the engines for functions and queries, and the limits.
func openScratch(ctx context.Context, tenant, name string, self api.Location, cfg api.Config) (*scratchLocation, error) {
	f, err := scratch.Open(ctx, name, self.Name, cfg.Env, compileCheck)
	if err != nil {
		return nil, err
	}
	l := &scratchLocation{tenant: tenant, name: name, self: self, fabric: f}
	if l.access, err = access.Open(access.Config{System: f, Clock: cfg.Env.Clock, Rand: cfg.Env.Rand, Home: tenant, Operations: operation.Denials(),
		Fabric: func(_, _ string) *fabric.Fabric { return f }}); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	l.views = matview.New(matview.Config{Fabric: f, Area: tenant + "/" + name, Hidden: reserved.Hidden, Clock: cfg.Env.Clock, Queries: cfg.Queries})
	l.delivery = partition.Start(partition.Config{Clock: cfg.Env.Clock, Rand: cfg.Env.Rand})
	l.regions.location = l
	l.start(l, cfg)
	return l, nil
}

// start creates the service, which sees the cluster through planet.
func (l *scratchLocation) start(planet api.Planet, cfg api.Config) {
	cfg.Planet, cfg.Access, cfg.Regions = planet, l.access, &l.regions
	cfg.Views = func(_, _ string) (*matview.Views, error) { return l.views, nil }
	cfg.Delivery = func(_, _ string) (*partition.Coordinator, error) { return l.delivery, nil }
	l.service = api.New(cfg)
}

func compileCheck(text string) (*fabric.Predicate, error) {
	p, err := predicate.Compile(text)
	if err != nil {
		return nil, err
	}
	return &fabric.Predicate{Fields: p.Fields(), Holds: p.Holds, Failure: p.Failure}, nil
}

// rootCall returns a call with all rights. No tenant limit applies to it, because Home marks the tenant as the one that runs the installation.
func (l *scratchLocation) rootCall() *api.Call {
	return &api.Call{Identity: access.Identity{Tenant: l.tenant, User: access.RootUser, Home: true}, Tenant: l.tenant, FabricName: l.name, Fabric: l.fabric}
}

func (l *scratchLocation) close() {
	l.delivery.Stop()
	l.service.Close()
	l.access.Close()
	l.views.Close()
	_ = l.fabric.Close() // nothing of it is kept
}

// Fabric implements api.Planet.
func (l *scratchLocation) Fabric(_, _ string) (*fabric.Fabric, error) { return l.fabric, nil }

// Await implements api.Planet. There is no replication to wait for.
func (l *scratchLocation) Await(context.Context, string, string, replication.Want) error { return nil }

// Local implements api.Planet.
func (l *scratchLocation) Local() api.Location { return l.self }

// AllLocations implements api.Planet.
func (l *scratchLocation) AllLocations() []api.Location {
	all := []api.Location{l.self}
	for _, name := range l.others {
		all = append(all, api.Location{Name: name})
	}
	return all
}

// ListFabrics implements api.Planet, so that new regions count towards the tenant's limit of fabrics.
func (l *scratchLocation) ListFabrics(string) []api.FabricInfo {
	own := api.FabricInfo{Tenant: l.tenant, Name: l.name}
	regions, _ := l.regions.List(l.tenant, l.name) // the list is in memory
	for _, r := range regions {
		own.Regions = append(own.Regions, region.FabricName(l.name, r.Name))
	}
	return append(slices.DeleteFunc(slices.Clone(l.fabrics), func(f api.FabricInfo) bool { return f.Name == l.name }), own)
}

// MeshState implements api.Planet. This location is the only full member of the fabric, and so the one that decides on membership
// (Anchor).
func (l *scratchLocation) MeshState(_, _ string) (api.MeshState, error) {
	return api.MeshState{Location: l.self.Name, Anchor: l.self.Name, Locations: []api.Location{l.self}, Joining: l.others}, nil
}

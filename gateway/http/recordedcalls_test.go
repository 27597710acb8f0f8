package http_test

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/node"
)

// recordedCalls notes the arguments of requests that would end the location, or that need an emulated network, a folder or further
// locations, in place of carrying them out. Package node tests what they do.
type recordedCalls struct{ calls []string }

func (r *recordedCalls) record(arguments ...any) error {
	text, err := json.Marshal(arguments)
	r.calls = append(r.calls, string(text))
	return err
}

// ofMembership is an option.
func (r *recordedCalls) ofMembership(_ *world, _ *node.Config, part any) {
	if c, isService := part.(*api.Config); isService {
		c.Planet = recordingPlanet{c.Planet, r}
	}
}

type recordingPlanet struct {
	api.Planet
	*recordedCalls
}

// AllLocations adds syd, if the planet lacks it, for the requests to name.
func (p recordingPlanet) AllLocations() []api.Location {
	all := p.Planet.AllLocations()
	if len(all) == 1 {
		all = append(all, api.Location{Name: "syd", URL: "http://localhost:8401", State: "up"})
	}
	return all
}

func (p recordingPlanet) CreateFabric(ctx context.Context, tenant string, spec api.FabricSpec) error {
	p.calls = append(p.calls, spec.Locations...)
	spec.Locations = nil
	return p.Planet.CreateFabric(ctx, tenant, spec)
}

func (p recordingPlanet) SetFabricLocations(_ context.Context, _, _ string, locations []string, force bool) error {
	return p.record(locations, force)
}

func (p recordingPlanet) SetLink(_ context.Context, from, to string, c api.LinkChange) error {
	if from != "fra" && from != "syd" {
		return api.Fail(api.LocationNotFound, "%q", from)
	}
	return p.record(from, to, c)
}

func (p recordingPlanet) HealAll(context.Context) error { return p.record("heal") }

func (p recordingPlanet) SetAnchor(_ context.Context, _, _, location string, force bool) error {
	return p.record(location, force)
}

func (p recordingPlanet) Evict(_ context.Context, _, _, location string) error {
	return p.record(location)
}

func (p recordingPlanet) EvictFromPlanet(_ context.Context, e api.Eviction) ([]api.EvictedFabric, error) {
	return []api.EvictedFabric{{Tenant: "demo", Fabric: api.SystemFabric, Outcome: "evicted"}}, p.record(e)
}

func (p recordingPlanet) Leave(_ context.Context, _, _ string, force bool) error {
	return p.record(force)
}

func (p recordingPlanet) Backup(_ context.Context, folder string) error { return p.record(folder) }

// ofRegions is an option for a location with regions.
func (r *recordedCalls) ofRegions(_ *world, _ *node.Config, part any) {
	if c, isService := part.(*api.Config); isService {
		c.Regions = recordingDirectory{c.Regions, c.Regions.(regional.Admin), r}
	}
}

type recordingDirectory struct {
	regional.Directory
	regional.Admin
	*recordedCalls
}

func (d recordingDirectory) Create(ctx context.Context, ref regional.Ref, c regional.Change) error {
	return errors.Join(d.record(c), d.Admin.Create(ctx, ref, c))
}

func (d recordingDirectory) Update(_ context.Context, _ regional.Ref, c regional.Change) error {
	return d.record(c)
}

func (d recordingDirectory) Call(ctx context.Context, ref regional.Ref, method string, body []byte) ([]byte, error) {
	if method == "subject.move" || method == "subject.cancel" || method == "subject.erase" {
		return []byte("{}"), d.record(method + string(body))
	}
	return d.Directory.Call(ctx, ref, method, body)
}

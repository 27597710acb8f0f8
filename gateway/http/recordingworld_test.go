package http

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/region"
)

// recordingWorld notes the arguments of the calls that a world cannot carry out.
type recordingWorld struct {
	*world
	calls []string
}

func newRecordingWorld(t *testing.T, withRegions bool) *recordingWorld {
	p := &recordingWorld{}
	if withRegions {
		w := newRegionWorld(t)
		p.world = w.world
		p.config.Regions = &recordingDirectory{worldDirectory: worldDirectory{world: w, location: "fra"}, record: p.record}
	} else {
		p.world = newWorld(t)
	}
	p.settles.Store(true)
	p.config.Planet = p
	service := api.New(p.config)
	p.server.cut()
	var err error
	if p.server, err = New(Config{Service: service, Log: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		p.server.cut()
		p.server.jobs.Wait()
		p.stopDelivery()
		service.Close()
	})
	return p
}

func (p *recordingWorld) record(arguments ...any) error {
	text, err := json.Marshal(arguments)
	p.calls = append(p.calls, string(text))
	return err
}

func (p *recordingWorld) CreateFabric(ctx context.Context, tenant string, spec api.FabricSpec) error {
	p.calls = append(p.calls, spec.Locations...)
	return p.world.CreateFabric(ctx, tenant, spec)
}

func (p *recordingWorld) SetFabricLocations(_ context.Context, _, _ string, locations []string, force bool) error {
	return p.record(locations, force)
}

func (p *recordingWorld) SetLink(_ context.Context, _, _ string, c api.LinkChange) error {
	return p.record(c)
}

func (p *recordingWorld) EvictFromPlanet(_ context.Context, e api.Eviction) ([]api.EvictedFabric, error) {
	return nil, p.record(e)
}

func (p *recordingWorld) Leave(_ context.Context, _, _ string, force bool) error {
	return p.record(force)
}

// recordingDirectory does the same for changes of regions.
type recordingDirectory struct {
	worldDirectory
	record  func(arguments ...any) error
	created []regional.Info
}

func (d *recordingDirectory) List(tenant, name string) ([]regional.Info, error) {
	list, err := d.worldDirectory.List(tenant, name)
	list = append(list, d.created...)
	slices.SortFunc(list, func(a, b regional.Info) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}

func (d *recordingDirectory) Create(_ context.Context, ref regional.Ref, c regional.Change) error {
	d.created = append(d.created, regional.Info{Region: region.Region{Name: ref.Region}})
	return d.record(c)
}

func (d *recordingDirectory) Update(_ context.Context, _ regional.Ref, c regional.Change) error {
	return d.record(c)
}

func (d *recordingDirectory) Drop(_ context.Context, ref regional.Ref) error {
	return d.record(ref.Region)
}

func (d *recordingDirectory) Call(ctx context.Context, ref regional.Ref, method string, body []byte) ([]byte, error) {
	if method == "subject.move" || method == "subject.cancel" || method == "subject.erase" {
		return []byte("{}"), d.record(method + string(body))
	}
	return d.worldDirectory.Call(ctx, ref, method, body)
}

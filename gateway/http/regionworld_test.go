package http

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/regionquery"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/regionschema"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/region"
)

// regionWorld is a test fixture whose first fabric has regions (geo-partitions) that are stored at fra. A second server, syd,
// is an outsider: it shares the parent fabric but stores no region.
type regionWorld struct {
	*world
	member, outsider *Server
	handlers         map[string]regional.Handler // the member's handlers, by method
	copiers          map[string]*regionschema.Copier
	policies         sync.Map // region name to region.Policy; the default is Forward

	// Readers close remote snapshots in the background, which must not reach a closed store.
	rowCalls waitlock.RWMutex
	stopped  bool
}

var worldRegions = []string{"eu", "s1of2", "s2of2", "us"}

func newRegionWorld(t *testing.T) *regionWorld {
	w := &regionWorld{world: newWorld(t), handlers: map[string]regional.Handler{}, copiers: map[string]*regionschema.Copier{}}
	for _, name := range worldRegions {
		w.copiers[name] = regionschema.New(w.open("demo", "_system."+name), w.config.Env.Clock)
	}
	w.member, w.outsider = w.startServer("fra"), w.startServer("syd")
	w.server = w.member
	return w
}

func (w *regionWorld) startServer(location string) *Server {
	cfg := w.config
	cfg.Planet, cfg.Regions = namedLocation{w.world, location}, worldDirectory{world: w, location: location}
	service := api.New(cfg)
	server, err := New(Config{Service: service, Log: slog.New(slog.NewTextHandler(testLog{w.t}, nil))})
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		w.rowCalls.Lock()
		w.stopped = true
		w.rowCalls.Unlock()
		server.cut()
		server.backend.Abort()
		w.stopDelivery()
		service.Close()
	})
	return server
}

// placeShop creates the collections and streams of the authorization matrix (the shop) with a placement that puts their rows into eu.
func (w *regionWorld) placeShop() {
	const placed = `{"placement":{"here":["eu","us"]}`
	var pairs []string
	for _, key := range []string{"a1", "b1", "rowsecret1"} {
		for _, before := range []string{"/", `"`, "'"} {
			pairs = append(pairs, before+key, before+"eu:"+key)
		}
	}
	w.keys = strings.NewReplacer(pairs...)
	for _, g := range shopSetupRequests {
		if g.path == "/collection" && !strings.Contains(g.body, "members") {
			w.good(200, "POST", base+g.path, placed+","+g.body[1:])
		}
	}
	w.good(200, "POST", base+"/collection", placed+`,"name":"sentinel"}`)
	w.good(200, "POST", base+"/kv/pairs", placed+"}")
	w.good(202, "POST", base+"/streams/news", placed+"}")
	w.good(202, "POST", base+"/streams/late", placed+"}")
}

// wholeKeys adds the region prefix to the shop's document keys in text, if placeShop was called.
func (w *world) wholeKeys(text string) string {
	if w.keys == nil {
		return text
	}
	return w.keys.Replace(text)
}

// namedLocation overrides the name of a world's location.
type namedLocation struct {
	*world
	name string
}

func (l namedLocation) Local() api.Location {
	here := l.world.Local()
	here.Name = l.name
	return here
}

// worldDirectory implements regional.Directory for one server of a regionWorld.
type worldDirectory struct {
	regional.Admin // nil, because all regions exist
	world          *regionWorld
	location       string
}

func (d worldDirectory) List(tenant, name string) (list []regional.Info, _ error) {
	if tenant != "demo" && tenant != "" || name != api.SystemFabric {
		return nil, nil
	}
	for _, name := range worldRegions {
		policy, _ := d.world.policies.LoadOrStore(name, region.Forward)
		list = append(list, regional.Info{Region: region.Region{Name: name, Locations: []string{"fra"}, Outside: policy.(region.Policy)}, Member: d.location == "fra"})
	}
	return list, nil
}

func (worldDirectory) URLs(regional.Ref) []string { return []string{"http://localhost:8400"} }

func (d worldDirectory) Open(ctx context.Context, ref regional.Ref) (*fabric.Fabric, error) {
	if d.location != "fra" {
		return nil, api.Fail(api.OutsideRegion, "%s", ref.Region)
	}
	if err := d.world.copiers[ref.Region].Sync(ctx); err != nil {
		return nil, err
	}
	return d.world.Fabric(ref.Tenant, ref.FabricName())
}

func (d worldDirectory) Call(ctx context.Context, ref regional.Ref, method string, body []byte) ([]byte, error) {
	return d.CallAt(ctx, "fra", ref, method, body)
}

func (d worldDirectory) CallAt(ctx context.Context, location string, ref regional.Ref, method string, body []byte) ([]byte, error) {
	if method == regionquery.RowsMethod {
		d.world.rowCalls.RLock()
		defer d.world.rowCalls.RUnlock()
		if d.world.stopped {
			return nil, api.Fail(api.ShuttingDown, "")
		}
	}
	if location == "" {
		location = "fra"
	}
	f, err := worldDirectory{world: d.world, location: location}.Open(ctx, ref)
	if err != nil {
		return nil, err
	}
	return d.world.handlers[method](ctx, regional.Inbound{Ref: ref, Fabric: f, From: d.location, Outsider: d.location != location, Body: body})
}

func (d worldDirectory) Handle(method string, h regional.Handler) {
	if d.location == "fra" {
		d.world.handlers[method] = h
	}
}

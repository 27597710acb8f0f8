package http_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/locationroute"
	"github.com/selvedge-db/selvedge/api/regional"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/region"
)

// regionWorld is a world whose first fabric has regions (geo-partitions) that are stored at fra. A second location, syd, is an
// outsider: it has the parent fabric but stores no region.
type regionWorld struct {
	*world
	member, outsider *Server
	interceptor      atomic.Pointer[callInterceptor]
}

// A callInterceptor gets a call to a region in place of the handler serve.
type callInterceptor func(ctx context.Context, method string, in regional.Inbound, serve regional.Handler) ([]byte, error)

func newRegionWorld(t *testing.T, options ...option) *regionWorld {
	t.Helper()
	w := &regionWorld{world: emptyWorld(t, append([]option{withLimits(api.Limits{BodyBytes: 8 << 20})}, options...)...)}
	w.planet.Fixture.WrapRegionCalls = func(method string, serve regional.Handler) regional.Handler {
		return func(ctx context.Context, in regional.Inbound) ([]byte, error) {
			if intercept := w.interceptor.Load(); intercept != nil {
				return (*intercept)(ctx, method, in, serve)
			}
			return serve(ctx, in)
		}
	}
	w.start("fra", "syd")
	w.member, w.outsider = w.gateway("fra"), w.gateway("syd")
	w.createRegions("eu", "s1of2", "s2of2", "us")
	return w
}

// createRegions stores regions at fra. It also takes the names of shards, which would otherwise spread over all locations.
func (w *world) createRegions(names ...string) {
	w.t.Helper()
	admin, policy := w.first.Service().Regions.(regional.Admin), region.Forward
	for _, name := range names {
		w.must(admin.Create(w.t.Context(), regionRef(name), regional.Change{Locations: []string{"fra"}, Outside: &policy}))
	}
	w.converge()
}

func regionRef(name string) regional.Ref {
	return regional.Ref{Tenant: "demo", Fabric: api.SystemFabric, Region: name}
}

// setPolicy says what outsiders may do with a region, and returns when both locations know it.
func (w *regionWorld) setPolicy(name string, policy region.Policy) {
	w.t.Helper()
	w.must(w.first.Service().Regions.(regional.Admin).Update(w.t.Context(), regionRef(name), regional.Change{Outside: &policy}))
	w.converge()
}

// interceptAll replaces the former interceptor.
func (w *regionWorld) interceptAll(intercept callInterceptor) { w.interceptor.Store(&intercept) }

// intercept adds an interceptor for one method in front of the former one.
func (w *regionWorld) intercept(method string, intercept func(context.Context, regional.Inbound, regional.Handler) ([]byte, error)) {
	former := w.interceptor.Load()
	w.interceptAll(func(ctx context.Context, called string, in regional.Inbound, serve regional.Handler) ([]byte, error) {
		next := serve
		if former != nil {
			next = func(ctx context.Context, in regional.Inbound) ([]byte, error) {
				return (*former)(ctx, called, in, serve)
			}
		}
		if called != method {
			return next(ctx, in)
		}
		return intercept(ctx, in, next)
	})
}

// copyingOutsider makes syd act as if it were still copying its fabrics.
func copyingOutsider(c locationroute.Config) option {
	copying := locationroute.New(c)
	return only("syd", with(func(c *api.Config) { c.Forwarders = func(_, _ string) *locationroute.Forwarder { return copying } }))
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

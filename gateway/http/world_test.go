package http_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/fabric"
	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/internal/waitlock"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/replication"
	"github.com/selvedge-db/selvedge/value"
)

// world is a client of a planet of real locations, the first of which is fra. The planet has the tenants demo and other.
type world struct {
	t      testing.TB
	planet *testplanet.Planet // nil in real time
	first  *node.Node         // fra, or its owner
	access *access.Access     // of first
	server *Server            // gets the requests
	shop   string             // unless empty, the fabric that gets the requests to base
	keys   *strings.Replacer  // adds a region to the keys in requests, unless it is nil

	options  []option
	gateways sync.Map // the last *Server of each machine, by the machine's name
	disk     disk     // of demo/_system at fra
	runners  chan struct{}

	most    atomic.Pointer[api.TenantLimits]       // of each tenant, nil for none
	awaited atomic.Pointer[replication.Want]       // the last wait for other locations
	arrives atomic.Pointer[func(replication.Want)] // what happens during such a wait
}

// An option changes the configuration of a machine, or one of the parts that node.Fixture.OnPart shows.
type option func(w *world, machine *node.Config, part any)

// with changes the parts of one type.
func with[P any](change func(*P)) option {
	return func(_ *world, _ *node.Config, part any) {
		if p, matches := part.(*P); matches {
			change(p)
		}
	}
}

// only restricts an option to one machine.
func only(name string, o option) option {
	return func(w *world, machine *node.Config, part any) {
		if nameOf(machine) == name {
			o(w, machine, part)
		}
	}
}

func nameOf(c *node.Config) string {
	return strings.TrimSuffix(c.Location.Name+"/"+c.Machine.Name, "/")
}

// withLimits also reaches the limits that have no key in the configuration, and values below its minimums.
func withLimits(limits api.Limits) option {
	return with(func(c *api.Config) {
		deadline := cmp.Or(limits.Deadline, c.Limits.Deadline)
		c.Limits = limits
		c.Limits.Deadline = deadline
	})
}

// heldRunners keeps the triggers and pipelines of demo/_system and its regions from running until startRunners.
func heldRunners(w *world, _ *node.Config, part any) {
	if e, isEnv := part.(*compute.Env); isEnv && e.Tenant == "demo" && strings.HasPrefix(e.Name, "_system") {
		select {
		case <-w.runners:
		case <-w.t.Context().Done():
		}
	}
}

func (w *world) startRunners() { close(w.runners) }

// newWorld starts one location, in the test's virtual time if it has one.
func newWorld(t testing.TB, options ...option) *world {
	t.Helper()
	return limitedWorld(t, api.Limits{BodyBytes: 8 << 20}, options...)
}

func limitedWorld(t testing.TB, limits api.Limits, options ...option) *world {
	t.Helper()
	w := emptyWorld(t, append([]option{withLimits(limits)}, options...)...)
	w.start("fra")
	return w
}

// emptyWorld has no machine yet.
func emptyWorld(t testing.TB, options ...option) *world {
	w := &world{t: t, options: options, runners: make(chan struct{})}
	if testnet.Of(t) != nil {
		w.planet = testplanet.New(t.(*testing.T))
		w.planet.Configure, w.planet.Fixture.OnPart = w.configure, w.adjust
	}
	return w
}

// start starts the machines, and sends requests to the first.
func (w *world) start(machines ...string) {
	w.t.Helper()
	if w.planet == nil {
		w.first = w.startInRealTime()
	} else {
		w.planet.AddInMemory(machines...)
		w.first = w.planet.Node("fra")
	}
	w.server, w.access = w.gateway(machines[0]), w.first.Service().Access()
	ctx := w.t.Context()
	w.must(access.TenancyOf(w.access).Create(ctx, access.Tenant{Name: "other", Contact: value.Object(), Metadata: value.Object()}, "other's", func() error {
		return w.first.CreateFabric(ctx, "other", api.FabricSpec{Name: api.SystemFabric})
	}))
	_, err := w.access.CreateKey(ctx, "other", "root", "root", "secret")
	w.must(err)
	w.converge()
}

// startInRealTime is for benchmarks, fuzz targets and the tests whose time must pass while they compute.
func (w *world) startInRealTime() *node.Node {
	if _, isBenchmark := w.t.(*testing.B); isBenchmark {
		w.t.Cleanup(waitlock.WaitPlainly())
	}
	return testplanet.StartAlone(w.t, "fra", func(c *node.Config) {
		c.Fixture.OnPart = w.adjust
		c.Limits.Deadline = 2 * time.Minute // a large request on a busy machine outlasts the default
		w.configure(c)
	})
}

func (w *world) configure(c *node.Config) {
	if c.Mesh.Create {
		c.RootKey = rootKey
	}
	c.Limits.RecordCache = 1 << 20 // a larger one slows the start
	c.Limits.Memtable = 64 << 20   // it grows on demand, and spares the tests compactions
	c.Functions.Networks = []string{"127.0.0.0/8", "::1/128"}
	w.adjust(c, c)
}

// adjust gives the tests their view into a machine, and applies the options.
func (w *world) adjust(machine *node.Config, part any) {
	switch p := part.(type) {
	case *api.Config:
		p.Planet, p.TenantLimits = watchedPlanet{p.Planet, w}, func(string) *api.TenantLimits { return w.most.Load() }
	case *fabric.Config:
		if nameOf(machine) == "fra" && p.System == nil {
			w.disk.wrap(p)
		}
	case *Server:
		w.gateways.Store(nameOf(machine), p)
	}
	for _, o := range w.options {
		o(w, machine, part)
	}
}

// watchedPlanet shows the waits of requests for other locations.
type watchedPlanet struct {
	api.Planet
	world *world
}

func (p watchedPlanet) Await(ctx context.Context, tenant, name string, want replication.Want) error {
	p.world.awaited.Store(&want)
	if arrives := p.world.arrives.Load(); arrives != nil {
		(*arrives)(want)
	}
	return p.Planet.Await(ctx, tenant, name, want)
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) gateway(machine string) *Server {
	s, _ := w.gateways.Load(machine)
	return s.(*Server)
}

// use sends the next requests to another gateway, which by then has all that was written to demo/_system.
func (w *world) use(s *Server) {
	w.t.Helper()
	w.converge()
	w.server = s
}

func (w *world) converge() {
	w.t.Helper()
	if w.planet != nil {
		w.planet.Settle(api.SystemFabric)
	}
}

// listen returns the address of the gateway that gets the requests.
func (w *world) listen() string {
	if w.planet != nil {
		for _, m := range w.planet.Find("") {
			if w.gateway(m.Name) == w.server {
				return m.Config.HTTP.Listen
			}
		}
	}
	return strings.TrimPrefix(w.first.URL(), "http://")
}

// fabric returns a fabric of the tenant demo at fra.
func (w *world) fabric(name string) *fabric.Fabric {
	w.t.Helper()
	f, err := w.first.Fabric("demo", name)
	w.must(err)
	return f
}

// open creates a fabric at fra.
func (w *world) open(tenant, name string) {
	w.t.Helper()
	w.must(w.first.CreateFabric(w.t.Context(), tenant, api.FabricSpec{Name: name, Locations: []string{"fra"}}))
}

func (w *world) inFabric(path string) string {
	if rest, found := strings.CutPrefix(path, base); found && w.shop != "" {
		return "/_fabric/" + w.shop + "/_api" + rest
	}
	return path
}

// addSyd adds a second location.
func (w *world) addSyd() {
	w.t.Helper()
	w.planet.AddInMemory("syd")
	w.planet.Eventually(func() error {
		if all := w.first.AllLocations(); slices.ContainsFunc(all, func(l api.Location) bool { return l.URL == "" }) {
			return fmt.Errorf("a location has not announced itself: %v", all)
		}
		return nil
	})
	w.converge()
}

// loseSyd cuts the second location off, so that waits for it fail. It first adds that location if necessary.
func (w *world) loseSyd() (heal func()) {
	w.t.Helper()
	if len(w.planet.Find("syd")) == 0 {
		w.addSyd()
	}
	w.converge()
	return w.planet.Cut("fra", "syd")
}

// awaitJobs waits for the requests in the background of all machines.
func (w *world) awaitJobs() {
	for _, s := range w.gateways.Range {
		s.(*Server).AwaitJobs()
	}
}

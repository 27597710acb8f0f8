package http

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/machineroute"
	"github.com/selvedge-db/selvedge/dispatch"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	"github.com/selvedge-db/selvedge/gateway/http/peer"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/testnet"
	engine "github.com/selvedge-db/selvedge/query"
)

var matrixDelegated = flag.Bool("matrix.delegated", false, "in TestReadMatrixAtAFollower, the other follower runs the fabric")

// worldFabric is the fabric that moves between machines. Unlike a real node, these tests let any machine run _system.
var worldFabric = machineroute.Fabric{Tenant: "demo", Name: "_system"}

// machinesWorld is a test location of three machines, each with its own Service: the owner (leader) and the followers b and c.
// One of them runs the fabric, and the others can only read it. Requests go to c.
type machinesWorld struct {
	*world
	machines map[string]*testMachine
	followed *fabric.Fabric              // the read-only instance of the fabric
	runner   atomic.Pointer[testMachine] // the machine that runs the fabric
	lastHop  atomic.Pointer[testMachine] // the machine to which a request was last forwarded
}

type testMachine struct {
	api.Planet
	name     string
	location *machinesWorld
	server   *Server
	routes   *machineroute.Table
	proxy    *peer.Proxy // to this machine
	cutOff   atomic.Bool // the machine cannot reach the owner
}

func newMachinesWorld(t *testing.T) *machinesWorld {
	store := new(fabrictest.Store)
	w := &machinesWorld{world: worldOver(t, api.Limits{BodyBytes: 8 << 20}, store), machines: map[string]*testMachine{}}
	var err error
	if w.followed, err = store.Followers.Open(fabric.Config{Name: worldFabric.Name, DB: store, Env: w.config.Env, Options: fabric.Options{Number: 1, Compile: compileCheck}}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = w.followed.Close() })
	for _, name := range []string{machineroute.Owner, "b", "c"} {
		w.machines[name] = w.startMachine(name)
	}
	w.server, w.owner = w.machines["c"].server, w.machines[machineroute.Owner].server
	w.runner.Store(w.machines[machineroute.Owner])
	return w
}

func (w *machinesWorld) startMachine(name string) *testMachine {
	m, cfg := &testMachine{Planet: w.world, name: name, location: w}, w.config
	routes := machineroute.Config{Self: name, Clock: cfg.Env.Clock, Sync: m.sync, Readable: func(f machineroute.Fabric) bool { return f == worldFabric }}
	if set, isSet := machineroute.SetOf(name); isSet {
		routes = machineroute.Config{Clock: cfg.Env.Clock, Set: set, OtherSet: func(machineroute.Fabric) string { return machineroute.FirstSet }}
	}
	m.routes = machineroute.NewTable(routes)
	cfg.Planet, cfg.Routes, cfg.Queries = m, m.routes, engine.New(engine.Config{Clock: cfg.Env.Clock, Random: cfg.Env.Rand, Limits: engine.Limits{SlowAfter: time.Hour}})
	service := api.New(cfg)
	service.Offload.Budget = time.Minute // so that a stall does not change which machine answers
	if name != machineroute.Owner {
		owner := &w.machines[machineroute.Owner].server.service.Offload.Properties
		service.Offload.Properties.SendToOwner = owner.Set
		owner.Watch(service.Offload.Properties.Apply)
	}
	var err error
	log := slog.New(slog.NewTextHandler(testLog{w.t}, nil))
	d := dispatch.New(m, log)
	if m.server, err = New(Config{Service: service, Backend: dispatch.NewBackend(service, d, log), Log: log}); err != nil {
		w.t.Fatal(err)
	}
	front := testnet.NewServer(w.t, NewInnerFront(1, d, log).http.Handler)
	m.proxy = peer.NewProxy(func(ctx context.Context) (net.Conn, error) {
		return testnet.Dial(ctx, "tcp", front.Listener.Addr().String())
	})
	w.t.Cleanup(func() {
		_ = m.server.Shutdown(context.Background())
		front.Close()
		w.runner.Store(m) // so that it can write the rest of its audit log
		service.Close()
	})
	return m
}

func (m *testMachine) sync(context.Context) error {
	if m.cutOff.Load() {
		return errors.New("the owner does not answer")
	}
	return nil
}

func (m *testMachine) Fabric(tenant, name string) (*fabric.Fabric, error) {
	if (machineroute.Fabric{Tenant: tenant, Name: name}) == worldFabric && m.location.runner.Load() != m {
		return m.location.followed, nil
	}
	return m.Planet.Fabric(tenant, name)
}

// A testMachine is its own dispatch.Transport and dispatch.Fence, and the dispatch.Peer of the others.
func (m *testMachine) Backend() (*dispatch.Backend, dispatch.Fence) { return m.server.backend, m }
func (m *testMachine) Pause(ctx context.Context) bool {
	return env.Sleep(ctx, env.RealClock(), time.Millisecond) == nil
}
func (m *testMachine) Confirm(context.Context) error                                  { return nil }
func (m *testMachine) Err() error                                                     { return nil }
func (m *testMachine) Name() string                                                   { return m.name }
func (m *testMachine) Level() uint32                                                  { return feature.Current }
func (m *testMachine) Pool(string, func(dispatch.Dialer) dispatch.Pool) dispatch.Pool { return m.proxy }

func (m *testMachine) Peer(name string) dispatch.Peer {
	if name == machineroute.OwnerOf(machineroute.FirstSet) {
		name = machineroute.Owner
	}
	to := m.location.machines[name]
	m.location.lastHop.Store(to)
	return to
}

func (m *testMachine) Tunnel(context.Context, string, bool, net.Conn) error {
	return dispatch.ErrDeclined
}

func (m *testMachine) Call(ctx context.Context, message []byte) ([]byte, error) {
	return m.server.backend.Dispatcher.Receive(ctx, message), nil
}

// moveFabric hands the fabric to the named machine as a node does: it drains requests, transfers in-memory state and announces the new route.
func (w *machinesWorld) moveFabric(name string, force bool) {
	w.t.Helper()
	owner, from, to := w.machines[machineroute.Owner], w.runner.Load(), w.machines[name]
	for _, m := range []*testMachine{owner, from, to} {
		if err := m.routes.Drain(w.t.Context(), worldFabric, force); err != nil {
			w.t.Fatal(err)
		}
	}
	var carried api.Carryover
	text, _ := json.Marshal(from.server.service.TakeCarryover(worldFabric))
	if err := json.Unmarshal(text, &carried); err != nil {
		w.t.Fatal(err)
	}
	carried.Restore(to.server.service)
	w.runner.Store(to)
	var announcements sync.WaitGroup
	for _, m := range w.machines {
		announcements.Go(func() { m.routes.Set(worldFabric, name) })
	}
	announcements.Wait()
}

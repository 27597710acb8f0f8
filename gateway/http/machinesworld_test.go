package http

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/routing"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/fabrictest"
	engine "github.com/selvedge-db/selvedge/query"
)

var matrixDelegated = flag.Bool("matrix.delegated", false, "in TestReadMatrixAtAFollower, the other follower runs the fabric")

// worldFabric is the fabric that moves between machines. Unlike a real node, these tests let any machine run _system.
var worldFabric = routing.Fabric{Tenant: "demo", Name: "_system"}

// machinesWorld is a test location of three machines, each with its own Service: the owner (leader) and the followers b and c.
// One of them runs the fabric, and the others can only read it. Requests go to c.
type machinesWorld struct {
	*world
	machines map[string]*testMachine
	followed *fabric.Fabric              // the read-only instance of the fabric
	runner   atomic.Pointer[testMachine] // the machine that runs the fabric
}

type testMachine struct {
	api.Planet
	routing.Peers
	location *machinesWorld
	server   *Server
	routes   *routing.Table
	proxy    *Proxy      // to this machine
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
	for _, name := range []string{routing.Owner, "b", "c"} {
		w.machines[name] = w.startMachine(name)
	}
	w.server, w.owner = w.machines["c"].server, w.machines[routing.Owner].server
	w.runner.Store(w.machines[routing.Owner])
	return w
}

func (w *machinesWorld) startMachine(name string) *testMachine {
	m, cfg := &testMachine{Planet: w.world, location: w}, w.config
	m.routes = routing.NewTable(routing.Config{Self: name, Clock: cfg.Env.Clock, Peers: m, Sync: m.sync, Readable: func(f routing.Fabric) bool { return f == worldFabric }})
	cfg.Planet, cfg.Routes, cfg.Queries = m, m.routes, engine.New(engine.Config{Clock: cfg.Env.Clock, Random: cfg.Env.Rand, Limits: engine.Limits{SlowAfter: time.Hour}})
	service := api.New(cfg)
	service.Offload.Budget = time.Minute // so that a stall does not change which machine answers
	if name != routing.Owner {
		owner := &w.machines[routing.Owner].server.service.Offload.Properties
		service.Offload.Properties.SendToOwner = owner.Set
		owner.Watch(service.Offload.Properties.Apply)
	}
	var err error
	if m.server, err = New(Config{Service: service, Log: slog.New(slog.NewTextHandler(testLog{w.t}, nil))}); err != nil {
		w.t.Fatal(err)
	}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, hr *http.Request) {
		if hr.Header.Get("Via-Owner") == "true" {
			hr = hr.WithContext(routing.ViaOwner(hr.Context()))
		}
		m.server.TryHTTP(w, hr)
	}))
	m.proxy = NewProxy(func(context.Context) (net.Conn, error) { return net.Dial("tcp", front.Listener.Addr().String()) })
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
	if (routing.Fabric{Tenant: tenant, Name: name}) == worldFabric && m.location.runner.Load() != m {
		return m.location.followed, nil
	}
	return m.Planet.Fabric(tenant, name)
}

func (m *testMachine) ForwardHTTP(w http.ResponseWriter, hr *http.Request, machine string) bool {
	if m.location.machines[machine].proxy.Forward(w, hr, http.Header{"Via-Owner": {strconv.FormatBool(!m.routes.Follower())}}) != nil {
		w.WriteHeader(http.StatusBadGateway)
	}
	return true
}

// moveFabric hands the fabric to the named machine as a node does: it drains requests, transfers in-memory state and announces the new route.
func (w *machinesWorld) moveFabric(name string, force bool) {
	w.t.Helper()
	owner, from, to := w.machines[routing.Owner], w.runner.Load(), w.machines[name]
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

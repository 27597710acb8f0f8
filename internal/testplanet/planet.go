// Package testplanet starts locations, replica sets and machines for tests, in virtual time and on the network of package testnet.
//
//	func TestMain(m *testing.M) { testnet.Main(m) }
//
//	func TestCut(t *testing.T) {
//		testnet.Run(t, func(t *testing.T) {
//			p := testplanet.New(t, "fra", "syd/a1", "syd/a2", "syd/a3")
//			heal := p.Cut("fra", "syd")
//			p.Call("fra", "_system", `POST /collection {"name": "c"}`)
//			heal()
//			p.Settle("_system")
//		})
//	}
//
// A name such as fra is a location of one machine, and fra/b2 the second machine of its set b. Methods choose machines by a prefix of
// their names. Data folders are real, because restores and tests read them, but nothing is synced.
package testplanet

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/node"
)

const (
	// Tenant is the operator's tenant.
	Tenant = "demo"
	// Key is the API key of its root.
	Key = "demo.root.0123456789abcdef0123456789abcdef"
	// Patience bounds the wait for what must happen.
	Patience = time.Minute
)

// shared has the slow parts of a start, for all planets of the process.
var shared = node.NewFixture()

// Planet is one installation. Its first machine creates it.
type Planet struct {
	*testing.T
	Fixture   *node.Fixture
	Network   *testnet.Network
	Folder    string
	Configure func(*node.Config) // unless nil, it changes the configuration of each machine that is defined afterwards
	// MoveHook, unless nil, is called at each step of a move between sets. If it returns true, the owner of the set crashes.
	MoveHook atomic.Pointer[func(endpoint, step string) (crash bool)]

	mu       sync.Mutex
	machines []*Machine
	offsets  sync.Map // time.Duration by host
	rooms    sync.Map // free bytes by host
	disks    sync.Map // Machine.Disk by data folder
}

// Machine is a server of a planet.
type Machine struct {
	Name    string
	Config  node.Config
	Disk    disk.FS       // unless nil, the disk of its next start
	Running *node.Machine // nil while it is stopped, and for a location of one machine
	Single  *node.Node    // the running location of one machine
}

// New starts the machines one after another, and stops them when the test ends. The test must be one of testnet.Run.
func New(t *testing.T, machines ...string) *Planet {
	t.Helper()
	p := &Planet{T: t, Fixture: shared.Fork(), Network: testnet.Of(t), Folder: t.TempDir()}
	if p.Network == nil {
		t.Fatal("a planet needs virtual time: call testnet.Run")
	}
	p.Fixture.Hardware = p.hardware
	p.Fixture.OnMoveStep = func(endpoint, step string) bool {
		hook := p.MoveHook.Load()
		return hook != nil && (*hook)(endpoint, step)
	}
	t.Cleanup(func() {
		p.Network.HealAll()
		p.Stop("")
	})
	p.Add(machines...)
	return p
}

var planets sync.Map // *Planet by the name of its test

// Fixture returns the fixture for the locations that a test starts by itself, such as those of node.StartDev. It gives them the
// test's network, or the machine's if the test runs in real time.
func Fixture(tb testing.TB) *node.Fixture {
	t, _ := tb.(*testing.T)
	if t == nil || testnet.Of(t) == nil {
		return shared
	}
	if p, found := planets.Load(t.Name()); found {
		return p.(*Planet).Fixture
	}
	p := New(t)
	planets.Store(t.Name(), p)
	t.Cleanup(func() { planets.Delete(t.Name()) })
	return p.Fixture
}

func hostOf(c *node.Config) string { return c.Location.Name + "/" + c.Machine.Name }

func (p *Planet) hardware(c node.Config) (env.Env, disk.FS) {
	e := testnet.Env(p, hostOf(&c))
	e.Clock = offsetClock{e.Clock, p, hostOf(&c)}
	return e, p.diskOf(&c)
}

// Add defines and starts machines.
func (p *Planet) Add(names ...string) {
	p.Helper()
	for _, name := range names {
		p.Define(name)
		p.Start(name)
	}
}

// Define configures a machine without starting it. A file with the name of its data folder and the ending .full fills its disk.
func (p *Planet) Define(name string) *Machine {
	location, own, _ := strings.Cut(name, "/")
	c := node.DefaultConfig()
	c.Location.Name, c.Data, c.Fixture = location, filepath.Join(p.Folder, strings.ReplaceAll(name, "/", ".")), p.Fixture
	c.Logger = slog.New(slog.NewTextHandler(p.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	c.HTTP.Listen, c.Mesh = p.Network.Address(), node.MeshConfig{Listen: p.Network.Address(), Key: "a-key-for-all-of-them"}
	c.Limits.Memtable = 4 << 20
	if all := p.Find(""); len(all) == 0 || all[0].Config.Location.Name == location {
		c.Mesh.Create, c.RootKey = true, Key
	} else {
		c.Mesh.Join = []string{all[0].Config.Mesh.Listen}
	}
	if own != "" {
		c.Machine = node.MachineConfig{Name: own, Set: own[:1], Listen: p.Network.Address(), Timeout: time.Second}
		for _, m := range p.Find(location + "/" + own[:1]) {
			c.Machine.Join = append(c.Machine.Join, m.Config.Machine.Listen)
		}
		for _, m := range p.Find(location + "/a") {
			c.Machine.FirstSet = append(c.Machine.FirstSet, m.Config.Machine.Listen)
		}
	}
	if p.Configure != nil {
		p.Configure(&c)
	}
	m := &Machine{Name: name, Config: c}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.machines = append(p.machines, m)
	return m
}

// Forget removes stopped machines from the planet, so that their names can be defined again.
func (p *Planet) Forget(prefix string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.machines = slices.DeleteFunc(p.machines, func(m *Machine) bool { return strings.HasPrefix(m.Name, prefix) })
}

// Machine returns the first machine with a prefix. The test may change its Config and Disk while it is stopped.
func (p *Planet) Machine(prefix string) *Machine { return p.Find(prefix)[0] }

// Find returns the machines in the order of their definition.
func (p *Planet) Find(prefix string) (found []*Machine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.machines {
		if strings.HasPrefix(m.Name, prefix) {
			found = append(found, m)
		}
	}
	return found
}

// Each calls do for all machines at once.
func (p *Planet) Each(prefix string, do func(*Machine) error) error {
	machines := p.Find(prefix)
	failures := make([]error, len(machines))
	var work sync.WaitGroup
	for i, m := range machines {
		work.Go(func() { failures[i] = do(m) })
	}
	work.Wait()
	return errors.Join(failures...)
}

// Node returns the running location of one machine, or the last owner of a location or of a further set (fra.b).
func (p *Planet) Node(endpoint string) *node.Node {
	for _, m := range p.Find(endpoint) {
		if m.Name == endpoint {
			return m.Single
		}
	}
	return p.Fixture.Owner(endpoint)
}

// Move takes a scope such as shop.s1of4 to a set such as fra/b.
func (p *Planet) Move(scope, to string) {
	p.Helper()
	location, set, _ := strings.Cut(to, "/")
	p.Eventually(func() error {
		ctx, cancel := context.WithTimeout(p.Context(), 5*time.Second)
		defer cancel()
		return p.Node(location).MoveToSet(ctx, Tenant, scope, set, true)
	})
}

// SetOf returns the set of a location that serves a scope.
func (p *Planet) SetOf(location, scope string) string {
	return p.Node(location).ServingSet(Tenant, scope)
}

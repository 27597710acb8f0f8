package node

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/sandbox"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/env/disk"
	"github.com/selvedge-db/selvedge/mesh"
)

// Fixture is for tests that start many installations in one process. Locations with the same Fixture share the slow parts of
// startup: key derivation from the mesh key (the installation's shared secret), loading the console and compiling the
// JavaScript engine. They also hash passwords at the lowest cost, so it is unfit for production.
//
// A Fixture lives as long as the process. A nil Fixture shares nothing.
type Fixture struct {
	// Seams is optional, and must be set before the first location starts.
	Seams Seams
	// FullMesh, unless zero, is the largest fabric that the machines of StartMachine replicate without relays.
	FullMesh int
	// Hardware, unless nil, gives each location or machine its clock, network and disk.
	Hardware func(Config) (env.Env, disk.FS)
	// OnMoveStep, unless nil, is called at each step of a move between replica sets. If it returns true, the set's owner loses its store,
	// as in a crash, and starts again.
	OnMoveStep func(endpoint, step string) (crash bool)
	// ImbalanceDelay, unless zero, is how long replica sets must differ before a scope moves.
	ImbalanceDelay time.Duration
	// OnPart, unless nil, sees the parts of each location or machine as they are built. It may change an *api.Config, *access.Config,
	// *fabric.Config, *matview.Config, a follower's *machineroute.Config or the HTTP gateway's *Config before its use, and then gets
	// that gateway's *Server. The runners of triggers and pipelines each show their *compute.Env on their own goroutine, and wait for OnPart.
	OnPart func(c *Config, part any)
	// WrapRegionCalls, unless nil, wraps the handlers with which locations answer the calls to their regions.
	WrapRegionCalls func(method string, handler regional.Handler) regional.Handler

	pages   func() map[string]http.Handler
	pool    *sandbox.Pool
	runners atomic.Int64
	origin  *Fixture // of a fork
	owners  sync.Map // the name of a location, or LOCATION.SET, to its last *Node

	mu          sync.Mutex
	authorities map[string]*mesh.KeyAuthority // by mesh key
}

// NewFixture returns a fixture that does each part of its work on first use.
func NewFixture() *Fixture { return NewFixtureWith(env.RealClock(), "") }

// NewFixtureWith is like NewFixture. Functions read the time from the clock, and engineFolder, unless empty, caches the compiled
// JavaScript engine between processes. Write access to that folder allows running code in this process.
func NewFixtureWith(clock env.Clock, engineFolder string) *Fixture {
	pool := sandbox.NewPoolWithCache(clock, quickjs.DefaultLimits(), engineFolder)
	return &Fixture{pages: sync.OnceValue(pages), pool: pool, authorities: map[string]*mesh.KeyAuthority{}}
}

// authority returns the certificate authority of a mesh key.
func (f *Fixture) authority(key string) (*mesh.KeyAuthority, error) {
	if f == nil {
		return mesh.NewKeyAuthority(key)
	}
	f = cmp.Or(f.origin, f)
	f.mu.Lock()
	defer f.mu.Unlock()
	if known := f.authorities[key]; known != nil {
		return known, nil
	}
	authority, err := mesh.NewKeyAuthority(key)
	if err == nil {
		f.authorities[key] = authority
	}
	return authority, err
}

// keyIdentity returns a new identity of the location under its mesh key.
func keyIdentity(cfg *Config) (*mesh.Identity, error) {
	authority, err := cfg.Fixture.authority(cfg.Mesh.Key)
	if err != nil {
		return nil, err
	}
	return authority.Identity(cfg.Location.Name)
}

// newRunner returns the runner of one location's functions.
func (f *Fixture) newRunner() api.FunctionRunner {
	return fixtureRunner{f.pool, strconv.FormatInt(cmp.Or(f.origin, f).runners.Add(1), 10) + "/"}
}

// fixtureRunner prefixes the keys of functions, so that no location gets an instance with the variables of another.
type fixtureRunner struct {
	*sandbox.Pool
	prefix string
}

// Run implements api.FunctionRunner.
func (r fixtureRunner) Run(ctx context.Context, f *sandbox.Function, event []byte, host quickjs.Host) (quickjs.Result, error) {
	prefixed := *f
	prefixed.Key = r.prefix + f.Key
	return r.Pool.Run(ctx, &prefixed, event, host)
}

// Owner returns the Node that has last started on a machine of a location, or of a further set (LOCATION.SET), or nil.
func (f *Fixture) Owner(endpoint string) *Node {
	entry, _ := f.owners.Load(endpoint)
	n, _ := entry.(*Node)
	return n
}

// Fork returns a fixture for one installation, which shares the slow parts with f.
func (f *Fixture) Fork() *Fixture { return &Fixture{pages: f.pages, pool: f.pool.Fork(), origin: f} }

// hardware returns the clock, network and disk of a location or machine.
func (f *Fixture) hardware(cfg Config) (env.Env, disk.FS) {
	if f != nil && f.Hardware != nil {
		return f.Hardware(cfg)
	}
	return env.Real(), testDisk()
}

func (f *Fixture) reachMoveStep(n *Node, step string) {
	pauseIfAsked(n, step)
	if f != nil && f.OnMoveStep != nil && f.OnMoveStep(n.cfg.endpoint(), step) {
		_ = n.shared.owned.Store.Close() // it only ends the right to read and write
		n.fail(ErrReopen)
	}
}

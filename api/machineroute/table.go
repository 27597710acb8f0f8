// Package machineroute says which machine of a location runs a fabric, and holds requests back while the fabric moves to another machine.
//
// The machines of a location form a Raft group, whose leader is called the owner. One machine runs each fabric, that is, executes its writes:
// the owner, unless it has delegated the fabric to a follower. The other machines can keep a read replica.
//
// Each machine has a Table. A request registers there as a Visit before it looks up its fabric, and leaves when it is answered. To move a
// fabric, the caller calls Drain, replaces the open fabric, and calls Set with the new machine. No request enters between Drain and Set.
package machineroute

import (
	"context"
	"sync"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/region"
)

// Owner is used in place of the name of the machine that owns the location.
const Owner = ""

// Fabric names a fabric.
type Fabric struct{ Tenant, Name string }

// Config is what a Table needs of its machine.
type Config struct {
	Self  string // the name of this machine, or Owner
	Clock env.Clock
	// Sync waits until this machine has every write that the location acknowledged before the call. It is nil on the owner.
	Sync func(context.Context) error
	// Readable opens this machine's read replica of a fabric if necessary, and reports whether it can answer reads.
	Readable func(Fabric) bool

	Set      string              // the name of this machine's replica set
	OtherSet func(Fabric) string // see Table.OtherSet; may be nil
}

// Table has the routes that one machine knows. It is safe for concurrent use.
type Table struct {
	cfg    Config
	leases Leases

	mu        sync.Mutex
	routes    map[Fabric]*route
	entered   uint64         // counts the visits
	delegated map[string]int // by name, how many tenants have a delegated fabric of that name
}

// route records which machine runs a fabric, and which requests are using it on this machine (visits).
type route struct {
	fabric  Fabric
	machine string
	// exists is set once a request has found the fabric. Any client can make up names, so prune drops unused routes without it.
	exists      bool
	load        time.Duration
	visits      map[*Visit]struct{}
	shortVisits int             // visits that end by themselves
	busy        int             // while positive, only a forced Drain succeeds
	moving      chan struct{}   // non-nil while requests are held; closed to release them
	visitEnded  chan struct{}   // wakes Drain
	lifetime    context.Context // ends when the long-lived visits must stop
	endLifetime context.CancelFunc
}

// NewTable makes a table in which the owner runs every fabric.
func NewTable(cfg Config) *Table {
	return &Table{cfg: cfg, routes: map[Fabric]*route{}, delegated: map[string]int{}}
}

// route finds or adds a route. The caller holds t.mu.
func (t *Table) route(f Fabric) *route {
	r := t.routes[f]
	if r == nil {
		r = &route{fabric: f, visits: map[*Visit]struct{}{}, visitEnded: make(chan struct{}, 1)}
		r.lifetime, r.endLifetime = context.WithCancel(context.Background())
		t.routes[f] = r
	}
	return r
}

// prune removes an unused route, unless its fabric is known to exist or is delegated. The caller holds t.mu.
func (t *Table) prune(r *route) {
	if !r.exists && r.machine == Owner && r.moving == nil && len(r.visits) == 0 && r.busy == 0 && t.routes[r.fabric] == r {
		delete(t.routes, r.fabric)
	}
}

// Set records which machine runs a fabric, and releases the requests that Drain has held.
func (t *Table) Set(f Fabric, machine string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.route(f)
	// A geo-partition of "shop" is a fabric named like "shop.eu". Requests for it name "shop", so it counts under that name.
	name, _ := region.SplitFabric(f.Name)
	if r.machine != Owner {
		t.delegated[name]--
	}
	if r.machine = machine; machine != Owner {
		t.delegated[name]++
	}
	if t.delegated[name] == 0 {
		delete(t.delegated, name)
	}
	t.release(r)
}

// Forget frees the route of a fabric that has left the location.
func (t *Table) Forget(f Fabric) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.route(f)
	r.exists, r.load = false, 0
	t.prune(r)
}

// release ends a move. The caller holds t.mu.
func (t *Table) release(r *route) {
	if r.moving != nil {
		close(r.moving)
		r.moving = nil
	}
	if r.lifetime.Err() != nil {
		r.lifetime, r.endLifetime = context.WithCancel(context.Background())
	}
	t.prune(r)
}

// AnyDelegated reports whether a follower runs a fabric of this name for some tenant.
func (t *Table) AnyDelegated(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.delegated[name] > 0
}

// Runs reports whether this machine runs a fabric. The table may be nil.
func (t *Table) Runs(tenant, name string) bool {
	if t == nil {
		return true
	}
	if t.OtherSet(Fabric{Tenant: tenant, Name: name}) != "" {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.routes[Fabric{Tenant: tenant, Name: name}]; r != nil {
		return r.machine == t.cfg.Self
	}
	return t.cfg.Self == Owner
}

// Follower reports whether another machine owns the location. A nil table is that of a location of one machine.
func (t *Table) Follower() bool { return t != nil && t.cfg.Self != Owner }

// Sync waits until this machine has every write that the location acknowledged before the call. The table may be nil.
func (t *Table) Sync(ctx context.Context) error {
	if t == nil || t.cfg.Sync == nil {
		return nil
	}
	return t.cfg.Sync(ctx)
}

// Charge adds to the load of a fabric that exists.
func (t *Table) Charge(f Fabric, work time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.route(f)
	r.exists, r.load = true, r.load+work
}

// RequestWork is the load that a small request counts for. Loads are compared with each other, so it need not be exact.
const RequestWork = 100 * time.Microsecond

// Load returns a cumulative estimate of the processor time of the requests that only a fabric's machine can run.
func (t *Table) Load() map[Fabric]time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	loads := make(map[Fabric]time.Duration, len(t.routes))
	for f, r := range t.routes {
		if r.load > 0 {
			loads[f] = r.load
		}
	}
	return loads
}

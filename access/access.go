package access

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
)

// TokenLife is how long a token is valid.
const TokenLife = 12 * time.Hour

// AdminTenant is the planet's own tenant unless the first root key names another. No other tenant can have this name.
const AdminTenant = "_mm"

// RootUser is the name of a tenant's first user.
const RootUser = "root"

// The collections of the system fabric that hold what this package knows.
const (
	usersCollection  = "_users"
	keysCollection   = "_apikeys"
	configCollection = "_config"
	rolesCollection  = "_roles"

	tenantsCollection = "_tenants"
)

// Reserved tells whether a collection is only ever touched by this package.
// No verb may show or change it, whatever fabric it is in.
func Reserved(collection string) bool {
	switch collection {
	case usersCollection, keysCollection, configCollection, rolesCollection, tenantsCollection:
		return true
	}
	return false
}

// Identity is who a request comes from.
type Identity struct {
	Tenant, User string
	KeyID        string // the API key used, empty otherwise
	Scope        string // what a ticket of the user is for, see scope; empty otherwise
	Home         bool   // the tenant is the planet's own; set by Authenticate
	Less         bool   // the credential may do less than its user: a ticket, or an API key with roles or grants of its own
}

// Root tells whether the identity is the first user of its tenant, with all rights of that.
func (i Identity) Root() bool { return i.User == RootUser && !i.Less }

// Admin tells whether the identity runs the planet, with all of its tenants.
func (i Identity) Admin() bool { return i.Home && i.Root() }

// Bearer names who has what is kept for a caller: the user, but each ticket and each limited API key apart.
func (i Identity) Bearer() string {
	if !i.Less {
		return i.Tenant + "/" + i.User
	}
	return i.Tenant + "/" + i.User + "/" + i.KeyID + "/" + i.Scope
}

// Name is who queries take the caller for: the user, unless a ticket says somebody else.
func (i Identity) Name() string {
	if i.Scope != "" {
		if s, err := parseScope(i.Scope); err == nil {
			if name := text(s.Attributes, "user"); name != "" {
				return name
			}
		}
	}
	return i.User
}

// Same tells whether two identities are of one credential, whatever it may do by now.
func (i Identity) Same(other Identity) bool {
	i.Less = other.Less
	return i == other
}

// Config is what access needs from the node.
type Config struct {
	// System is the fabric that holds users and keys; it lives everywhere.
	System *fabric.Fabric
	Clock  env.Clock
	// Rand must be fit for keys.
	Rand env.Rand
	// Open makes requests without credentials from loopback those of
	// OpenTenant's root, and lets that root in with an empty password. It is
	// for a development planet that listens on loopback only.
	Open       bool
	OpenTenant string
	// Home is the planet's own tenant, whose root may do everything to the others. When it is empty, it is the first tenant
	// with users that nobody has made as a tenant.
	Home string
	// Operations are those of the public interface, each with the operations that a role denies by naming it.
	Operations map[string][]string
}

// Access answers who somebody is. It is safe for concurrent use.
type Access struct {
	rolebook
	clock  env.Clock
	random random
	open   string                 // tenant, or empty
	known  atomic.Pointer[string] // what planet found
	hasher *hasher
	pepper [32]byte // keys the memory of checked passwords; differs per start
	alarm  *alarm
	naming sync.Mutex // one at a time looks whether an e-mail address is free and takes it
	stop   context.CancelFunc
	done   chan struct{}
}

// Open starts following the system fabric. Close ends that.
func Open(cfg Config) (*Access, error) {
	a := &Access{rolebook: rolebook{records{system: cfg.System}, cfg.Operations}, clock: cfg.Clock, random: random{cfg.Rand}, alarm: newAlarm(), done: make(chan struct{})}
	a.hasher = newHasher(a.random)
	if cfg.Open {
		a.open = cfg.OpenTenant
	}
	if cfg.Home != "" {
		a.known.Store(&cfg.Home)
	}
	a.random.fill(a.pepper[:])
	a.cache.reset()
	ctx, stop := context.WithCancel(context.Background())
	a.stop = stop
	feed, err := changes(cfg.System)
	if err != nil {
		stop()
		return nil, fmt.Errorf("access: following the system fabric: %w", err)
	}
	go a.follow(ctx, feed)
	return a, nil
}

// Close ends the following; it returns when the goroutine is gone.
func (a *Access) Close() {
	a.stop()
	<-a.done
}

// changes follows a fabric from now on.
func changes(f *fabric.Fabric) (*fabric.Feed, error) {
	now, err := fabric.ParseToken("now")
	if err != nil {
		return nil, err
	}
	return fabric.ChangesOnly(f.Core(), now, Reserved)
}

// follow drops from the cache what changes. A feed that ends by itself is
// opened again behind an emptied cache; when that fails nothing is cached any
// more, so that answers stay right.
func (a *Access) follow(ctx context.Context, feed *fabric.Feed) {
	defer close(a.done)
	var ringing sync.WaitGroup
	ringing.Go(func() { a.alarm.run(ctx, a.clock) })
	defer ringing.Wait()
	for ctx.Err() == nil {
		a.drain(ctx, feed)
		if ctx.Err() != nil {
			return
		}
		next, err := changes(a.system)
		if err != nil {
			a.cache.off()
			return
		}
		feed = next
		a.cache.drop("", "")
		a.alarm.set()
	}
}

func (a *Access) drain(ctx context.Context, feed *fabric.Feed) {
	for {
		m, err := feed.Next(ctx)
		if err != nil {
			return
		}
		for _, c := range m.Changes {
			if Reserved(c.Collection) {
				a.cache.drop(c.Collection, c.Key)
				a.alarm.set()
			}
		}
	}
}

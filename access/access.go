package access

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// TokenLife is how long a token is valid.
const TokenLife = 12 * time.Hour

// AdminTenant is the planet's own tenant unless the first root key names another. No other tenant can have this name.
const AdminTenant = "_mm"

// RootUser is the name of a tenant's first user.
const RootUser = "root"

// The collections of the system fabric that hold what this package knows.
const (
	usersCollection  = reserved.Users
	keysCollection   = reserved.APIKeys
	configCollection = reserved.Config
	rolesCollection  = reserved.Roles

	tenantsCollection = reserved.Tenants
	namesCollection   = reserved.TenantNames
)

// Reserved tells whether a collection is only ever touched by this package.
// No verb may show or change it, whatever fabric it is in.
func Reserved(collection string) bool {
	switch collection {
	case usersCollection, keysCollection, configCollection, rolesCollection, tenantsCollection, namesCollection:
		return true
	}
	return false
}

// Identity is who a request comes from.
type Identity struct {
	Tenant, User string
	KeyID        string // the API key used, empty otherwise
	Scope        string // what a ticket of the user is for, see scope; empty otherwise
	Origin       string // the revocations and the token issuer that a ticket depends on; package api/enduser checks them
	Subject      string // the device, if its ticket or certificate names it; set only for MQTT
	Home         bool   // the tenant is the planet's own; set by Authenticate
	Less         bool   // the credential may do less than its user: a ticket, or an API key with roles or grants of its own
	Monitor      bool   // the API key has RoleMonitor, so it may only read metrics
	// Before, unless 0, gives it the roles that were deployed before this pointer (changeset.SwitchedAt). An action keeps its version
	// that way, also in other scopes. No credential has it.
	Before int64 `json:",omitempty"`
}

// Root tells whether the identity is the first user of its tenant, with all rights of that.
func (i Identity) Root() bool { return i.User == RootUser && !i.Less }

// Admin tells whether the identity runs the planet, with all of its tenants.
func (i Identity) Admin() bool { return i.Home && i.Root() }

// Bearer names who has what is kept for a caller: the user, but each ticket and each limited API key apart.
// All credentials with the same subject have one bearer, so that a device keeps its session when its credential is renewed.
func (i Identity) Bearer() string {
	if i.Subject != "" {
		return i.Tenant + "//" + i.Subject // no user has an empty name
	}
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
	i.Less, i.Before = other.Less, other.Before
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
	// FabricCreations identifies the fabric that has a name now, with one id for each location that created it. No earlier fabric had
	// one of these ids. listed is true for a dropped fabric too. The result must depend only on the directory in System. It may be nil.
	FabricCreations func(tenant, name string) (creations []string, listed bool, err error)
	// Fabric returns this machine's copy of a fabric, which has the deployed roles, or nil. The field may be nil too.
	Fabric func(tenant, name string) *fabric.Fabric
	// Floor returns the feature level that all locations have had. If it is nil, they have the current one.
	Floor func() uint32
	// CheapHashes makes new password hashes at the lowest cost that Argon2 has. It is for tests that create many users.
	CheapHashes bool
}

// Access answers who somebody is. It is safe for concurrent use.
type Access struct {
	rolebook
	clock  env.Clock
	floor  func() uint32          // Config.Floor
	open   string                 // tenant, or empty
	known  atomic.Pointer[string] // what planet found
	hasher *hasher
	pepper [32]byte // keys the memory of checked passwords; differs per start
	alarm  *changeNotifier
	naming waitlock.Mutex // one at a time looks whether an e-mail address is free and takes it
	stop   context.CancelFunc
	done   chan struct{}

	unobserve func()
	verified  verifiedTokens

	functionPasswords *FunctionPasswords

	// NotifyChange ends the contexts of UntilChange, for a change of credentials outside the system fabric. It never blocks.
	NotifyChange func()
}

// Open starts following the system fabric. Close ends that.
func Open(cfg Config) (*Access, error) {
	fabrics := fabricDirectory{cfg.System, random{cfg.Rand}, cfg.FabricCreations}
	a := &Access{rolebook: rolebook{records: records{system: cfg.System}, random: random{cfg.Rand}, fabrics: fabrics, Operations: cfg.Operations, openFabric: cfg.Fabric},
		clock: cfg.Clock, floor: cfg.Floor, alarm: newChangeNotifier(), done: make(chan struct{})}
	if cfg.Fabric == nil {
		a.openFabric = func(_, _ string) *fabric.Fabric { return nil }
	}
	a.hasher, a.NotifyChange = newHasher(a.random), a.alarm.set
	if cfg.CheapHashes {
		a.hasher.memory, a.hasher.passes = 8, 1
	}
	a.functionPasswords = newFunctionPasswords(a.hasher, cfg.Clock)
	if cfg.Open {
		a.open = cfg.OpenTenant
	}
	if cfg.Home != "" {
		a.known.Store(&cfg.Home)
	}
	a.random.fill(a.pepper[:])
	a.cache.reset()
	a.unobserve = cfg.System.Observers().Add(a.invalidate)
	ctx, stop := context.WithCancel(context.Background())
	a.stop = stop
	go func() {
		defer close(a.done)
		a.alarm.run(ctx, a.clock)
	}()
	return a, nil
}

// Close ends the following; it returns when the goroutine is gone.
func (a *Access) Close() {
	a.unobserve()
	a.stop()
	<-a.done
}

// maxSingleDrops bounds the work for one group of commits, because a drop visits all cached rights.
const maxSingleDrops = 8

// invalidate drops from the cache what a group of the system fabric has changed. It runs as part of applying the group, so a request
// that begins when a later write is visible never gets the earlier rights.
func (a *Access) invalidate(r *changelog.Record) {
	if r == nil || !a.dropChanged(r) {
		a.cache.drop("", "")
		a.alarm.set()
	}
}

// dropChanged drops the entries that a record changes, and reports false if they are too many.
func (a *Access) dropChanged(r *changelog.Record) bool {
	if changesFabrics(r) {
		a.cache.drop(reserved.Fabrics, Default)
		a.alarm.set()
	}
	drops := 0
	for i := range r.Transactions {
		for k := range r.Transactions[i].Changes {
			if c := &r.Transactions[i].Changes[k]; Reserved(c.Name) {
				if drops++; drops > maxSingleDrops {
					return false
				}
				a.cache.drop(c.Name, c.Key)
				a.alarm.set()
			}
		}
	}
	return true
}

package access

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Tenant is a customer's account: users, API keys and fabrics that no other tenant sees. All tenants share one installation, called
// the planet. The operator who runs it has a tenant too, the planet's own, which exists from the start. Access.planet returns its
// name.
type Tenant struct {
	Name               string
	Email, DisplayName string
	Plan               string // the name of its service plan, which sets its usage limits
	Active             bool   // credentials of an inactive tenant are refused
	Contact, Metadata  value.Value
	CreatedAt          int64 // Unix milliseconds; zero for the planet's own tenant
	// RootSuspended means that the tenant's user root is locked out, because it has received a replicated write that was meant for an
	// earlier user of that name. It is set only in replies to the operator.
	RootSuspended bool
}

// TenantChange sets the fields that are not nil. Objects are merged, and null removes a member.
type TenantChange struct {
	DisplayName, Plan, Password *string
	Active                      *bool
	Contact, Metadata           *value.Value
}

// Tenancy creates, changes and removes the tenants of a planet.
type Tenancy struct{ access *Access }

// TenancyOf returns the tenants of an Access.
func TenancyOf(a *Access) Tenancy { return Tenancy{a} }

// TenantName derives a tenant name from an e-mail address. Invalid characters become _.
func TenantName(email string) string {
	name := strings.Map(func(r rune) rune {
		if CheckTenant("_"+string(r)) != nil {
			return '_'
		}
		return r
	}, email)
	if name != "" && CheckTenant(name[:1]) != nil {
		name = "_" + name
	}
	return name[:min(len(name), nameMost-len("-100"))] // nameMost is the maximum length; leave room for a suffix that resolves collisions
}

func tenantOf(doc value.Value) Tenant {
	t := Tenant{Name: text(doc, "tenant"), Email: text(doc, "email"), DisplayName: text(doc, "displayName"), Plan: text(doc, "plan"),
		Active: flag(doc, "active"), CreatedAt: number(doc, "createdAt")}
	t.Contact, t.Metadata = objectIn(doc, "contact"), objectIn(doc, "metadata")
	return t
}

func objectIn(doc value.Value, name string) value.Value {
	if v, _ := doc.Get(name); v.Kind() == value.KindObject {
		return v
	}
	return value.Object()
}

func (t *Tenant) document() value.Value {
	return value.Object(field("tenant", value.String(t.Name)), field("email", value.String(t.Email)), field("displayName", value.String(t.DisplayName)),
		field("plan", value.String(t.Plan)), field("active", value.Bool(t.Active)), field("createdAt", value.Int(t.CreatedAt)),
		field("contact", t.Contact), field("metadata", t.Metadata))
}

// find reads a tenant through the cache. It returns nil if there is none.
func (y Tenancy) find(name string) (*Tenant, error) {
	a := y.access
	a.cache.mu.RLock()
	t, generation := a.cache.tenants[name], a.cache.generation
	a.cache.mu.RUnlock()
	if t != nil {
		return t, nil
	}
	doc, found, err := a.read(tenantsCollection, name)
	if err != nil || !found {
		return nil, err
	}
	tenant := tenantOf(doc)
	a.cache.keep(generation, func() { a.cache.tenants[name] = &tenant })
	return &tenant, nil
}

// admits refuses the credentials of inactive and unknown tenants.
func (y Tenancy) admits(tenant string) error {
	a := y.access
	if tenant == a.planet() {
		return nil
	}
	t, err := y.find(tenant)
	if err == nil && (t == nil || !t.Active) {
		err = fmt.Errorf("%w: the tenant does not exist or is not active", ErrUnauthorized)
	}
	return err
}

// gone reports whether a tenant does not exist. Its users may still exist, if
// another location added them during the removal.
func (y Tenancy) gone(tenant string) bool {
	t, err := y.find(tenant)
	return err == nil && t == nil && tenant != y.access.planet()
}

// implicit lists the tenants that have users but did not go through Create. That is how the operator's tenant is recognised.
func (y Tenancy) implicit() ([]string, error) {
	a := y.access
	var all, out []string
	err := a.scan(usersCollection, "", func(doc value.Value) {
		if t := text(doc, "tenant"); len(all) == 0 || all[len(all)-1] != t {
			all = append(all, t)
		}
	})
	for _, name := range all {
		t, findErr := y.find(name)
		if findErr != nil {
			return nil, findErr
		}
		if t == nil || t.CreatedAt == 0 {
			out = append(out, name)
		}
	}
	return out, err
}

// All lists the tenants by name, the planet's own first.
func (y Tenancy) All() ([]Tenant, error) {
	a := y.access
	own, err := y.Get(a.planet())
	if err != nil {
		return nil, err
	}
	out := []Tenant{own}
	err = a.scan(tenantsCollection, "", func(doc value.Value) {
		if t := tenantOf(doc); t.Name != own.Name {
			out = append(out, t)
		}
	})
	return out, err
}

// Get returns a tenant by name.
func (y Tenancy) Get(name string) (Tenant, error) {
	a := y.access
	t, err := y.find(name)
	switch {
	case err != nil:
		return Tenant{}, err
	case t != nil:
		return *t, nil
	case name == a.planet():
		return Tenant{Name: name, Active: true, Contact: value.Object(), Metadata: value.Object()}, nil
	}
	return Tenant{}, fmt.Errorf("%w: %s", ErrTenantNotFound, name)
}

// CheckNew checks that a tenant can be created, and normalises the spelling of its plan.
func (y Tenancy) CheckNew(t *Tenant) error {
	a := y.access
	if err := CheckTenant(t.Name); err != nil {
		return err
	}
	if t.Name == AdminTenant {
		return fmt.Errorf("%w: the name %s is reserved for the operator's tenant", ErrTenantExists, t.Name)
	}
	_, err := y.Get(t.Name)
	if err == nil {
		return fmt.Errorf("%w: %s", ErrTenantExists, t.Name)
	}
	if t.Plan, err = PlansOf(a).CanonicalName(t.Plan); err != nil {
		return err
	}
	return a.freeEmail(t.Email, t.Name, RootUser) // fails if another user has the address
}

// Create creates a tenant and its user root. provision prepares the tenant's resources. It runs after all checks and just before the
// commit, for one tenant at a time.
//
// If two locations created the same name concurrently, replication would merge the two tenants and their data. So the commit also
// writes a reservation: a document of that name which only one location at a time owns and may write. The first owner is the location
// that coordinates cluster membership. A location that takes over the document has received any tenant that an earlier owner created.
func (y Tenancy) Create(ctx context.Context, t Tenant, password string, provision func() error) error {
	a := y.access
	if password == "" {
		return fmt.Errorf("%w: a tenant needs a password for its user root", ErrBadArgument)
	}
	hash, err := a.hasher.hash(ctx, password)
	if err != nil {
		return err
	}
	if err := y.CheckNew(&t); err != nil {
		return err
	}
	if err := a.collections(ctx, tenantsCollection); err != nil { // creates the collection if it is missing
		return err
	}
	// The reservation waits for the network, so it precedes the lock. It also precedes provision, which drops the fabrics of that name.
	reservation, err := reserveTenantName(ctx, a.system, t.Name, a.clock.WallMs())
	if err != nil {
		return err
	}
	a.naming.Lock()
	defer a.naming.Unlock()
	if err := y.CheckNew(&t); err != nil {
		return err
	}
	root := User{Tenant: t.Name, Name: RootUser, Email: t.Email, DisplayName: t.DisplayName, Active: true, Extra: value.Object()}
	t.Active, t.CreatedAt = true, a.clock.WallMs()
	leftovers, err := y.tenantRemovals(t.Name) // left by an earlier tenant of that name
	if err != nil {
		return err
	}
	leftovers = slices.DeleteFunc(leftovers, func(w fabric.Write) bool { return w.Collection == usersCollection && w.Key == t.Name+":"+RootUser })
	if err := y.commitRemovalBatches(ctx, leftovers); err != nil {
		return err
	}
	if err := a.clearRemoved(ctx, tenantsCollection, t.Name); err != nil {
		return err
	}
	if err := provision(); err != nil {
		return err
	}
	// The commit ignores the caller's deadline, because an unknown outcome could leave
	// resources without a tenant. The random id in creationsMember tells this root from earlier users of its name.
	_, err = a.system.Commit(context.WithoutCancel(ctx), fabric.Transaction{Writes: append(reservation,
		fabric.NewWrite(fabric.Insert, tenantsCollection, t.Name, t.document()),
		fabric.NewWrite(fabric.Upsert, usersCollection, t.Name+":"+RootUser, root.document(hash).With(creationsMember, a.random.newCreations())))})
	if fabric.CodeOf(err) == fabric.KeyExists {
		return fmt.Errorf("%w: %s", ErrTenantExists, t.Name)
	}
	return err
}

// RunIfAbsent calls drop if no tenant has the name. This location creates no tenant during the call.
func (y Tenancy) RunIfAbsent(name string, drop func() error) error {
	y.access.naming.Lock()
	defer y.access.naming.Unlock()
	if _, err := y.Get(name); !errors.Is(err, ErrTenantNotFound) {
		return err
	}
	return drop()
}

// Change updates a tenant. The planet's own tenant cannot be deactivated.
func (y Tenancy) Change(ctx context.Context, name string, c TenantChange) (Tenant, error) {
	a := y.access
	t, err := y.Get(name)
	if err != nil {
		return t, err
	}
	if name == a.planet() && c.Active != nil && !*c.Active {
		return t, fmt.Errorf("%w: the planet's own tenant cannot be deactivated", ErrBadArgument)
	}
	if c.Plan != nil {
		plan, err := PlansOf(a).CanonicalName(*c.Plan)
		if err != nil {
			return t, err
		}
		c.Plan = &plan
	}
	if c.Password != nil {
		if _, err := a.ChangeUser(ctx, name, RootUser, UserChange{Password: c.Password}); err != nil {
			return t, err
		}
	}
	patch := []value.Member{field("tenant", value.String(name))}
	set := func(name string, v value.Value, given bool) {
		if given {
			patch = append(patch, field(name, v))
		}
	}
	set("displayName", stringOrNull(c.DisplayName), c.DisplayName != nil)
	set("plan", stringOrNull(c.Plan), c.Plan != nil)
	set("active", value.Bool(c.Active == nil || *c.Active), c.Active != nil || name == a.planet())
	if c.Contact != nil {
		set("contact", *c.Contact, true)
	}
	if c.Metadata != nil {
		set("metadata", *c.Metadata, true)
	}
	op := fabric.Update
	if name == a.planet() { // it was never created, so it may have no record
		op = fabric.UpsertPatch
		if err := a.collections(ctx, tenantsCollection); err != nil { // creates the collection if it is missing
			return t, err
		}
	}
	w := fabric.NewWrite(op, tenantsCollection, name, value.Object(patch...))
	w.KeepNull = false
	if op == fabric.Update {
		err = a.update(ctx, w, fmt.Errorf("%w: %s", ErrTenantNotFound, name))
	} else {
		err = a.commit(ctx, w)
	}
	if err != nil {
		return t, err
	}
	return y.Get(name)
}

// Drop removes a tenant with its users, keys and roles, but not its fabrics.
func (y Tenancy) Drop(ctx context.Context, name string) error {
	a := y.access
	if name == a.planet() {
		return fmt.Errorf("%w: the planet's own tenant cannot be removed", ErrBadArgument)
	}
	if _, err := y.Get(name); err != nil {
		return err
	}
	writes, err := y.tenantRemovals(name)
	if err != nil {
		return err
	}
	if err := y.commitRemovalBatches(ctx, writes); err != nil {
		return err
	}
	if writes, err = y.access.roleStateRemovals(name + ":"); err == nil {
		err = y.access.commitInBatches(ctx, writes)
	}
	if err != nil {
		return err
	}
	return y.commitRemovalBatches(ctx, []fabric.Write{removal(tenantsCollection, name)}) // last, so that an interrupted removal can be retried
}

func stringOrNull(s *string) value.Value {
	if s == nil {
		return value.Null()
	}
	return value.String(*s)
}

// removal returns a write that removes a document if it exists.
func removal(collection, key string) fabric.Write {
	w := fabric.NewWrite(fabric.Remove, collection, key, value.Null())
	w.IgnoreAbsent = true
	return w
}

// tenantRemovals returns the writes that remove the users, keys and roles of a tenant.
func (y Tenancy) tenantRemovals(tenant string) (out []fabric.Write, err error) {
	a := y.access
	for collection, key := range map[string]func(value.Value) string{
		usersCollection: func(doc value.Value) string { return tenant + ":" + text(doc, "user") },
		keysCollection:  func(doc value.Value) string { return tenant + ":" + text(doc, "keyid") },
		rolesCollection: func(doc value.Value) string { return roleKey(tenant, text(doc, "fabric"), text(doc, "role")) },
	} {
		err = a.scan(collection, tenant, func(doc value.Value) { out = append(out, removal(collection, key(doc))) })
		if err != nil {
			return nil, err
		}
	}
	return out, nil
}

// commitRemovalBatches commits removals in batches of bounded size.
func (y Tenancy) commitRemovalBatches(ctx context.Context, writes []fabric.Write) error {
	a := y.access
	for part := range slices.Chunk(writes, 1000) {
		if err := a.commitRemovals(ctx, part); err != nil {
			return err
		}
	}
	return nil
}

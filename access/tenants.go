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

// Tenant is an account of the planet: users, keys and fabrics that no other tenant sees.
type Tenant struct {
	Name               string
	Email, DisplayName string
	Plan               string // a name
	Active             bool   // else its credentials are refused
	Contact, Metadata  value.Value
	CreatedAt          int64 // Unix milliseconds; zero for the planet's own, which nobody made
}

// TenantChange sets what is not nil. Objects are merged, and null removes a member.
type TenantChange struct {
	DisplayName, Plan, Password *string
	Active                      *bool
	Contact, Metadata           *value.Value
}

// Tenancy makes, changes and removes the tenants of a planet.
type Tenancy struct{ access *Access }

// TenancyOf gives the tenants that an Access knows.
func TenancyOf(a *Access) Tenancy { return Tenancy{a} }

// TenantName makes the name of a tenant of an e-mail address: @ and what names cannot have become _.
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
	return name[:min(len(name), nameMost-len("-100"))] // several addresses may begin like this, and get a number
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
	return value.Object(one("tenant", value.String(t.Name)), one("email", value.String(t.Email)), one("displayName", value.String(t.DisplayName)),
		one("plan", value.String(t.Plan)), one("active", value.Bool(t.Active)), one("createdAt", value.Int(t.CreatedAt)),
		one("contact", t.Contact), one("metadata", t.Metadata))
}

// find reads a tenant's record through the cache; nil when there is none.
func (y Tenancy) find(name string) (*Tenant, error) {
	a := y.access
	a.cache.mu.RLock()
	t, turn := a.cache.tenants[name], a.cache.turn
	a.cache.mu.RUnlock()
	if t != nil {
		return t, nil
	}
	doc, found, err := a.read(tenantsCollection, name)
	if err != nil || !found {
		return nil, err
	}
	made := tenantOf(doc)
	a.cache.keep(turn, func() { a.cache.tenants[name] = &made })
	return &made, nil
}

// admits refuses credentials of tenants that are not active, or that there are not. What is left of a tenant that was
// removed while another location changed it lets nobody in.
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

// gone tells whether there is no such tenant. Another location may have added users to it while it was removed.
func (y Tenancy) gone(tenant string) bool {
	t, err := y.find(tenant)
	return err == nil && t == nil && tenant != y.access.planet()
}

// unmade lists the tenants that have users and that nobody made: the planet's own.
func (y Tenancy) unmade() ([]string, error) {
	a := y.access
	var all, out []string
	err := a.scan(usersCollection, "", func(doc value.Value) {
		if t := text(doc, "tenant"); len(all) == 0 || all[len(all)-1] != t {
			all = append(all, t)
		}
	})
	for _, name := range all {
		t, failed := y.find(name)
		if failed != nil {
			return nil, failed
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

// Get describes a tenant.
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

// Free gives an error unless a tenant can be made. The name of its plan is then spelled as the plan's.
func (y Tenancy) Free(t *Tenant) error {
	a := y.access
	if err := CheckTenant(t.Name); err != nil {
		return err
	}
	if t.Name == AdminTenant {
		return fmt.Errorf("%w: the name %s is that of the planet", ErrTenantExists, t.Name)
	}
	_, err := y.Get(t.Name)
	if err == nil {
		return fmt.Errorf("%w: %s", ErrTenantExists, t.Name)
	}
	if t.Plan, err = PlansOf(a).Named(t.Plan); err != nil {
		return err
	}
	return a.freeEmail(t.Email, t.Name, RootUser)
}

// Create makes a tenant with its first user. When two locations make one of the same name at the same time, all that is
// said of it, its password too, is in the end that of the later one. Just before, place makes room for what the tenant will
// have: it is called when nothing is in the way any more, for one tenant at a time.
func (y Tenancy) Create(ctx context.Context, t Tenant, password string, place func() error) error {
	a := y.access
	if password == "" {
		return fmt.Errorf("%w: a tenant needs a password for its user root", ErrBadArgument)
	}
	hash, err := a.hasher.hash(ctx, password)
	if err != nil {
		return err
	}
	if err := a.collections(ctx, tenantsCollection); err != nil {
		return err
	}
	a.naming.Lock()
	defer a.naming.Unlock()
	if err := y.Free(&t); err != nil {
		return err
	}
	root := User{Tenant: t.Name, Name: RootUser, Email: t.Email, DisplayName: t.DisplayName, Active: true, Extra: value.Object()}
	t.Active, t.CreatedAt = true, a.clock.WallMs()
	left, err := y.belongings(t.Name) // to an earlier tenant of that name
	if err != nil {
		return err
	}
	left = slices.DeleteFunc(left, func(w fabric.Write) bool { return w.Collection == usersCollection && w.Key == t.Name+":"+RootUser })
	if err := y.commitAll(ctx, left); err != nil {
		return err
	}
	if err := place(); err != nil {
		return err
	}
	// The caller's deadline does not end this: with its outcome unknown there could be a place without a tenant.
	_, err = a.system.Commit(context.WithoutCancel(ctx), fabric.Transaction{Writes: []fabric.Write{
		fabric.NewWrite(fabric.Insert, tenantsCollection, t.Name, t.document()),
		fabric.NewWrite(fabric.Upsert, usersCollection, t.Name+":"+RootUser, root.document(hash))}})
	if fabric.CodeOf(err) == fabric.KeyExists {
		return fmt.Errorf("%w: %s", ErrTenantExists, t.Name)
	}
	return err
}

// Vacate calls drop if no tenant has the name. None is made meanwhile at this location.
func (y Tenancy) Vacate(name string, drop func() error) error {
	y.access.naming.Lock()
	defer y.access.naming.Unlock()
	if _, err := y.Get(name); !errors.Is(err, ErrTenantNotFound) {
		return err
	}
	return drop()
}

// Change sets some of what is said of a tenant. The planet's own stays active.
func (y Tenancy) Change(ctx context.Context, name string, c TenantChange) (Tenant, error) {
	a := y.access
	t, err := y.Get(name)
	if err != nil {
		return t, err
	}
	if name == a.planet() && c.Active != nil && !*c.Active {
		return t, fmt.Errorf("%w: the planet's own tenant stays active", ErrBadArgument)
	}
	if c.Plan != nil {
		plan, err := PlansOf(a).Named(*c.Plan)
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
	patch := []value.Member{one("tenant", value.String(name))}
	set := func(name string, v value.Value, given bool) {
		if given {
			patch = append(patch, one(name, v))
		}
	}
	set("displayName", textOf(c.DisplayName), c.DisplayName != nil)
	set("plan", textOf(c.Plan), c.Plan != nil)
	set("active", value.Bool(c.Active == nil || *c.Active), c.Active != nil || name == a.planet())
	if c.Contact != nil {
		set("contact", *c.Contact, true)
	}
	if c.Metadata != nil {
		set("metadata", *c.Metadata, true)
	}
	op := fabric.Update
	if name == a.planet() { // nobody has made it, so there may be no record
		op = fabric.UpsertPatch
		if err := a.collections(ctx, tenantsCollection); err != nil {
			return t, err
		}
	}
	w := fabric.NewWrite(op, tenantsCollection, name, value.Object(patch...))
	w.KeepNull = false
	_, err = a.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}})
	switch {
	case fabric.CodeOf(err) == fabric.NotFound:
		return t, fmt.Errorf("%w: %s", ErrTenantNotFound, name)
	case err != nil:
		return t, err
	}
	return y.Get(name)
}

// Drop removes a tenant with its users, keys and roles; not its fabrics.
func (y Tenancy) Drop(ctx context.Context, name string) error {
	a := y.access
	if name == a.planet() {
		return fmt.Errorf("%w: the planet's own tenant cannot be removed", ErrBadArgument)
	}
	if _, err := y.Get(name); err != nil {
		return err
	}
	writes, err := y.belongings(name)
	if err != nil {
		return err
	}
	if err := y.commitAll(ctx, writes); err != nil {
		return err
	}
	return y.commitAll(ctx, []fabric.Write{removal(tenantsCollection, name)}) // last, so that a broken off removal can be repeated
}

func textOf(s *string) value.Value {
	if s == nil {
		return value.Null()
	}
	return value.String(*s)
}

func removal(collection, key string) fabric.Write {
	w := fabric.NewWrite(fabric.Remove, collection, key, value.Null())
	w.IgnoreAbsent = true
	return w
}

// belongings removes the users, keys and roles of a tenant.
func (y Tenancy) belongings(tenant string) (out []fabric.Write, err error) {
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

// commitAll commits writes in parts that are not too large.
func (y Tenancy) commitAll(ctx context.Context, writes []fabric.Write) error {
	a := y.access
	for part := range slices.Chunk(writes, 1000) {
		if _, err := a.system.Commit(ctx, fabric.Transaction{Writes: part}); err != nil {
			return err
		}
	}
	return nil
}

// Package tenants creates, changes and removes tenants and their plans. A tenant is a customer account with its own users and fabrics.
// A plan is a named set of limits, which package metering enforces.
//
// One tenant, the operator, runs the whole installation (the planet). Its user root is the planet's administrator.
package tenants

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/signup"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// Verbs implements the operations on tenants, their plans and sign-up.
type Verbs struct{ service *api.Service }

// Of returns the tenant operations of a service.
func Of(s *api.Service) Verbs { return Verbs{s} }

func (v Verbs) tenancy() access.Tenancy { return access.TenancyOf(v.service.Access()) }

// Tenant describes an account. Change is an update of one, in which nil fields stay unchanged.
type (
	Tenant = access.Tenant
	Change = access.TenantChange
)

// List lists all tenants for the planet's administrator. Other callers get their own tenant, without the operator's notes.
func (v Verbs) List(_ context.Context, c *api.Call) ([]Tenant, error) {
	if c.Identity.Admin() {
		out, err := v.tenancy().All()
		for i := 0; i < len(out) && err == nil; i++ {
			out[i], err = v.forOperator(out[i], nil)
		}
		return out, errcode.OrNil(err)
	}
	own, err := v.tenancy().Get(c.Tenant)
	// A user of the tenant's application, who has no database account, learns only the name and whether the tenant is active.
	if c.Identity.User == access.EndUser {
		own = Tenant{Name: own.Name, Active: own.Active}
	}
	own.Contact, own.Metadata = value.Object(), value.Object()
	return []Tenant{own}, errcode.OrNil(err)
}

// Get describes a tenant to the planet's administrator.
func (v Verbs) Get(_ context.Context, c *api.Call, name string) (Tenant, error) {
	if err := c.RequirePlanetAdmin(); err != nil {
		return Tenant{}, err
	}
	return v.forOperator(v.tenancy().Get(name))
}

// forOperator adds what only the operator is told: whether the tenant's user root is locked out. It passes a non-nil err through.
func (v Verbs) forOperator(t Tenant, err error) (Tenant, error) {
	if err == nil {
		t.RootSuspended, err = v.service.Access().RootSuspended(t.Name)
	}
	return t, errcode.OrNil(err)
}

// LocationWarnings warns if the locations given to Create leave one out. jsC8 takes them as a required argument.
func (v Verbs) LocationWarnings(locations []string) []string {
	for _, l := range v.service.Planet().AllLocations() {
		if len(locations) > 0 && !slices.Contains(locations, l.Name) {
			return []string{"dcList leaves out " + l.Name + ", but a tenant can use every location: give dcList to each fabric"}
		}
	}
	return nil
}

// Create creates a tenant with the user root and the fabric _system. The default name is derived from the e-mail address. A tenant may
// use all locations, so the given ones are only validated.
func (v Verbs) Create(ctx context.Context, c *api.Call, t Tenant, password string, locations []string) (Tenant, error) {
	if err := c.RequirePlanetAdmin(); err != nil {
		return t, err
	}
	if err := v.service.CheckLocations(locations); err != nil {
		return t, err
	}
	if err := api.RefuseIn(v.service.Access().HomeEdition(), edition.TenantLocations, v.LocationWarnings(locations)...); err != nil {
		return t, err
	}
	return v.create(ctx, t, password)
}

// create creates the fabric before the tenant's record, so that a location which has the record also knows the fabric.
func (v Verbs) create(ctx context.Context, t Tenant, password string) (Tenant, error) {
	if t.Name == "" {
		t.Name = access.TenantName(t.Email)
	}
	switch {
	case password == "":
		return t, api.Fail(api.BadParameter, "passwd is missing: the password of the tenant's user root")
	case t.Email != "" && !signup.LooksLikeEmail(t.Email):
		return t, api.Fail(api.BadParameter, "email %s is not an e-mail address", errcode.Quote(t.Email))
	}
	if err := v.tenancy().CheckNew(&t); err != nil {
		return t, api.AsError(err)
	}
	err := v.tenancy().Create(ctx, t, password, func() error {
		// An empty fabric name drops all fabrics of the tenant: here, the remains of an earlier tenant with that name.
		if err := v.service.Planet().DropFabric(ctx, t.Name, ""); err != nil {
			return err
		}
		err := v.service.Planet().CreateFabric(ctx, t.Name, api.FabricSpec{Name: api.SystemFabric, Metadata: value.Object(), Edition: v.service.Access().HomeEdition().OfNewFabrics()})
		if err != nil && api.AsError(err).Code == api.FabricExists { // another location is creating the same tenant
			return nil
		}
		return err
	})
	if err != nil {
		return t, api.AsError(err)
	}
	t, err = v.tenancy().Get(t.Name)
	return t, errcode.OrNil(err)
}

// Change changes a tenant.
func (v Verbs) Change(ctx context.Context, c *api.Call, name string, change Change) (Tenant, error) {
	if err := c.RequirePlanetAdmin(); err != nil {
		return Tenant{}, err
	}
	return v.forOperator(v.tenancy().Change(ctx, name, change))
}

// ChangeWarnings warns of a change that a restart can undo.
func ChangeWarnings(c *api.Call, name string, change Change) []string {
	if name != c.Identity.Tenant {
		return nil
	}
	return api.UserChangeWarnings(c, access.RootUser, api.UserChange{Password: change.Password})
}

// Drop removes a tenant with its fabrics, users and keys. It disables the credentials first, and can be repeated after a failure.
func (v Verbs) Drop(ctx context.Context, c *api.Call, name string) error {
	ctx = fabric.WithReserve(ctx)
	if err := c.RequirePlanetAdmin(); err != nil {
		return err
	}
	if name == v.service.Access().Home() { // Home is the tenant that operates the installation
		return api.Fail(api.Forbidden, "the planet's own tenant cannot be removed")
	}
	fabrics := v.service.Planet().ListFabrics(name)
	inactive := false
	_, err := v.tenancy().Change(ctx, name, Change{Active: &inactive})
	if errors.Is(err, access.ErrTenantNotFound) { // another location may have created fabrics during the removal
		return api.AsError(cmp.Or(v.tenancy().RunIfAbsent(name, func() error { return v.service.Planet().DropFabric(ctx, name, "") }), err))
	}
	if err != nil {
		return api.AsError(err)
	}
	err = v.service.Planet().DropFabric(ctx, name, "")
	if err == nil {
		err = v.tenancy().Drop(ctx, name)
	}
	v.service.ForgetTenant(name, fabrics)
	return errcode.OrNil(err)
}

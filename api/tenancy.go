package api

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/lease"
	"github.com/selvedge-db/selvedge/api/signup"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Tenant describes an account of the planet; TenantChange sets what is not nil.
type (
	Tenant       = access.Tenant
	TenantChange = access.TenantChange
)

func (s *Service) tenancy() access.Tenancy { return access.TenancyOf(s.access) }

// runsPlanet refuses callers that are not the user root of the planet's own tenant.
func runsPlanet(c *Call) error {
	if !c.Identity.Admin() {
		return Fail(Forbidden, "only the user root of the planet's own tenant may do this")
	}
	return nil
}

// Tenants lists all tenants for who runs the planet, else the caller's own, without what the operator notes of it.
func (s *Service) Tenants(_ context.Context, c *Call) ([]Tenant, error) {
	if c.Identity.Admin() {
		out, err := s.tenancy().All()
		return out, orNil(err)
	}
	own, err := s.tenancy().Get(c.Tenant)
	own.Contact, own.Metadata = value.Object(), value.Object()
	return []Tenant{own}, orNil(err)
}

// Tenant describes a tenant to who runs the planet.
func (s *Service) Tenant(_ context.Context, c *Call, name string) (Tenant, error) {
	if err := runsPlanet(c); err != nil {
		return Tenant{}, err
	}
	t, err := s.tenancy().Get(name)
	return t, orNil(err)
}

// CreateTenant makes a tenant with the user root and the fabric _system. Without a name it is made of the e-mail address. A
// tenant may use all locations: those that are given are only looked at.
func (s *Service) CreateTenant(ctx context.Context, c *Call, t Tenant, password string, locations []string) (Tenant, error) {
	if err := runsPlanet(c); err != nil {
		return t, err
	}
	if err := s.knownLocations(locations); err != nil {
		return t, err
	}
	return makeTenant(ctx, s, t, password)
}

// makeTenant makes the fabric first: a location that has the record of a tenant knows what belongs to it.
func makeTenant(ctx context.Context, s *Service, t Tenant, password string) (Tenant, error) {
	if t.Name == "" {
		t.Name = access.TenantName(t.Email)
	}
	switch {
	case password == "":
		return t, Fail(BadParameter, "passwd is missing: the password of the tenant's user root")
	case t.Email != "" && !signup.Plausible(t.Email):
		return t, Fail(BadParameter, "email %s is no e-mail address", quote(t.Email))
	}
	if err := s.tenancy().Free(&t); err != nil {
		return t, AsError(err)
	}
	err := s.tenancy().Create(ctx, t, password, func() error {
		if err := s.planet.DropFabric(ctx, t.Name, ""); err != nil { // what is left of an earlier tenant of that name
			return err
		}
		err := s.planet.CreateFabric(ctx, t.Name, FabricSpec{Name: SystemFabric, Metadata: value.Object()})
		if err != nil && AsError(err).Code == FabricExists { // another location makes the tenant, too
			return nil
		}
		return err
	})
	if err != nil {
		return t, AsError(err)
	}
	t, err = s.tenancy().Get(t.Name)
	return t, orNil(err)
}

// ChangeTenant changes a tenant.
func (s *Service) ChangeTenant(ctx context.Context, c *Call, name string, change TenantChange) (Tenant, error) {
	if err := runsPlanet(c); err != nil {
		return Tenant{}, err
	}
	t, err := s.tenancy().Change(ctx, name, change)
	return t, orNil(err)
}

// DropTenant removes a tenant with its fabrics, users and keys. Its credentials are refused first; when that ends halfway it can
// be done again.
func (s *Service) DropTenant(ctx context.Context, c *Call, name string) error {
	if err := runsPlanet(c); err != nil {
		return err
	}
	if name == s.access.Home() {
		return Fail(Forbidden, "the planet's own tenant cannot be removed")
	}
	fabrics := s.planet.ListFabrics(name)
	no := false
	_, err := s.tenancy().Change(ctx, name, TenantChange{Active: &no})
	if errors.Is(err, access.ErrTenantNotFound) { // there may be fabrics that another location made while it was removed
		return AsError(cmp.Or(s.tenancy().Vacate(name, func() error { return s.planet.DropFabric(ctx, name, "") }), err))
	}
	if err != nil {
		return AsError(err)
	}
	err = s.planet.DropFabric(ctx, name, "")
	if err == nil {
		err = s.tenancy().Drop(ctx, name)
	}
	for _, f := range fabrics {
		s.states.drop(name, f.Name)
		s.functions.logs.drop(name, f.Name)
	}
	theirs := func(o lease.Owner) bool { return o.Tenant == name }
	s.cursors.Evict(theirs)
	s.transactions.Evict(theirs)
	s.jobs.Evict(theirs)
	return orNil(err)
}

// arriveEvery is how often is looked whether a fabric has come.
const arriveEvery = 20 * time.Millisecond

// systemOf waits for the fabric _system of a tenant other than the planet's, which comes to each location just behind the tenant.
func systemOf(ctx context.Context, s *Service, c *Call, e *Envelope) (*fabric.Fabric, error) {
	tenant := c.Tenant
	for {
		if err := route(ctx, s, c, e); err != nil { // this location may have started to copy the fabric since the first check
			return nil, err
		}
		f, err := s.planet.Fabric(tenant, SystemFabric)
		if err == nil && f.Here() {
			return f, nil
		}
		if _, unknown := s.tenancy().Get(tenant); unknown != nil {
			return nil, cmp.Or(err, unknown)
		}
		if err := pauseForSystem(ctx, s, tenant); err != nil {
			return nil, err
		}
	}
}

// pauseForSystem waits between two checks for a tenant's fabric _system. It fails when ctx ends.
func pauseForSystem(ctx context.Context, s *Service, tenant string) error {
	if env.Sleep(ctx, s.clock, arriveEvery) != nil {
		return Fail(ReadOnly, "tenant %s is new at this location, and its fabric _system is still on the way", quote(tenant))
	}
	return nil
}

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

// requirePlanetAdmin refuses callers that are not the user root of the planet's own tenant.
func requirePlanetAdmin(c *Call) error {
	if !c.Identity.Admin() {
		return Fail(Forbidden, "only the user root of the planet's own tenant may do this")
	}
	return nil
}

// Tenants lists all tenants for the planet's administrator. Other callers get their own tenant, without the operator's notes.
func (s *Service) Tenants(_ context.Context, c *Call) ([]Tenant, error) {
	if c.Identity.Admin() {
		out, err := s.tenancy().All()
		return out, orNil(err)
	}
	own, err := s.tenancy().Get(c.Tenant)
	if c.Identity.User == access.EndUser {
		own = Tenant{Name: own.Name, Active: own.Active}
	}
	own.Contact, own.Metadata = value.Object(), value.Object()
	return []Tenant{own}, orNil(err)
}

// Tenant describes a tenant to the planet's administrator.
func (s *Service) Tenant(_ context.Context, c *Call, name string) (Tenant, error) {
	if err := requirePlanetAdmin(c); err != nil {
		return Tenant{}, err
	}
	t, err := s.tenancy().Get(name)
	return t, orNil(err)
}

// CreateTenant creates a tenant with the user root and the fabric _system. The default name is derived from the e-mail address. A tenant may
// use all locations, so the given ones are only validated.
func (s *Service) CreateTenant(ctx context.Context, c *Call, t Tenant, password string, locations []string) (Tenant, error) {
	if err := requirePlanetAdmin(c); err != nil {
		return t, err
	}
	if err := knownLocations(s.planet, locations); err != nil {
		return t, err
	}
	return makeTenant(ctx, s, t, password)
}

// makeTenant creates the fabric before the record, so that a location which has the record also knows the fabric.
func makeTenant(ctx context.Context, s *Service, t Tenant, password string) (Tenant, error) {
	if t.Name == "" {
		t.Name = access.TenantName(t.Email)
	}
	switch {
	case password == "":
		return t, Fail(BadParameter, "passwd is missing: the password of the tenant's user root")
	case t.Email != "" && !signup.Plausible(t.Email):
		return t, Fail(BadParameter, "email %s is not an e-mail address", quote(t.Email))
	}
	if err := s.tenancy().CheckNew(&t); err != nil {
		return t, AsError(err)
	}
	err := s.tenancy().Create(ctx, t, password, func() error {
		if err := s.planet.DropFabric(ctx, t.Name, ""); err != nil { // removes the remains of an earlier tenant with that name
			return err
		}
		err := s.planet.CreateFabric(ctx, t.Name, FabricSpec{Name: SystemFabric, Metadata: value.Object()})
		if err != nil && AsError(err).Code == FabricExists { // another location is creating the same tenant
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
	if err := requirePlanetAdmin(c); err != nil {
		return Tenant{}, err
	}
	t, err := s.tenancy().Change(ctx, name, change)
	return t, orNil(err)
}

// DropTenant removes a tenant with its fabrics, users and keys. It disables the credentials first, and can be repeated after a failure.
func (s *Service) DropTenant(ctx context.Context, c *Call, name string) error {
	if err := requirePlanetAdmin(c); err != nil {
		return err
	}
	if name == s.access.Home() {
		return Fail(Forbidden, "the planet's own tenant cannot be removed")
	}
	fabrics := s.planet.ListFabrics(name)
	inactive := false
	_, err := s.tenancy().Change(ctx, name, TenantChange{Active: &inactive})
	if errors.Is(err, access.ErrTenantNotFound) { // another location may have created fabrics during the removal
		return AsError(cmp.Or(s.tenancy().Vacate(name, func() error { return s.planet.DropFabric(ctx, name, "") }), err))
	}
	if err != nil {
		return AsError(err)
	}
	err = s.planet.DropFabric(ctx, name, "")
	if err == nil {
		err = s.tenancy().Drop(ctx, name)
	}
	for _, f := range withRegions(fabrics) {
		s.states.drop(name, f)
		s.functions.dropLog(name, f)
	}
	ofTenant := func(o lease.Owner) bool { return o.Tenant == name }
	s.cursors.Evict(ofTenant)
	s.transactions.Evict(ofTenant)
	s.jobs.Evict(ofTenant)
	return orNil(err)
}

// systemPollInterval is the time between two checks for a tenant's fabric _system.
const systemPollInterval = 20 * time.Millisecond

// awaitSystemFabric waits for the fabric _system of a tenant, which reaches each location shortly after the tenant's record.
func awaitSystemFabric(ctx context.Context, s *Service, c *Call, e *Envelope) (*fabric.Fabric, error) {
	tenant := c.Tenant
	for {
		if err := route(ctx, s, c, e); err != nil { // this location may have started to copy the fabric since the first check
			return nil, err
		}
		f, err := s.planet.Fabric(tenant, SystemFabric)
		if err == nil && f.Here() {
			return f, nil
		}
		if _, tenantErr := s.tenancy().Get(tenant); tenantErr != nil {
			return nil, cmp.Or(err, tenantErr)
		}
		if err := pauseForSystem(ctx, s, tenant); err != nil {
			return nil, err
		}
	}
}

// pauseForSystem waits between two checks for a tenant's fabric _system. It fails when ctx ends.
func pauseForSystem(ctx context.Context, s *Service, tenant string) error {
	if env.Sleep(ctx, s.clock, systemPollInterval) != nil {
		return Fail(ReadOnly, "tenant %s is new at this location, and its fabric _system is still on the way", quote(tenant))
	}
	return nil
}

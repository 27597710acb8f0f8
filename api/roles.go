package api

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/value"
)

// Holder is a user or an API key.
type Holder = access.Holder

// HolderOf names a user or API key of the call's tenant.
func (c *Call) HolderOf(name string, key bool) Holder {
	return Holder{Tenant: c.Tenant, Name: name, Key: key}
}

// administers refuses callers that do not administer a fabric of the call's tenant.
func (s *Service) administers(c *Call, fabric string) error {
	rights, err := s.access.Rights(c.Identity, fabric)
	if err != nil {
		return AsError(err)
	}
	if !rights.Fabric().Has(policy.Admin) {
		return Fail(Forbidden, "this takes the right admin to the fabric %s", quote(fabric))
	}
	return nil
}

// owns tells whether a holder is the caller: the user, an API key of the user, or the key that the caller came with.
func (s *Service) owns(c *Call, h Holder) bool {
	id := &c.Identity
	switch {
	case h.Tenant != id.Tenant:
		return false
	case !h.Key:
		return h.Name == id.User && id.Scope == ""
	case h.Name == id.KeyID:
		return true
	}
	k, err := s.access.Key(h.Tenant, h.Name)
	return err == nil && k.User == id.User && !id.Less
}

// Roles lists the roles of the fabric.
func (s *Service) Roles(_ context.Context, c *Call) ([]Role, error) {
	if err := s.administers(c, c.FabricName); err != nil {
		return nil, err
	}
	stored, err := s.access.Roles(c.Tenant, c.FabricName)
	if err != nil {
		return nil, AsError(err)
	}
	return reviewRoles(s, c, stored...)
}

// Role describes a role of the fabric.
func (s *Service) Role(_ context.Context, c *Call, name string) (Role, error) {
	if err := s.administers(c, c.FabricName); err != nil {
		return Role{}, err
	}
	stored, err := s.access.Role(c.Tenant, c.FabricName, name)
	if err != nil {
		return Role{}, AsError(err)
	}
	reviewed, err := reviewRoles(s, c, stored)
	if err != nil {
		return Role{}, err
	}
	return reviewed[0], nil
}

// SetRole makes or replaces a role of the fabric. It refuses a role with a restriction that cannot work.
func (s *Service) SetRole(ctx context.Context, c *Call, name string, rules value.Value) (Role, error) {
	if err := s.administers(c, c.FabricName); err != nil {
		return Role{}, err
	}
	role := access.Role{Name: name, Rules: rules}
	reviewed, err := reviewRoles(s, c, role)
	if err != nil {
		return Role{}, err
	}
	if defects := reviewed[0].Defects; len(defects) > 0 {
		return Role{}, AsError(fmt.Errorf("%w: %s", access.ErrBadArgument, defects[0]))
	}
	if err := s.access.SetRole(ctx, c.Tenant, c.FabricName, role); err != nil {
		return Role{}, AsError(err)
	}
	return s.Role(ctx, c, name)
}

// DropRole removes a role of the fabric that nobody has.
func (s *Service) DropRole(ctx context.Context, c *Call, name string) error {
	if err := s.administers(c, c.FabricName); err != nil {
		return err
	}
	return orNil(s.access.DropRole(ctx, c.Tenant, c.FabricName, name))
}

// RolesOf names the roles of a user or API key in the fabric. Free is true for one that has neither roles nor grants
// anywhere, and may do everything.
func (s *Service) RolesOf(_ context.Context, c *Call, h Holder) (roles []string, free bool, err error) {
	if !s.owns(c, h) {
		if err := s.administers(c, c.FabricName); err != nil {
			return nil, false, err
		}
	}
	roles, _, err = s.access.RolesOf(h, c.FabricName)
	if err != nil {
		return nil, false, AsError(err)
	}
	limited, err := s.access.Limited(h)
	return roles, !limited, orNil(err)
}

// SetRoles gives a user or API key exactly these roles in the fabric. The first ones take away what the holder could do in
// all other fabrics, so that only root gives them.
func (s *Service) SetRoles(ctx context.Context, c *Call, h Holder, roles []string) error {
	if err := s.administers(c, c.FabricName); err != nil {
		return err
	}
	if err := s.freeing(c, h, false); err != nil {
		return err
	}
	return orNil(s.access.SetRoles(ctx, h, c.FabricName, roles))
}

// freeing refuses callers other than root who would limit somebody that may do everything, or let somebody do everything: a
// holder without roles does when its last grant is cleared.
func (s *Service) freeing(c *Call, h Holder, clears bool) error {
	limited, err := s.access.Limited(h)
	if err != nil {
		return AsError(err)
	}
	_, roles, err := s.access.RolesOf(h, c.FabricName)
	switch {
	case err != nil:
		return AsError(err)
	case c.Identity.Root():
		return nil
	case !limited:
		return Fail(Forbidden, "%s has no roles yet and may do everything in all fabrics; only the user root may take that away", h)
	case clears && !roles:
		return Fail(Forbidden, "%s has access levels alone, and may do everything without them; only the user root may clear one: set another level", h)
	}
	return nil
}

// Free takes all roles and grants from a user or API key, in all fabrics, which may do everything then.
func (s *Service) Free(ctx context.Context, c *Call, h Holder) error {
	if err := root(c); err != nil {
		return err
	}
	return orNil(s.access.Free(ctx, h))
}

// Ticket is a bearer token that lets others do something in a fabric for a while. Expires is in Unix seconds.
type Ticket struct {
	Text    string
	Expires int64
}

// TicketWish is what a ticket is to allow. Without roles it is what the caller may do in the fabric; zero seconds are the
// default.
type TicketWish struct {
	Roles      []string
	Attributes value.Value
	Seconds    int
}

// Ticket makes a ticket for the fabric of the call.
func (s *Service) Ticket(ctx context.Context, c *Call, e *Envelope, w TicketWish) (Ticket, error) {
	if c.Tenant != c.Identity.Tenant {
		return Ticket{}, Fail(Forbidden, "a ticket is for a fabric of the caller's own tenant")
	}
	life := access.ScopeLife
	if w.Seconds != 0 {
		life = time.Duration(w.Seconds) * time.Second
	}
	scope := access.Scope{Fabric: c.FabricName, Roles: w.Roles, Attributes: w.Attributes}
	text, expires, err := s.access.Delegate(ctx, e.Authorization, e.Local, scope, life)
	return Ticket{text, expires.Unix()}, orNil(err)
}

package access

import (
	"fmt"
	"strings"
	"time"
)

// The people who use an application (end users) have no user record in the database. They present a token from an external identity provider,
// or a ticket: a short-lived token that the application's server-side functions can issue. Their permissions come from a Scope, which names
// one fabric, roles in it, and attributes that the rules of those roles can test.

// EndUser is the Identity.User of every end user. No database user can have this name, so such an identity inherits nothing from a user
// record, and releases without end users refuse it.
const EndUser = "(end user)"

// ScopedEndUser describes an end user who has exactly the roles and attributes of a scope. The attribute "user" names the person.
type ScopedEndUser struct {
	Tenant string
	Scope  Scope
}

// Identify returns the identity of the end user. Less marks it as a restricted credential, and Home is set if its tenant is the one that
// operates the installation (a.planet). It fails if the attributes are invalid or the tenant is suspended.
func (v ScopedEndUser) Identify(a *Access) (Identity, error) {
	if err := checkAttributes(v.Scope.Attributes); err != nil {
		return Identity{}, err
	}
	id := Identity{Tenant: v.Tenant, User: EndUser, Scope: v.Scope.String(), Origin: v.Scope.Origin, Home: v.Tenant == a.planet(), Less: true}
	if len(id.Scope) > maxScopeBytes {
		return Identity{}, fmt.Errorf("%w: roles and attributes have %d bytes; the limit is %d", ErrBadArgument, len(id.Scope), maxScopeBytes)
	}
	return id, id.CheckTenant(a)
}

// CheckTenant fails if the identity's tenant does not exist or is suspended.
func (i Identity) CheckTenant(a *Access) error {
	_, err := a.alive(i.Tenant, RootUser)
	return err
}

// SignUntil returns a bearer credential for the identity.
func (i Identity) SignUntil(a *Access, expires time.Time) (string, error) {
	s, err := a.signer()
	if err != nil {
		return "", err
	}
	return s.token(i, expires)
}

// IsTicket reports whether the credential is a ticket for a fabric or a provider token.
func (i Identity) IsTicket() bool {
	return i.Scope != "" && !strings.HasPrefix(i.Subject, certificatePrefix)
}

// TicketScope decodes the scope of a ticket.
func (i Identity) TicketScope() (Scope, error) { return parseScope(i.Scope) }

// Subject returns the attribute "user", or "" if the scope has none.
func (s Scope) Subject() string { return strings.TrimPrefix(ticketSubject(s.Attributes), TicketPrefix) }

// endUserEntitlements takes the roles and attributes from the scope alone, because an end user has no user record.
func endUserEntitlements(id Identity, fabric string) (entitlements, error) {
	s, err := parseScope(id.Scope)
	if err != nil || s.Fabric != fabric {
		return entitlements{}, err
	}
	return entitlements{roles: s.Roles, omittedRoles: s.omitted, attributes: s.Attributes}, nil
}

package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/value"
)

// The default and maximum lifetime of a ticket for a fabric. A ticket is a short-lived signed token, usually for a browser or device.
const (
	DefaultScopeLifetime = 15 * time.Minute
	MaxScopeLifetime     = 24 * time.Hour
)

// maxScopeBytes lets a ticket fit into a URL.
const maxScopeBytes = 4 << 10

// Scope limits a ticket to roles of one fabric, and adds attributes.
type Scope struct {
	Fabric     string
	Roles      []string    // nil means all the issuer's rights there
	Attributes value.Value // an object, or null
	// Origin names the revocations and the token issuer that the ticket depends on. String omits it, so that a renewed ticket
	// identifies the same caller (Identity.Bearer).
	Origin string

	omitted []string // roles that an end user has left out of a derived ticket; their denials still apply
}

// String encodes the scope as canonical JSON, as stored in tickets.
func (s Scope) String() string {
	members := []value.Member{field("fabric", value.String(s.Fabric))}
	if s.Roles != nil {
		members = append(members, field(rolesMember, stringArray(s.Roles)))
	}
	if len(s.omitted) > 0 {
		members = append(members, field("omitted", stringArray(s.omitted)))
	}
	if s.Attributes.Len() > 0 {
		members = append(members, field(attributesMember, s.Attributes))
	}
	return value.Object(members...).String()
}

func parseScope(text string) (Scope, error) {
	v, err := value.Parse([]byte(text), value.DefaultLimits)
	if err != nil {
		return Scope{}, fmt.Errorf("%w: the scope of the ticket: %w", ErrUnauthorized, err)
	}
	var s Scope
	fabric, _ := v.Get("fabric")
	if roles, ok := v.Get(rolesMember); ok {
		s.Roles = stringList(roles)
	}
	if omitted, ok := v.Get("omitted"); ok {
		s.omitted = stringList(omitted)
	}
	s.Fabric = fabric.Str()
	s.Attributes, _ = v.Get(attributesMember)
	return s, nil
}

// Delegate signs a ticket for a fabric: a bearer token with a subset of its issuer's rights
// there. The ticket expires after life, or with the credential that issued it. local means that the client is on this machine
// and is not a web page of another site; see Authenticate.
func (a *Access) Delegate(ctx context.Context, header string, local bool, s Scope, life time.Duration) (text string, expires time.Time, err error) {
	id, err := a.Authenticate(ctx, header, local)
	if err != nil {
		return "", expires, err
	}
	if life < time.Second || life > MaxScopeLifetime {
		return "", expires, fmt.Errorf("%w: a ticket is good for 1 second to %d", ErrBadArgument, int(MaxScopeLifetime.Seconds()))
	}
	if s, err = a.checkScope(id, s); err != nil {
		return "", expires, err
	}
	id.Scope, id.Less = s.String(), true // Less: the ticket may have fewer rights than its user
	id.Origin = cmp.Or(s.Origin, id.Origin)
	if len(id.Scope) > maxScopeBytes {
		return "", expires, fmt.Errorf("%w: roles and attributes have %d bytes, at most %d", ErrBadArgument, len(id.Scope), maxScopeBytes)
	}
	sign, err := a.signer()
	if err != nil {
		return "", expires, err
	}
	if expires, err = sign.capExpiry(header, sign.now().Add(life)); err != nil {
		return "", expires, err
	}
	text, err = sign.token(id, expires)
	return text, expires, err
}

// checkScope returns the scope of a new ticket, or an error if the issuer may not grant it.
// An administrator of the fabric may grant any roles and attributes, and other issuers only
// their own roles. If the issuer's credential is itself a ticket, the new one inherits that ticket's scope.
func (b *rolebook) checkScope(id Identity, s Scope) (Scope, error) {
	if !s.Attributes.IsNull() {
		if err := checkAttributes(s.Attributes); err != nil {
			return s, err
		}
	}
	for _, name := range s.Roles {
		if _, err := b.Role(id.Tenant, s.Fabric, name); err != nil {
			return s, err
		}
	}
	entitled, err := b.entitlementsOf(id, s.Fabric)
	if err != nil {
		return s, err
	}
	admin, err := b.isFabricAdmin(id.Tenant, s.Fabric, entitled)
	if err != nil {
		return s, err
	}
	if !admin {
		if s.Attributes.Len() > 0 {
			return s, fmt.Errorf("%w: only an administrator of the fabric may set the attributes of a ticket", ErrForbidden)
		}
		for _, name := range s.Roles {
			if !slices.Contains(entitled.roles, name) {
				return s, fmt.Errorf("%w: the role %s", ErrForbidden, name)
			}
		}
	}
	if id.Scope == "" {
		return s, nil
	}
	parent, err := parseScope(id.Scope)
	if s.Roles == nil {
		s.Roles = parent.Roles
	}
	// An end user has no user record, only a token. Record the roles that it leaves out, so that it cannot shed their denials.
	if id.User == EndUser {
		s.omitted = slices.DeleteFunc(slices.Concat(parent.omitted, parent.Roles), func(name string) bool { return slices.Contains(s.Roles, name) })
	}
	s.Attributes = overlay(parent.Attributes, s.Attributes)
	if err == nil && s.Fabric != parent.Fabric {
		err = fmt.Errorf("%w: the ticket is for the fabric %s", ErrForbidden, parent.Fabric)
	}
	return s, err
}

package access

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/value"
)

// A backend wants a browser to query the database directly, but must not give it its own API key. It asks for a ticket instead: a
// short-lived JWT that is valid in one fabric, for example with only the role "customer" and the attribute {"id": 42}. The rules of a role
// can refer to such attributes, to select the documents that the holder may access.

// The default and maximum lifetime of a ticket.
const (
	DefaultScopeLifetime = 15 * time.Minute
	MaxScopeLifetime     = 24 * time.Hour
)

// maxScopeBytes lets a ticket fit into a URL.
const maxScopeBytes = 4 << 10

// Scope is the claim of a ticket that says what its holder may do.
type Scope struct {
	Fabric     string
	Roles      []string    // nil means all the rights that the requester of the ticket has in the fabric
	Attributes value.Value // an object, or null
	// Origin is opaque here. Package api/enduser uses it to check the ticket against revocations and the trusted identity providers.
	// String omits it, because that text identifies the caller (Identity.Bearer) and must stay the same when a ticket is renewed.
	Origin string

	// omitted lists the roles that were given up when this ticket was derived from another. Their deny rules still apply.
	omitted []string
}

// String encodes the scope as canonical JSON, as stored in tickets.
func (s Scope) String() string {
	members := append(make([]value.Member, 0, 4), field("fabric", value.String(s.Fabric)))
	if s.Roles != nil {
		members = append(members, field(rolesMember, stringArray(s.Roles)))
	}
	if len(s.omitted) > 0 {
		members = append(members, field("omitted", stringArray(s.omitted)))
	}
	if s.Attributes.Len() > 0 {
		members = append(members, field(attributesMember, s.Attributes))
	}
	return string(value.AppendJSON(make([]byte, 0, 128), value.Object(members...))) // each call of a function comes here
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

// Delegate issues a ticket with a subset of the rights of the credential in authorization, an HTTP Authorization header. The ticket
// expires after lifetime, or with that credential if that is sooner. local is passed to Authenticate: it means that the client is on this
// machine and is not a web page of another site.
func (a *Access) Delegate(ctx context.Context, authorization string, local bool, s Scope,
	lifetime time.Duration) (text string, expires time.Time, err error) {
	id, err := a.Authenticate(ctx, authorization, local)
	if err != nil {
		return "", expires, err
	}
	if lifetime < time.Second || lifetime > MaxScopeLifetime {
		return "", expires, fmt.Errorf("%w: a ticket's lifetime must be 1 to %d seconds", ErrBadArgument, int(MaxScopeLifetime.Seconds()))
	}
	if s, err = a.checkScope(id, s); err != nil {
		return "", expires, err
	}
	id.Scope = s.String()
	id.Less = true // the ticket may have fewer rights than its user
	id.Origin = cmp.Or(s.Origin, id.Origin)
	if len(id.Scope) > maxScopeBytes {
		return "", expires, fmt.Errorf("%w: roles and attributes have %d bytes; the limit is %d", ErrBadArgument, len(id.Scope), maxScopeBytes)
	}
	sign, err := a.signer()
	if err != nil {
		return "", expires, err
	}
	if expires, err = sign.capExpiry(authorization, sign.now().Add(lifetime)); err != nil {
		return "", expires, err
	}
	text, err = sign.token(id, expires)
	return text, expires, err
}

// checkScope returns the scope of a new ticket, or an error if the requester, id, may not grant s. An administrator of the fabric may
// grant any roles and attributes, and other requesters only their own roles. If the requester's credential is itself a ticket, the new one
// must be for the same fabric, and inherits the attributes and, unless s lists some, the roles.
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
	if holdsTicket := id.Scope != ""; !holdsTicket {
		return s, nil
	}
	parent, err := parseScope(id.Scope)
	if s.Roles == nil {
		s.Roles = parent.Roles
	}
	// An application's end user has no account in the database, so only its token says which roles it has. Record those that it gives up,
	// or it could escape a role's deny rules by asking for a ticket without that role.
	if id.User == EndUser {
		s.omitted = slices.DeleteFunc(slices.Concat(parent.omitted, parent.Roles), func(name string) bool { return slices.Contains(s.Roles, name) })
	}
	s.Attributes = overlay(parent.Attributes, s.Attributes)
	if err == nil && s.Fabric != parent.Fabric {
		err = fmt.Errorf("%w: the ticket is for the fabric %s", ErrForbidden, parent.Fabric)
	}
	return s, err
}

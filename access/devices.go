package access

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// The prefixes of Identity.Subject.
const (
	TicketPrefix      = "ticket/"
	certificatePrefix = "certificate/"
)

// DeviceTicket is a ticket (a short-lived JWT that is limited to one fabric) that a device has sent as its password. Nothing in
// it is trustworthy until Identify succeeds.
type DeviceTicket struct {
	Fabric  string
	Expires time.Time

	claims    claims
	subject   string
	signed    string // the JWT's header and payload, which the signature covers
	signature []byte
}

// ParseDeviceTicket returns nil for a password that does not have the form of a ticket for a fabric.
func ParseDeviceTicket(password string) *DeviceTicket {
	t, parser := &DeviceTicket{}, jwt.NewParser()
	_, parts, err := parser.ParseUnverified(password, &t.claims)
	if err != nil || t.claims.Issuer != scopedIssuer || t.claims.ExpiresAt == nil {
		return nil
	}
	scope, err := parseScope(t.claims.Scope)
	if err != nil {
		return nil
	}
	if t.signature, err = parser.DecodeSegment(parts[2]); err != nil {
		return nil
	}
	t.Fabric, t.Expires, t.signed = scope.Fabric, t.claims.ExpiresAt.Time, password[:strings.LastIndexByte(password, '.')]
	t.subject = ticketSubject(scope.Attributes)
	return t
}

// ticketSubject derives Identity.Subject from the attribute "user", which only an administrator of the fabric can set. An integer is written
// in decimal, as in the MQTT topic patterns of roles.
func ticketSubject(attributes value.Value) string {
	user, _ := attributes.Get("user")
	switch user.Kind() {
	case value.KindString:
		if user.Str() != "" {
			return TicketPrefix + user.Str()
		}
	case value.KindNumber:
		if n, whole := user.Int64(); whole {
			return TicketPrefix + strconv.FormatInt(n, 10)
		}
	}
	return ""
}

// Identify checks the signature of the ticket, and that the credential which issued it is still valid. The caller checks Expires.
func (t *DeviceTicket) Identify(a *Access) (Identity, error) {
	s, err := a.signer()
	if err != nil {
		return Identity{}, err
	}
	if err := jwt.SigningMethodHS256.Verify(t.signed, t.signature, s.secret); err != nil {
		return Identity{}, fmt.Errorf("%w: the ticket is not from this planet: %w", ErrUnauthorized, err)
	}
	id, err := s.current(&t.claims)
	id.Home, id.Subject = err == nil && id.Tenant == a.planet(), t.subject // Home: the tenant is the operator's
	return id, err
}

// CertificateHolder is the owner of a verified client certificate. It has the rights of a ticket that the user root has issued.
type CertificateHolder struct {
	Tenant  string // empty for the tenant of the installation's operator
	Scope   string // Scope.String of a scope that names roles
	Subject string
}

// Identify returns the identity of the certificate's owner, marked as having fewer rights than root (Less). It fails if the
// tenant does not exist or is suspended.
func (h *CertificateHolder) Identify(a *Access) (Identity, error) {
	tenant := cmp.Or(h.Tenant, a.planet())
	if _, err := a.alive(tenant, RootUser); err != nil {
		return Identity{}, err
	}
	return Identity{Tenant: tenant, User: RootUser, Scope: h.Scope, Subject: certificatePrefix + h.Subject, Home: tenant == a.planet(), Less: true}, nil
}

// HasTopicRoles reports whether the system fabric has a role with MQTT topic patterns. A version below feature.Topics would refuse every request
// of a caller with such a role.
func HasTopicRoles(system *fabric.Fabric) (found bool, err error) {
	r := records{system: system}
	err = r.scan(rolesCollection, "", func(doc value.Value) {
		role, invalid := policy.ParseRole(roleOf(doc).Rules)
		found = found || invalid == nil && role.HasTopics()
	})
	return found, err
}

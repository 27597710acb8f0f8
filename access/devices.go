package access

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/selvedge-db/selvedge/value"
)

// A device, such as a sensor that connects over MQTT, needs no user account. It can log in with a short-lived JWT (a ticket) that a user
// has issued for it, or with a TLS client certificate. This file turns either into the Identity under which its requests are authorized.

// Identity.Subject is the name of a device. Its prefix says which kind of credential gave the name.
const (
	TicketPrefix      = "ticket/"
	certificatePrefix = "certificate/"
)

// DeviceTicket is a ticket for one fabric that a device has sent as its password. Nothing in it is trustworthy until Identify succeeds.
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

// ticketSubject returns the device's name, or "" if the ticket gives none. A ticket carries custom attributes, and the name is in
// "user", which only an administrator of the fabric can set. An integer is written in decimal, as in the MQTT topic patterns of roles.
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
	// This fails if the issuer's password or API key has changed since the ticket was signed.
	id, err := s.current(&t.claims)
	isOperatorTenant := err == nil && id.Tenant == a.planet()
	id.Home, id.Subject = isOperatorTenant, t.subject
	return id, err
}

// CertificateHolder is a device whose client certificate the caller has verified. It acts as its tenant's root user, limited by Scope.
type CertificateHolder struct {
	Tenant  string // empty for the tenant of the installation's operator
	Scope   string // the fabric and the roles that the device may use, encoded by Scope.String
	Subject string // the device's name, without the prefix
}

// Identify returns the identity of the device. It fails if the tenant does not exist or is suspended.
func (h *CertificateHolder) Identify(a *Access) (Identity, error) {
	tenant := cmp.Or(h.Tenant, a.planet())
	if _, err := a.alive(tenant, RootUser); err != nil {
		return Identity{}, err
	}
	isOperatorTenant := tenant == a.planet()
	return Identity{
		Tenant: tenant, User: RootUser, Scope: h.Scope, Subject: certificatePrefix + h.Subject, Home: isOperatorTenant,
		Less: true, // fewer rights than User has
	}, nil
}

// Package credential has the credentials with which devices sign in to MQTT besides passwords and API keys: tickets and client certificates.
// A ticket is a short-lived token that Selvedge has signed.
//
// Both stand for roles and attributes in one fabric, and both expire. The expiry is checked only when a Device is created; the MQTT
// gateway then closes the connection once the credential expires. Identify checks everything else on each call. So a connection's
// MQTT last will is still published if its credential has expired, but not if it was revoked.
//
// Errors wrap access.ErrUnauthorized.
package credential

import (
	"context"
	"fmt"
	"time"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/issuer"
)

// Device is the credential of one connection. It is safe for concurrent use.
type Device struct {
	Fabric  string
	Expires time.Time
	Token   string // an identity provider's token, which package api/enduser verifies in place of Identify

	identify    func(*access.Access) (access.Identity, error)
	certificate *certificate // nil for a ticket
	proof       Proof
}

// Ticket returns the credential for a password that has the form of a ticket, and nil for any other.
func Ticket(password string, now time.Time) *Device {
	t := access.ParseDeviceTicket(password)
	switch {
	case t == nil:
		return nil
	case !now.Before(t.Expires):
		return rejectedDevice("the ticket has expired: request a new one")
	}
	return &Device{Fabric: t.Fabric, Expires: t.Expires, identify: t.Identify, proof: Proof{Ticket: password}}
}

// ProviderToken returns the credential for a password that has the form of an identity provider's token, and nil for any other.
func ProviderToken(password, fabric string, now time.Time) *Device {
	if !issuer.IsToken(password) {
		return nil
	}
	t, err := issuer.ParseToken(password, now)
	switch {
	case err != nil:
		return rejectedDevice("%v", err)
	case !now.Before(t.Expires):
		return rejectedDevice("the token has expired: get a new one from its provider")
	}
	return &Device{Fabric: fabric, Expires: t.Expires, Token: password, proof: Proof{Token: password}}
}

// rejectedDevice returns a credential that always fails, so that the request path reports and audits it like any other.
func rejectedDevice(format string, args ...any) *Device {
	err := unauthorized(format, args...)
	return &Device{identify: func(*access.Access) (access.Identity, error) { return access.Identity{}, err }}
}

func unauthorized(format string, args ...any) error {
	return fmt.Errorf("%w: %s", access.ErrUnauthorized, fmt.Sprintf(format, args...))
}

// Identify returns the identity of the device, unless its credential is invalid or revoked.
func (d *Device) Identify(a *access.Access) (access.Identity, error) { return d.identify(a) }

// UntilChange returns a context that ends when the files of the device's certificate authority change. For a ticket, or a nil Device,
// it never ends.
func (d *Device) UntilChange() context.Context {
	if d == nil || d.certificate == nil {
		return context.Background()
	}
	return d.certificate.authority.trust.Load().untilReplaced
}

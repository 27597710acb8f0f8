package api

import (
	"cmp"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/issuer"
	"github.com/selvedge-db/selvedge/api/enduser"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/stream"
)

// Issuer is an identity provider whose tokens a fabric trusts.
type Issuer = issuer.Definition

// EndUsers manages how an application's users, who have no database account, authenticate. They present either an Issuer's JWT (a provider token),
// or a ticket: a short-lived token that Selvedge signs for one purpose or for some roles of a fabric.
type EndUsers struct {
	Service *Service
	Call    *Call
}

func newEndUserRegistry(cfg *Config, s *Service) *enduser.Registry {
	return enduser.New(enduser.Config{Access: func() *access.Access { return s.access }, Send: s.Compute.Sender.Send, Clock: cfg.Env.Clock, Log: s.Compute.Logger, Dev: cfg.Dev,
		CheckElsewhere: s.Sets.checkRevocation, Fabric: func(tenant, name string) (*fabric.Fabric, error) { return s.planet.Fabric(tenant, name) }})
}

// Issuers returns the issuers of the fabric by name.
func (u EndUsers) Issuers() (map[string]Issuer, error) {
	if err := u.Call.RequireAdmin(); err != nil {
		return nil, err
	}
	all, err := enduser.Issuers(u.Call.Fabric)
	u.Call.saw(u.Call.Fabric.Seen()) // the session's later reads must be at least this fresh
	return all, orNil(err)
}

// Issuer returns one issuer.
func (u EndUsers) Issuer(name string) (Issuer, error) {
	all, err := u.Issuers()
	d, found := all[name]
	if err == nil && !found {
		err = Fail(errcode.IssuerNotFound, "%s", quote(name))
	}
	return d, err
}

// SetIssuer creates or replaces an issuer, and returns its normal form. The warning says why the issuer has no signing keys yet.
func (u EndUsers) SetIssuer(ctx context.Context, name string, d Issuer) (stored Issuer, warning string, err error) {
	s, c := u.Service, u.Call
	if err := c.RequireAdmin(); err != nil {
		return d, "", err
	}
	if d, err = d.Check(name); err != nil {
		return d, "", Fail(BadParameter, "%v", err)
	}
	if err := c.Refuse(edition.IssuerProvider, d.MissingProvider()...); err != nil {
		return d, "", err
	}
	for _, role := range d.RoleNames() {
		if err := s.CheckRoleExists(c, role); err != nil {
			return d, "", err
		}
	}
	warning, err = s.endUsers.SetIssuer(ctx, c.Fabric, name, d)
	c.saw(c.Fabric.Seen())
	return d, warning, orNil(err)
}

// DropIssuer removes an issuer. This invalidates its tokens and the tickets that derive from them.
func (u EndUsers) DropIssuer(ctx context.Context, name string) error {
	if err := u.Call.RequireAdmin(); err != nil {
		return err
	}
	err := enduser.DropIssuer(ctx, u.Call.Fabric, name)
	u.Call.saw(u.Call.Fabric.Seen())
	return orNil(err)
}

// Revoke invalidates the tickets and provider tokens issued so far to the end user whose name is subject.
func (u EndUsers) Revoke(ctx context.Context, subject string) error {
	s, c := u.Service, u.Call
	if err := c.RequireAdmin(); err != nil {
		return err
	}
	if err := enduser.PrepareRevocations(ctx, c.Fabric); err != nil {
		return AsError(err)
	}
	_, err := s.RunTx(ctx, c, stream.Acks{}, func() error { return s.endUsers.Revoke(c.joined.state.Tx(), subject) })
	return orNil(err)
}

// Revocations summarizes the stored revocations of the fabric: those of subject, or all if that is empty.
func (u EndUsers) Revocations(ctx context.Context, subject string) (out enduser.Revocations, err error) {
	if err := u.Call.RequireAdmin(); err != nil {
		return out, err
	}
	if subject == "" {
		out, err = enduser.ListRevocations(ctx, u.Call.Fabric)
	} else {
		out, err = enduser.RevocationsOf(u.Call.Fabric, subject)
	}
	u.Call.saw(u.Call.Fabric.Seen())
	return out, orNil(err)
}

// checkRevocation refuses a caller whose ticket or token was revoked. Revocations are stored in the ticket's fabric. A location without that fabric
// has none of its data to protect, so the check passes there; enduser.Registry.Authorize still refuses to administer a fabric.
func (u EndUsers) checkRevocation() error {
	c := u.Call
	if err := u.Service.endUsers.Check(&c.Identity, parentName(c.FabricName), parentOf(c.Fabric)); !errors.Is(err, enduser.ErrFabricNotLocal) {
		return err
	}
	return nil
}

// providerToken returns the credential if it is the token of an identity provider, and "" otherwise.
func (e *Envelope) providerToken() string {
	if e.Device != nil {
		return e.Device.Token
	}
	return enduser.TokenOf(e.Authorization)
}

// providerCredential names the fabric whose issuers must verify the request's token. The default tenant (Home) is the cluster operator's.
func (e *Envelope) providerCredential(s *Service, onReadReplica bool) enduser.Credential {
	tenant, name := cmp.Or(e.Tenant, s.access.Home()), cmp.Or(e.Fabric, SystemFabric)
	onReadReplica = onReadReplica || e.Region != "" && !s.Routes.Runs(tenant, name)
	return enduser.Credential{Tenant: tenant, Fabric: name, Token: e.providerToken(), Device: e.Device != nil, ReadReplica: onReadReplica}
}

// nativeAuthorization returns an Authorization that package access can verify: a provider token becomes a ticket of equal identity and expiry.
func (e *Envelope) nativeAuthorization(ctx context.Context, s *Service) (string, error) {
	if e.providerToken() == "" {
		return e.Authorization, nil
	}
	id, expires, err := s.Sets.verifyToken(ctx, e, false)
	if err != nil {
		return "", AsError(err)
	}
	ticket, err := id.SignUntil(s.access, expires)
	return "bearer " + ticket, orNil(err)
}

// ticketFor exchanges the credential for a ticket with one purpose.
func (e *Envelope) ticketFor(ctx context.Context, s *Service, purpose string) (string, error) {
	authorization, err := e.nativeAuthorization(ctx, s)
	if err != nil {
		return "", err
	}
	return s.access.IssueTicket(ctx, authorization, e.Local, purpose)
}

// FunctionPasswordsOf returns the hasher with which functions check the passwords of end users.
func FunctionPasswordsOf(s *Service) *access.FunctionPasswords {
	return access.FunctionPasswordsOf(s.access)
}

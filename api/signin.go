package api

import (
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/provider"
)

// Accounts configures sign-in with an OpenID Connect provider.
type Accounts struct {
	Provider    *provider.Provider
	Name        string                         // the provider's display name
	SignInURL   string                         // the URL at which sign-in starts
	Tenant      string                         // the tenant of its users; empty for the operator's tenant
	ByEmail     bool                           // users are found by their e-mail address, else by their name
	Roles       map[string]map[string][]string // by group at the provider, then by fabric
	CreateUsers bool                           // sign-in creates an unknown user who has a role
}

// SignInAttempt is the state that a browser keeps during sign-in at the provider. SignInAnswer holds the parameters of the provider's callback.
type (
	SignInAttempt = provider.Attempt
	SignInAnswer  = provider.Callback
)

// Accounts returns the provider that users can sign in with, or nil.
func (s *Service) Accounts() *Accounts { return s.accounts }

// BeginSignIn returns the provider's URL and the attempt to pass to EndSignIn.
func (s *Service) BeginSignIn(ctx context.Context) (string, SignInAttempt, error) {
	if s.accounts == nil {
		return "", SignInAttempt{}, Fail(NotAvailable, "this location has no OpenID Connect provider: set sign-in.issuer in its configuration")
	}
	address, attempt, err := s.accounts.Provider.Begin(ctx)
	return address, attempt, translateProviderError(err)
}

// EndSignIn returns a token and the identity of the user who has signed in at the provider.
func (s *Service) EndSignIn(ctx context.Context, attempt SignInAttempt, answer SignInAnswer) (token string, id access.Identity, err error) {
	a := s.accounts
	if a == nil {
		return "", id, Fail(NotAvailable, "this location has no OpenID Connect provider")
	}
	p, err := a.Provider.End(ctx, attempt, answer)
	if err != nil {
		return "", id, translateProviderError(err)
	}
	g := access.SSOUser{Tenant: a.Tenant, Name: p.Name, Email: p.Email, DisplayName: p.DisplayName, Create: a.CreateUsers,
		Account: access.Account{Issuer: p.Issuer, ClientID: p.ClientID, Subject: p.Subject}}
	if a.ByEmail {
		g.Name, g.Email = "", p.Name
	}
	if len(a.Roles) > 0 {
		g.Roles = access.MapGroups(a.Roles, p.Groups)
	}
	token, id, err = s.access.Admit(ctx, g)
	return token, id, orNil(err)
}

func translateProviderError(err error) error {
	switch {
	case errors.Is(err, provider.ErrUnavailable):
		return Wrap(ProviderUnreachable, err)
	case errors.Is(err, provider.ErrRefused):
		return Wrap(Unauthorized, err).
			WithHelp("Sign in at the identity provider again. If that fails, ask the operator to check `sign-in` in the configuration.")
	}
	return orNil(err)
}

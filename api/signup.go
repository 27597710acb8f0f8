package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/signup"
	"github.com/selvedge-db/selvedge/api/throttle"
	"github.com/selvedge-db/selvedge/value"
)

// SignUp lets people make tenants of their own.
type SignUp struct {
	Mail signup.Config // the service sets Link
	Page string        // the URL of the console's page for links; the token is appended
	Plan string        // the plan of new tenants
}

// minPasswordBytes is the shortest password that a sign-up accepts.
const minPasswordBytes = 8

// openSignUp makes the mailer, or returns nil if sign-up is not offered.
func openSignUp(s *Service, offer *SignUp) *signup.Mailer {
	if offer == nil {
		return nil
	}
	cfg := offer.Mail
	cfg.Link = func(email string) (string, error) {
		_, err := s.access.ByEmail(email)
		if err == nil {
			return "", nil
		}
		if !errors.Is(err, access.ErrUserNotFound) {
			return "", err
		}
		text, err := s.tenancy().Invite(email)
		return offer.Page + text, err
	}
	return signup.New(cfg)
}

// OffersSignUp reports whether this location offers sign-up.
func (s *Service) OffersSignUp() bool { return s.signUp != nil }

func requireSignUp(s *Service) error {
	if s.signUp == nil {
		return Fail(NotAvailable, "this location offers no sign-up: set sign-up.smtp in its configuration to a mail server")
	}
	return nil
}

// RequestSignUp mails a link that creates a tenant. Its result does not reveal whether the address has an account.
func (s *Service) RequestSignUp(email, caller string) error {
	if err := requireSignUp(s); err != nil {
		return err
	}
	if !signup.Plausible(email) {
		return Fail(BadParameter, "email %s is not an e-mail address", quote(email))
	}
	s.signUp.Request(email, throttle.Network(caller))
	return nil
}

// maxNameAttempts limits the names that are tried for a new tenant when the one derived from its address is taken.
const maxNameAttempts = 100

// ConfirmSignUp creates the tenant for a link and signs its root user in.
func (s *Service) ConfirmSignUp(ctx context.Context, link, password string) (token string, id access.Identity, err error) {
	if err := requireSignUp(s); err != nil {
		return "", id, err
	}
	email, err := s.tenancy().Invited(link)
	if err != nil {
		return "", id, AsError(err)
	}
	if len(password) < minPasswordBytes {
		return "", id, Fail(BadParameter, "the password has %d bytes, want at least %d", len(password), minPasswordBytes)
	}
	t := Tenant{Email: email, Plan: s.plan, Contact: value.Object(), Metadata: value.Object()}
	for i := range maxNameAttempts {
		if t.Name = access.TenantName(email); i > 0 { // a+b@c and a_b@c give the same name
			t.Name = fmt.Sprintf("%s-%d", strings.TrimRight(t.Name, "-"), i+1)
		}
		t, err = makeTenant(ctx, s, t, password)
		if err == nil || AsError(err).Code != TenantExists {
			break
		}
	}
	if err != nil {
		return "", id, AsError(err)
	}
	token, id, err = s.access.Login(ctx, t.Name, access.RootUser, "", password, false)
	return token, id, orNil(err)
}

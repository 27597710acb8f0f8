package api

import (
	"errors"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/api/signup"
)

// SignUp configures self-service sign-up, in which people create their own tenants through an e-mailed link.
type SignUp struct {
	Mail signup.Config // the service sets Link
	Page string        // the console URL that the e-mailed link opens; the token is appended
	Plan string        // the plan of new tenants
}

// openSignUp makes the mailer, or returns nil if sign-up is not offered.
func openSignUp(s *Service, offer *SignUp) *signup.Mailer {
	if offer == nil {
		return nil
	}
	cfg := offer.Mail
	cfg.Link = func(email string) (string, error) {
		_, err := s.access.ByEmail(email)
		if err == nil {
			return "", nil // the address is taken, so there is no link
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

// SignUpMailer returns the mailer of sign-ups and the plan of their tenants. It fails unless the location offers sign-up.
func (s *Service) SignUpMailer() (mailer *signup.Mailer, plan string, err error) {
	if s.signUp == nil {
		return nil, "", Fail(NotAvailable, "this location offers no sign-up: set sign-up.smtp in its configuration to a mail server")
	}
	return s.signUp, s.plan, nil
}

package access

import (
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// InvitationLifetime is how long a sign-up link is valid.
const InvitationLifetime = time.Hour

// invitationIssuer differs from the issuer of tokens, so that an invitation is never accepted as one.
const invitationIssuer = "selvedge-sign-up"

type invitation struct {
	Email string `json:"email"`
	jwt.RegisteredClaims
}

// Invite signs an invitation, whose possession proves access to an e-mail address. Nothing is stored.
func (y Tenancy) Invite(email string) (string, error) {
	s, err := y.access.signer()
	if err != nil {
		return "", err
	}
	return s.sign(invitation{email, jwt.RegisteredClaims{Issuer: invitationIssuer, IssuedAt: jwt.NewNumericDate(s.now()),
		ExpiresAt: jwt.NewNumericDate(s.now().Add(InvitationLifetime))}})
}

// VerifyInvitation returns the e-mail address of a valid invitation.
func (y Tenancy) VerifyInvitation(text string) (string, error) {
	s, err := y.access.signer()
	if err != nil {
		return "", err
	}
	var i invitation
	if err := s.parse(text, invitationIssuer, maxClockSkew, &i); err != nil {
		return "", fmt.Errorf("the link is invalid or has expired: ask for a new one: %w", err)
	}
	return i.Email, nil
}

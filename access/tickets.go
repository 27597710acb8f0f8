package access

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	providers "github.com/selvedge-db/selvedge/access/issuer"
)

// A browser cannot send an Authorization header when it opens a WebSocket or follows a link, so the credential has to go into the URL. Two
// kinds of short-lived JWT, called tickets, may appear there. A single-purpose ticket, issued in this file, stands in for a header in one kind
// of request. A ticket for a fabric (Access.Delegate) is itself a bearer token, whose Scope limits it to some roles in that fabric.

// TicketLife is how long a single-purpose ticket may be redeemed.
const TicketLife = time.Minute

// Single-purpose tickets have their own JWT issuers, so that they are refused as tokens. One that derives from a ticket for a
// fabric (see Access.Delegate) has scopedTicketIssuer, so that versions without roles refuse it.
const (
	ticketIssuer       = "selvedge-ticket"
	scopedTicketIssuer = "selvedge-ticket-scoped"
)

// maxClockSkew is the leeway for tickets. A location whose clock is further off refuses writes too.
const maxClockSkew = 5 * time.Second

// ticket is the JWT payload of a single-purpose ticket.
type ticket struct {
	claims
	Purpose string           `json:"purpose"`
	Until   *jwt.NumericDate `json:"until"` // the expiry of the credential that issued the ticket
}

// IssueTicket exchanges an Authorization header for a single-purpose ticket, which any location can redeem for TicketLife. local means that the
// client is on this machine and is not a page of another website; see Authenticate.
func (a *Access) IssueTicket(ctx context.Context, header string, local bool, purpose string) (string, error) {
	id, err := a.Authenticate(ctx, header, local)
	if err != nil {
		return "", err
	}
	s, err := a.signer()
	if err != nil {
		return "", err
	}
	until, err := s.capExpiry(header, s.now().Add(TokenLife))
	if err != nil {
		return "", err
	}
	issuerName := ticketIssuer
	if id.Scope != "" {
		issuerName = scopedTicketIssuer
	}
	c, err := s.claims(id, issuerName, s.now().Add(TicketLife))
	if err != nil {
		return "", err
	}
	return s.sign(ticket{claims: c, Purpose: purpose, Until: jwt.NewNumericDate(until)})
}

// capExpiry caps an expiry at that of the bearer token in header, if there is one.
func (s signer) capExpiry(header string, end time.Time) (time.Time, error) {
	scheme, token, _ := strings.Cut(header, " ")
	if !strings.EqualFold(scheme, "bearer") {
		return end, nil
	}
	c, err := s.bearer(strings.TrimSpace(token))
	if err == nil && c.ExpiresAt.Before(end) {
		end = c.ExpiresAt.Time
	}
	return end, err
}

// AnyPurpose is the purpose of tickets for a fabric, which are limited by their roles instead.
const AnyPurpose = "*"

// Redeem returns a ticket's purpose and an Authorization header that replaces it. The header
// is valid as long as the original credential, at most for TokenLife, and must not leave the
// location. A ticket for a fabric goes into the header unchanged. So does an identity provider's token, which is verified later.
func (a *Access) Redeem(text string) (header, purpose string, err error) {
	if providers.IsToken(text) {
		return "bearer " + text, AnyPurpose, nil
	}
	s, err := a.signer()
	if err != nil {
		return "", "", err
	}
	if c, err := s.bearer(text); err == nil && c.Scope != "" {
		return "bearer " + text, AnyPurpose, nil
	}
	var t ticket
	err = s.parse(text, "", maxClockSkew, &t)
	if err == nil && t.Issuer != ticketIssuer && (t.Issuer != scopedTicketIssuer || t.Scope == "") {
		err = fmt.Errorf("%w: it is another kind of token", ErrUnauthorized)
	}
	if err != nil {
		return "", "", fmt.Errorf("the ticket is invalid or has expired: request a new one: %w", err)
	}
	id, err := s.current(&t.claims) // fails if the password or API key has changed since the ticket was signed
	if err != nil {
		return "", "", err
	}
	token, err := s.token(id, t.Until.Time)
	return "bearer " + token, t.Purpose, err
}

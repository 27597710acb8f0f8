package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
)

// Issuer is an identity provider whose JWTs a fabric trusts, so that an application's end users need no database accounts.
type Issuer struct {
	Name          string                         `json:"name"`
	Issuer        string                         `json:"issuer"`                  // the exact value of the claim iss
	Audience      string                         `json:"audience"`                // a value of the claim aud
	JWKSURI       string                         `json:"jwksUri,omitempty"`       // empty for OpenID discovery
	SubjectPrefix string                         `json:"subjectPrefix,omitempty"` // goes before the claim sub; default Name and a colon
	Roles         []string                       `json:"roles,omitempty"`         // granted to every token
	RoleClaims    map[string]map[string][]string `json:"roleClaims,omitempty"`    // claim path -> claim value -> roles granted
	Attributes    map[string]string              `json:"attributes,omitempty"`    // user attribute -> path of the claim that supplies it
}

// EndUsers manages the token issuers and revocations of a fabric.
type EndUsers struct {
	// Client selects the fabric. It needs admin permission.
	Client *Client
	// Warn receives the reason why the keys of an issuer could not be fetched. If it is nil, SetIssuer returns that reason as an error.
	Warn func(string)
}

func issuerPath(name string) string { return "/issuers/" + url.PathEscape(name) }

// Issuers lists the issuers by name.
func (u EndUsers) Issuers(ctx context.Context) ([]Issuer, error) {
	var answer struct {
		Result []Issuer `json:"result"`
	}
	err := u.Client.do(ctx, &call{method: http.MethodGet, path: "/issuers", repeat: repeatSafe}, &answer)
	return answer.Result, err
}

// SetIssuer creates or replaces an issuer. It is stored even if its provider does not answer.
func (u EndUsers) SetIssuer(ctx context.Context, issuer Issuer) error {
	var answer struct {
		Warning string `json:"warning"`
	}
	err := u.Client.do(ctx, &call{method: http.MethodPut, path: issuerPath(issuer.Name), body: issuer, repeat: repeatSafe}, &answer)
	switch {
	case err != nil || answer.Warning == "":
		return err
	case u.Warn == nil:
		return errors.New("the issuer is stored, but " + answer.Warning)
	}
	u.Warn(answer.Warning)
	return nil
}

// DropIssuer removes an issuer, which invalidates its tokens.
func (u EndUsers) DropIssuer(ctx context.Context, name string) error {
	return u.Client.do(ctx, &call{method: http.MethodDelete, path: issuerPath(name)}, nil)
}

// Revoke invalidates, at all locations, the tokens issued so far to the end user named subject: those of identity providers, and the
// short-lived ones that the database issues itself (see Ticket).
func (u EndUsers) Revoke(ctx context.Context, subject string) error {
	return u.Client.do(ctx, &call{method: http.MethodPost, path: "/ticket/revoke", body: map[string]any{"subject": subject}, repeat: repeatSafe}, nil)
}

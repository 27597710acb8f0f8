package access

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"
)

// claims is the JWT payload of a session token or of a ticket. A ticket is a short-lived token with limited rights, such as one that an
// application hands to a browser.
type claims struct {
	Tenant   string `json:"tenant"`
	Username string `json:"username"`
	KeyID    string `json:"keyid,omitempty"`  // set if the token was issued for an API key
	Scope    string `json:"scope,omitempty"`  // the encoded Scope, which limits a ticket to one fabric
	Origin   string `json:"origin,omitempty"` // how a ticket was issued, so that it can be revoked later
	// Epoch is a fingerprint of the password or API key at the time of signing, so changing that credential invalidates the token.
	Epoch string `json:"epoch"`
	jwt.RegisteredClaims
}

// signer signs and verifies JWTs with the secret that all locations share.
type signer struct {
	access *Access
	secret []byte
}

func (a *Access) signer() (signer, error) {
	secret, err := a.secret()
	return signer{a, secret}, err
}

func (s signer) now() time.Time { return time.UnixMilli(s.access.clock.WallMs()) }

func (s signer) sign(c jwt.Claims) (string, error) {
	return jwt.NewWithClaims(jwt.SigningMethodHS256, c).SignedString(s.secret)
}

// token signs a token for an identity, or a ticket if the identity has a scope.
func (s signer) token(id Identity, expires time.Time) (string, error) {
	issuerName := issuer
	if id.Scope != "" {
		issuerName = scopedIssuer
	}
	c, err := s.claims(id, issuerName, expires)
	if err != nil {
		return "", err
	}
	return s.sign(c)
}

// claims returns the claims for an identity.
func (s signer) claims(id Identity, issuer string, expires time.Time) (claims, error) {
	current, err := s.epochOf(id)
	return claims{Tenant: id.Tenant, Username: id.User, KeyID: id.KeyID, Scope: id.Scope, Origin: id.Origin, Epoch: current, RegisteredClaims: jwt.RegisteredClaims{
		Issuer: issuer, IssuedAt: jwt.NewNumericDate(s.now()), ExpiresAt: jwt.NewNumericDate(expires)}}, err
}

// parseBearer verifies a token or ticket and returns its claims. It uses no cache.
func (s signer) parseBearer(text string) (*claims, error) {
	var c claims
	if err := s.parse(text, "", time.Minute, &c); err != nil {
		return nil, err
	}
	switch {
	case c.Issuer == issuer && c.Scope == "":
		return &c, nil
	case c.Issuer == scopedIssuer && c.Scope != "":
		if s.now().Before(c.ExpiresAt.Time) {
			return &c, nil
		}
		return nil, fmt.Errorf("%w: the ticket has expired", ErrUnauthorized)
	}
	return nil, fmt.Errorf("%w: this is not a token", ErrUnauthorized)
}

// parse verifies the signature, the expiry and, unless it is empty, the issuer.
func (s signer) parse(text, issuer string, leeway time.Duration, target jwt.Claims) error {
	_, err := jwt.ParseWithClaims(text, target, func(*jwt.Token) (any, error) { return s.secret, nil },
		jwt.WithValidMethods([]string{"HS256"}), jwt.WithExpirationRequired(), jwt.WithIssuer(issuer), jwt.WithTimeFunc(s.now), jwt.WithLeeway(leeway))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnauthorized, err)
	}
	return nil
}

// current returns the identity in the claims, and fails if the password or API key has changed since they were signed. It sets
// Identity.Less if the identity may have fewer rights than its user.
func (s signer) current(c *claims) (Identity, error) {
	id := Identity{Tenant: c.Tenant, User: c.Username, KeyID: c.KeyID, Scope: c.Scope, Origin: c.Origin, Less: c.Scope != ""}
	currentEpoch, err := s.epochOf(id)
	if err != nil {
		return Identity{}, err
	}
	if !hmac.Equal([]byte(c.Epoch), []byte(currentEpoch)) {
		return Identity{}, fmt.Errorf("%w: the token was issued before the user's password or the API key was changed", ErrUnauthorized)
	}
	if id.KeyID == "" {
		return id, nil
	}
	k, err := s.access.findKey(id.Tenant, id.KeyID)
	if err != nil || k == nil {
		return Identity{}, cmp.Or(err, fmt.Errorf("%w: the API key was removed", ErrUnauthorized))
	}
	// A key can have roles or grants of its own (k.held). A monitoring key may only read metrics.
	id.Less, id.Monitor = id.Less || k.held.limited(), k.monitor
	return id, nil
}

// epochOf returns the current epoch of the identity's API key, or else of its user's password.
func (s signer) epochOf(id Identity) (string, error) {
	if id.User == EndUser && id.Scope != "" { // an application's end user has no user record, and so no password
		return "", id.CheckTenant(s.access)
	}
	u, err := s.access.alive(id.Tenant, id.User) // fails unless the user exists and is active
	if err != nil {
		return "", err
	}
	if id.KeyID == "" {
		return epoch(s.secret, u.hash), nil
	}
	k, err := s.access.findKey(id.Tenant, id.KeyID)
	if err != nil {
		return "", err
	}
	if k == nil || !k.validAt(s.access.clock.WallMs()) || k.User != id.User || !u.ownsKey(k) {
		return "", fmt.Errorf("%w: the API key does not exist or is not active", ErrUnauthorized)
	}
	return epoch(s.secret, string(k.sum[:])), nil
}

// epoch identifies the period between two password changes. Every stored hash has its own
// salt, so the epoch also differs for a recreated user with the same name and password. Root may have no hash, but cannot be removed.
func epoch(secret []byte, hash string) string {
	mac := hmac.New(sha256.New, secret)
	mac.Write([]byte("epoch\x00" + hash))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:12])
}

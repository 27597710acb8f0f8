package provider

import (
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
)

// maxSubjectBytes is the limit of OpenID Connect Core, section 2.
const maxSubjectBytes = 255

// signingAlgorithms are the asymmetric algorithms. A token that is unsigned, or signed with a shared secret, is refused.
var signingAlgorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA}

// keySet records a failure to fetch the keys, which the library's verifier reports like a wrong signature.
type keySet struct {
	remote   *oidc.RemoteKeySet
	fetchErr error
}

// VerifySignature implements oidc.KeySet.
func (k *keySet) VerifySignature(ctx context.Context, token string) ([]byte, error) {
	payload, err := k.remote.VerifySignature(ctx, token)
	k.fetchErr = errors.Unwrap(err) // the error for a wrong signature has no cause
	return payload, err
}

// verify validates an ID token as OpenID Connect Core, section 3.1.3.7, describes, and returns its claims. It fetches the keys
// each time, so that a withdrawn key stops working at once.
func (p *Provider) verify(ctx context.Context, o *oidc.Provider, token, nonce string) (claims, error) {
	if token == "" {
		return nil, fmt.Errorf("%w: the provider sent no ID token; allow this client the scope openid", ErrRefused)
	}
	var metadata struct {
		Keys       string   `json:"jwks_uri"`
		Algorithms []string `json:"id_token_signing_alg_values_supported"`
	}
	if err := o.Claims(&metadata); err != nil {
		return nil, fmt.Errorf("%w: reading its discovery document: %w", ErrUnavailable, err)
	}
	algorithms := slices.DeleteFunc(metadata.Algorithms, func(name string) bool { return !slices.Contains(signingAlgorithms, name) })
	keys := &keySet{remote: oidc.NewRemoteKeySet(ctx, metadata.Keys)}
	id, err := oidc.NewVerifier(p.cfg.Issuer, keys, &oidc.Config{ClientID: p.cfg.ClientID, SupportedSigningAlgs: algorithms, Now: p.now}).Verify(ctx, token)
	var expired *oidc.TokenExpiredError
	switch {
	case keys.fetchErr != nil:
		return nil, fmt.Errorf("%w: fetching its keys: %w", ErrUnavailable, keys.fetchErr)
	case errors.As(err, &expired):
		return nil, fmt.Errorf("%w: the provider's token expired at %s: check the clocks of the provider and of this location", ErrRefused, expired.Expiry.UTC().Format(time.RFC3339))
	case err != nil:
		return nil, fmt.Errorf("%w: the provider's token is invalid: %w", ErrRefused, err)
	case nonce == "" || subtle.ConstantTimeCompare([]byte(id.Nonce), []byte(nonce)) != 1:
		return nil, fmt.Errorf("%w: the provider's token is for another sign-in (its nonce differs); sign in again", ErrRefused)
	}
	var all claims
	if err = id.Claims(&all); err == nil {
		err = p.checkClaims(id, all)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: the provider's token is invalid: %w", ErrRefused, err)
	}
	return all, nil
}

// checkClaims makes the checks that the library leaves to its caller.
func (p *Provider) checkClaims(id *oidc.IDToken, all claims) error {
	party, otherAudience := all["azp"], slices.ContainsFunc(id.Audience, func(client string) bool { return client != p.cfg.ClientID })
	switch subject := all.text("sub"); {
	case subject == "" || len(subject) > maxSubjectBytes:
		return fmt.Errorf("it needs a subject (sub) of 1 to %d bytes", maxSubjectBytes)
	case id.IssuedAt.IsZero():
		return errors.New("it has no time of issue (iat)")
	case party != nil && all.text("azp") != p.cfg.ClientID:
		return fmt.Errorf("it was issued to the client %v (azp), not to %s", party, p.cfg.ClientID)
	case party == nil && otherAudience:
		return fmt.Errorf("it has the audiences %q, and does not say to which it was issued (azp)", id.Audience)
	}
	return nil
}

// Package provider signs users in through an OpenID Connect provider, using the
// authorization code flow with PKCE, state and nonce.
//
// Guarantees: End returns a person only if the provider answered this Attempt with an
// unexpired token that it signed for this client. An outage of the provider affects only
// this way of signing in. Discovery runs again for a sign-in unless it has just run.
//
// Not guaranteed: anything about the person's rights, which package access decides.
//
// A claim in Config is a name, or a path with dots to a nested claim.
//
// Sources: OpenID Connect Core 1.0, RFC 6749, RFC 7636 (PKCE).
package provider

import (
	"context"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/waitlock"
)

// Config names the provider and the claims to read from its tokens.
type Config struct {
	Issuer, ClientID, ClientSecret string
	Scopes                         []string // besides openid
	UserClaim                      string   // the claim that names the person
	GroupsClaim                    string   // the claim that lists the person's groups; optional
	Redirect                       string   // the redirect URI
	Env                            env.Env
}

// Provider is the client of one provider. It is safe for concurrent use.
type Provider struct {
	cfg          Config
	http         *http.Client
	mu           waitlock.Mutex // held during discovery
	metadata     *oidc.Provider
	discoveryErr error
	refreshAt    time.Duration // monotonic time until which the outcome of the last discovery is used
}

const (
	requestTimeout    = 10 * time.Second // per request to the provider
	discoveryInterval = 3 * time.Second  // also after a failure, so that sign-ins do not time out one after another
	randomLen         = 32
)

var (
	// ErrUnavailable marks errors of a provider that is unreachable or misbehaves.
	ErrUnavailable = errors.New("the provider of accounts does not answer") // errcode.Fail matches this against the text of ProviderUnreachable
	// ErrRefused marks failed authentications.
	ErrRefused = errors.New("not signed in")
)

// New returns a Provider without contacting it.
func New(cfg Config) *Provider {
	// Sign-ins are rare, so connections are not kept alive.
	transport := &http.Transport{DialContext: cfg.Env.Net.Dial, Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, DisableKeepAlives: true}
	return &Provider{cfg: cfg, http: &http.Client{Transport: transport, Timeout: requestTimeout}}
}

// Attempt is the state that the browser keeps between Begin and End. It is not a credential.
type Attempt struct {
	State, Nonce, Verifier string
}

// Callback holds the parameters of the provider's redirect.
type Callback struct {
	State, Code, Error, Description string
}

// Person is an authenticated user.
type Person struct {
	Name, Email, DisplayName string // Name is the value of the claim Config.UserClaim
	Groups                   []string
	// Subject identifies the person. It is unique only at one issuer, and some issuers give each client another one.
	Issuer, ClientID, Subject string
}

// Begin returns the provider's sign-in URL and a new attempt.
func (p *Provider) Begin(ctx context.Context) (string, Attempt, error) {
	o, err := p.discover(ctx)
	if err != nil {
		return "", Attempt{}, err
	}
	a := Attempt{State: p.random(), Nonce: p.random(), Verifier: p.random()}
	return p.client(o).AuthCodeURL(a.State, oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)), a, nil
}

func (p *Provider) random() string {
	return base64.RawURLEncoding.EncodeToString(env.Bytes(p.cfg.Env.Rand, randomLen))
}

// End exchanges the code and returns the authenticated person.
func (p *Provider) End(ctx context.Context, a Attempt, callback Callback) (Person, error) {
	if a.State == "" || subtle.ConstantTimeCompare([]byte(a.State), []byte(callback.State)) != 1 {
		return Person{}, fmt.Errorf("%w: this callback belongs to no sign-in that this browser began recently; sign in again", ErrRefused)
	}
	switch callback.Error {
	case "":
	case "server_error", "temporarily_unavailable":
		return Person{}, fmt.Errorf("%w: it says %q %s", ErrUnavailable, callback.Error, callback.Description)
	default:
		return Person{}, fmt.Errorf("%w: the provider says %q %s", ErrRefused, callback.Error, callback.Description)
	}
	o, err := p.discover(ctx)
	if err != nil {
		return Person{}, err
	}
	ctx = oidc.ClientContext(ctx, p.http)
	token, err := p.client(o).Exchange(ctx, callback.Code, oauth2.VerifierOption(a.Verifier))
	var refused *oauth2.RetrieveError
	switch {
	case errors.As(err, &refused) && !isOutage(refused.Response.StatusCode):
		return Person{}, fmt.Errorf("%w: the provider rejected the authorization code: %s %s", ErrRefused, refused.ErrorCode, refused.ErrorDescription)
	case err != nil:
		return Person{}, fmt.Errorf("%w: requesting a token: %w", ErrUnavailable, err)
	}
	text, _ := token.Extra("id_token").(string)
	idToken, err := p.verify(ctx, o, text, a.Nonce)
	if err != nil {
		return Person{}, err
	}
	sources := claimSources{idToken}
	if p.needsUserInfo(sources) && o.UserInfoEndpoint() != "" {
		info, err := fetchUserInfo(ctx, o, token, idToken.text("sub"))
		if err != nil {
			return Person{}, err
		}
		sources = append(sources, info)
	}
	return p.person(sources)
}

// isOutage reports whether a status of the token endpoint means that the provider has failed, rather than refused the code.
func isOutage(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout || status == http.StatusNotFound
}

func (p *Provider) now() time.Time { return time.UnixMilli(p.cfg.Env.Clock.WallMs()) }

func (p *Provider) client(o *oidc.Provider) *oauth2.Config {
	return &oauth2.Config{ClientID: p.cfg.ClientID, ClientSecret: p.cfg.ClientSecret, Endpoint: o.Endpoint(), RedirectURL: p.cfg.Redirect,
		Scopes: append([]string{oidc.ScopeOpenID}, p.cfg.Scopes...)}
}

// discover returns the provider's metadata. It fetches them again, because a provider can change its algorithms and addresses at any
// time. If that fails, the last ones stay in use.
func (p *Provider) discover(ctx context.Context) (*oidc.Provider, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cfg.Env.Clock.Monotonic() >= p.refreshAt || p.metadata == nil && p.discoveryErr == nil {
		// A cancelled request must not be cached as a failure for other users.
		found, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), p.http), p.cfg.Issuer)
		p.refreshAt = p.cfg.Env.Clock.Monotonic() + discoveryInterval
		if err == nil {
			p.metadata, p.discoveryErr = found, nil
		} else if p.metadata == nil {
			p.discoveryErr = fmt.Errorf("%w: %w", ErrUnavailable, err)
		}
	}
	return p.metadata, p.discoveryErr
}

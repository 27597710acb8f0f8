package provider_test

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/access/provider"
	"github.com/selvedge-db/selvedge/access/provider/providertest"
	"github.com/selvedge-db/selvedge/internal/env"
)

func client(at *providertest.Provider, change func(*provider.Config)) *provider.Provider {
	cfg := provider.Config{Issuer: at.URL, ClientID: providertest.ClientID, ClientSecret: providertest.ClientSecret, Scopes: []string{"email"},
		User: "email", Groups: "groups", Redirect: "http://127.0.0.1:1/back", Env: env.Real()}
	if change != nil {
		change(&cfg)
	}
	return provider.New(cfg)
}

// visit is what a browser does between Begin and End.
func visit(t *testing.T, address string) provider.Callback {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	back, err := url.Parse(res.Header.Get("Location"))
	if err != nil || res.StatusCode != http.StatusFound {
		t.Fatalf("the provider answers %d %v", res.StatusCode, err)
	}
	said := back.Query()
	return provider.Callback{State: said.Get("state"), Code: said.Get("code")}
}

func signIn(t *testing.T, p *provider.Provider, change func(*provider.Attempt, *provider.Callback)) (provider.Person, error) {
	t.Helper()
	address, attempt, err := p.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	answer := visit(t, address)
	if change != nil {
		change(&attempt, &answer)
	}
	return p.End(t.Context(), attempt, answer)
}

func TestSignIn(t *testing.T) {
	t.Parallel()
	at := providertest.New(t)
	got, err := signIn(t, client(at, nil), nil)
	if err != nil || got.Name != "ana@example.org" || got.DisplayName != "Ana" || !slices.Equal(got.Groups, []string{"everybody", "makers"}) {
		t.Errorf("%+v %v", got, err)
	}
	at.SetTokenClaims(map[string]any{"email": nil, "email_verified": nil, "groups": nil})
	at.SetUserInfo(map[string]any{"sub": "1", "email": "ana@example.com", "groups": "makers"})
	got, err = signIn(t, client(at, nil), nil)
	if err != nil || got.Name != "ana@example.com" || !slices.Equal(got.Groups, []string{"makers"}) {
		t.Errorf("with claims that only the bearer is told: %+v %v", got, err)
	}
	at.SetUserInfo(map[string]any{"sub": "2", "email": "ana@example.com"})
	if got, err = signIn(t, client(at, nil), nil); err == nil {
		t.Errorf("with claims of somebody else: %+v", got)
	}
}

func TestRefusals(t *testing.T) {
	t.Parallel()
	at := providertest.New(t)
	for _, tt := range []struct {
		name   string
		says   map[string]any
		change func(*provider.Attempt, *provider.Callback)
		want   string
	}{
		{"wrong state", nil, func(_ *provider.Attempt, a *provider.Callback) { a.State = "x" }, "belongs to no sign-in"},
		{"no attempt", nil, func(b *provider.Attempt, a *provider.Callback) { *b, a.State = provider.Attempt{}, "" }, "belongs to no sign-in"},
		{"wrong nonce", map[string]any{"nonce": "x"}, nil, "for another sign-in"},
		{"wrong verifier", nil, func(b *provider.Attempt, _ *provider.Callback) { b.Verifier = strings.Repeat("x", 43) }, "does not take the code: invalid_grant"},
		{"the person says no", nil, func(_ *provider.Attempt, a *provider.Callback) { a.Error, a.Description = "access_denied", "not today" }, `says "access_denied" not today`},
		{"expired", map[string]any{"exp": time.Now().Add(-time.Hour).Unix()}, nil, "token ended at"},
		{"foreign issuer", map[string]any{"iss": "https://evil.example"}, nil, "different provider"},
		{"another client", map[string]any{"aud": "other"}, nil, "audience"},
		{"missing claim", map[string]any{"email": nil}, nil, `did not send the claim "email"`},
		{"not verified", map[string]any{"email_verified": false}, nil, "has not verified the e-mail address ana@example.org"},
	} {
		at.SetTokenClaims(tt.says)
		at.SetUserInfo(map[string]any{"sub": "1"})
		got, err := signIn(t, client(at, nil), tt.change)
		if !errors.Is(err, provider.ErrRefused) || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %+v %v, want %q", tt.name, got, err, tt.want)
		}
	}
}

// later is a clock that a test sets.
type later struct {
	env.Clock
	by time.Duration
}

func (c *later) Monotonic() time.Duration { return c.Clock.Monotonic() + c.by }

// A provider that was away when it was first needed is asked again, but not by everybody at once.
func TestProviderComesBack(t *testing.T) {
	t.Parallel()
	at, clock := providertest.New(t), &later{Clock: env.RealClock()}
	p := client(at, func(c *provider.Config) { c.Env.Clock = clock })
	begin := func() error {
		_, _, err := p.Begin(context.WithoutCancel(t.Context()))
		return err
	}
	at.SetDown(true)
	if err := begin(); !errors.Is(err, provider.ErrUnavailable) {
		t.Errorf("a provider that is down: %v", err)
	}
	at.SetDown(false)
	if err := begin(); !errors.Is(err, provider.ErrUnavailable) {
		t.Errorf("asked again at once: %v", err)
	}
	clock.by = time.Minute
	if err := begin(); err != nil {
		t.Errorf("a provider that is back: %v", err)
	}
}

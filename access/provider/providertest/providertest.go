// Package providertest is a small OpenID Connect provider on loopback for tests. It signs in
// every request immediately, with the claims that the test sets.
package providertest

import (
	"cmp"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"math/big"
	"net/http"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// The client that the provider knows.
const (
	ClientID     = "selvedge"
	ClientSecret = "a secret of both"
)

// Provider is a provider that runs until the test ends.
type Provider struct {
	URL string

	t              testing.TB
	key            *rsa.PrivateKey
	mu             sync.Mutex
	tokenClaims    map[string]any // overrides the default claims
	userInfoClaims map[string]any // claims of the UserInfo endpoint
	down           bool
	overrides      map[string]fixedReply // replace endpoints, by path
	sign           func(jwt.MapClaims) (string, error)
	codes          map[string]url.Values // the authorization request of each code
}

// fixedReply is the canned response that Break installs for an endpoint.
type fixedReply struct {
	status int
	body   string
}

// New starts a provider.
func New(t testing.TB) *Provider {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	p := &Provider{t: t, key: key, codes: map[string]url.Values{}, overrides: map[string]fixedReply{}}
	p.sign = p.signWithKey
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", p.serveDiscovery)
	mux.HandleFunc("/authorize", p.authorize)
	mux.HandleFunc("/token", p.token)
	mux.HandleFunc("/keys", p.keys)
	mux.HandleFunc("/userinfo", p.userInfo)
	server := testnet.NewServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.down {
			http.Error(w, "down", http.StatusBadGateway)
			return
		}
		if fixed, ok := p.overrides[r.URL.Path]; ok {
			http.Error(w, fixed.body, fixed.status)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	p.URL = server.URL
	return p
}

// SetTokenClaims overrides claims of later tokens. A nil value removes a claim.
func (p *Provider) SetTokenClaims(claims map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tokenClaims = claims
}

// SetUserInfo sets the claims of the UserInfo endpoint.
func (p *Provider) SetUserInfo(claims map[string]any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.userInfoClaims = claims
}

// SetDown takes the provider down or brings it back.
func (p *Provider) SetDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// Break makes one endpoint, such as /keys, answer with a status and a text. The status 0 repairs it.
func (p *Provider) Break(path string, status int, body string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.overrides[path] = (fixedReply{status, body}); status == 0 {
		delete(p.overrides, path)
	}
}

// SetSigner replaces the signing of later tokens.
func (p *Provider) SetSigner(sign func(jwt.MapClaims) (string, error)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sign = sign
}

func (p *Provider) signWithKey(claims jwt.MapClaims) (string, error) {
	token := jwt.NewWithClaims(jwt.SigningMethodRS256, claims)
	token.Header["kid"] = "1"
	return token.SignedString(p.key)
}

// userInfo describes the subject of the tokens, unless the test has set another.
func (p *Provider) userInfo(w http.ResponseWriter, _ *http.Request) {
	claims := map[string]any{"sub": cmp.Or[any](p.tokenClaims["sub"], "1")}
	maps.Copy(claims, p.userInfoClaims)
	p.writeJSON(w, claims)
}

func (p *Provider) writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(v); err != nil {
		p.t.Error(err)
	}
}

func (p *Provider) serveDiscovery(w http.ResponseWriter, _ *http.Request) {
	p.writeJSON(w, map[string]any{"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
		"jwks_uri": p.URL + "/keys", "userinfo_endpoint": p.URL + "/userinfo", "id_token_signing_alg_values_supported": []string{"RS256", "HS256", "none"}})
}

func (p *Provider) keys(w http.ResponseWriter, _ *http.Request) {
	b64 := base64.RawURLEncoding.EncodeToString
	p.writeJSON(w, map[string]any{"keys": []map[string]string{{"kty": "RSA", "use": "sig", "alg": "RS256", "kid": "1",
		"n": b64(p.key.N.Bytes()), "e": b64(big.NewInt(int64(p.key.E)).Bytes())}}})
}

func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	authRequest := r.URL.Query()
	if authRequest.Get("client_id") != ClientID || authRequest.Get("response_type") != "code" || authRequest.Get("code_challenge_method") != "S256" {
		http.Error(w, "bad request of a client: "+r.URL.RawQuery, http.StatusBadRequest)
		return
	}
	code := rand.Text()
	p.codes[code] = authRequest
	params := url.Values{"code": {code}, "state": {authRequest.Get("state")}}
	http.Redirect(w, r, authRequest.Get("redirect_uri")+"?"+params.Encode(), http.StatusFound)
}

func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	authRequest, known := p.codes[r.PostFormValue("code")]
	delete(p.codes, r.PostFormValue("code"))
	id, secret, _ := r.BasicAuth()
	secret, _ = url.QueryUnescape(secret)
	sum := sha256.Sum256([]byte(r.PostFormValue("code_verifier")))
	if !known || id != ClientID || secret != ClientSecret || base64.RawURLEncoding.EncodeToString(sum[:]) != authRequest.Get("code_challenge") ||
		r.PostFormValue("redirect_uri") != authRequest.Get("redirect_uri") {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusBadRequest)
		p.writeJSON(w, map[string]any{"error": "invalid_grant"})
		return
	}
	now := time.UnixMilli(env.RealClock().WallMs())
	claims := jwt.MapClaims{"iss": p.URL, "aud": ClientID, "sub": "1", "iat": now.Unix(), "exp": now.Add(time.Minute).Unix(), "nonce": authRequest.Get("nonce"),
		"email": "ana@example.org", "email_verified": true, "name": "Ana", "groups": []string{"everybody", "makers"}}
	maps.Copy(claims, p.tokenClaims)
	maps.DeleteFunc(claims, func(_ string, v any) bool { return v == nil })
	signed, err := p.sign(claims)
	if err != nil {
		p.t.Error(err)
	}
	p.writeJSON(w, map[string]any{"access_token": "opaque", "token_type": "Bearer", "expires_in": 60, "id_token": signed})
}

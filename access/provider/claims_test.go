package provider_test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/selvedge-db/selvedge/access/provider"
	"github.com/selvedge-db/selvedge/access/provider/providertest"
)

type object = map[string]any

// TestClaimsOfRealProviders signs in with claims in the forms that the named OpenID Connect providers document.
func TestClaimsOfRealProviders(t *testing.T) {
	t.Parallel()
	server := providertest.New(t)
	overage := object{"groups": nil, "roles": []string{"Reader"}, "_claim_names": object{"groups": "src1"}, "_claim_sources": object{"src1": object{"endpoint": server.URL + "/groups"}}}
	keycloak := object{"realm_access": object{"roles": []string{"staff"}}, "resource_access": object{"shop.web": object{"roles": []string{"till"}}}}
	for _, c := range []struct {
		name, user, groups string
		token, info        object
		want               string // the name, the address and the groups
		refusal            string
	}{
		{name: "Google", user: "sub", token: object{"sub": "108012345678901234567", "azp": providertest.ClientID}, want: "108012345678901234567 ana@example.org []"},
		{name: "Auth0", user: "sub", groups: "https://example.org/roles", token: object{"sub": "auth0|5f7c", "https://example.org/roles": []string{"a"}}, want: "auth0|5f7c ana@example.org [a]"},
		{name: "Keycloak, realm", user: "email", groups: "realm_access.roles", token: keycloak, want: "ana@example.org ana@example.org [staff]"},
		{name: "Keycloak, client", user: "email", groups: "resource_access.shop.web.roles", info: keycloak, want: "ana@example.org ana@example.org [till]"},
		{name: "Keycloak, no list", user: "email", groups: "realm_access", token: keycloak, refusal: "not a list"},
		{name: "Entra, verified", user: "email", token: object{"email_verified": nil, "xms_edov": "1"}, want: "ana@example.org ana@example.org []"},
		{name: "Entra, unverified", user: "email", token: object{"email_verified": nil, "xms_edov": false}, refusal: "has not verified"},
		{name: "Entra, unverified as a text", user: "email", token: object{"xms_edov": "0"}, refusal: "has not verified"},
		{name: "Entra, by object ID", user: "oid", token: object{"oid": "0b1c", "xms_edov": false}, want: "0b1c  []"},
		{name: "Entra, overage", user: "email", groups: "groups", token: overage, refusal: "too many groups"},
		{name: "Entra, hasgroups", user: "email", groups: "groups", token: object{"groups": nil, "hasgroups": true}, refusal: "too many groups"},
		{name: "Entra, overage with application roles", user: "email", groups: "roles", token: overage, want: "ana@example.org ana@example.org [Reader]"},
		{name: "Cognito", user: "email", groups: "cognito:groups", token: object{"email_verified": "true", "cognito:groups": []string{"a"}}, want: "ana@example.org ana@example.org [a]"},
		{name: "numbers", user: "uid", groups: "groups", token: object{"uid": json.Number("9007199254740993"), "groups": []int{7}}, want: "9007199254740993 ana@example.org [7]"},
		{name: "unverified at UserInfo", user: "email", token: object{"email": nil}, info: object{"email": "eve@example.org", "email_verified": false}, refusal: "has not verified"},
		{name: "UserInfo of another subject", user: "email", groups: "groups", token: object{"groups": nil}, info: object{"sub": "2"}, refusal: "subject that differs"},
		{name: "azp of another client", user: "email", token: object{"azp": "other"}, refusal: "issued to the client other"},
		{name: "audiences without azp", user: "email", token: object{"aud": []string{providertest.ClientID, "other"}}, refusal: "audiences"},
		{name: "audiences with azp", user: "email", token: object{"aud": []string{"other", providertest.ClientID}, "azp": providertest.ClientID}, want: "ana@example.org ana@example.org []"},
		{name: "no subject", user: "email", token: object{"sub": nil}, refusal: "(sub)"},
		{name: "a long subject", user: "email", token: object{"sub": strings.Repeat("1", 256)}, refusal: "(sub)"},
		{name: "no time of issue", user: "email", token: object{"iat": nil}, refusal: "(iat)"},
		{name: "no expiry", user: "email", token: object{"exp": nil}, refusal: "token expired"},
		{name: "not yet valid", user: "email", token: object{"nbf": time.Now().Add(time.Hour).Unix()}, refusal: "not before"},
		{name: "no nonce", user: "email", token: object{"nonce": nil}, refusal: "nonce"},
	} {
		server.SetTokenClaims(c.token)
		server.SetUserInfo(c.info)
		p, err := signIn(t, client(server, func(cfg *provider.Config) { cfg.UserClaim, cfg.GroupsClaim = c.user, c.groups }), nil)
		if c.refusal != "" && (!errors.Is(err, provider.ErrRefused) || !strings.Contains(err.Error(), c.refusal)) {
			t.Errorf("%s: %+v, %v; want the refusal %q", c.name, p, err, c.refusal)
		}
		if got := fmt.Sprint(p.Name, " ", p.Email, " ", p.Groups); c.refusal == "" && (err != nil || got != c.want) {
			t.Errorf("%s: %q, %v; want %q", c.name, got, err, c.want)
		}
	}
}

func TestOutagesDifferFromBadTokens(t *testing.T) {
	t.Parallel()
	server := providertest.New(t)
	p := client(server, nil)
	for _, c := range []struct {
		path   string
		status int
	}{{"/keys", http.StatusServiceUnavailable}, {"/keys", http.StatusOK}, {"/token", http.StatusTooManyRequests}, {"/token", http.StatusBadGateway}} {
		server.Break(c.path, c.status, "<p>maintenance")
		if _, err := signIn(t, p, nil); !errors.Is(err, provider.ErrUnavailable) {
			t.Errorf("%s answers %d: %v, want an outage", c.path, c.status, err)
		}
		server.Break(c.path, 0, "")
	}
	if _, err := signIn(t, p, func(_ *provider.Attempt, a *provider.Callback) { a.Error = "temporarily_unavailable" }); !errors.Is(err, provider.ErrUnavailable) {
		t.Errorf("the provider reports its outage: %v", err)
	}
	if _, err := signIn(t, p, nil); err != nil {
		t.Errorf("after the outage: %v", err)
	}
	for name, sign := range map[string]func(jwt.MapClaims) (string, error){
		"no token": func(jwt.MapClaims) (string, error) { return "", nil },
		"no signature": func(c jwt.MapClaims) (string, error) {
			return jwt.NewWithClaims(jwt.SigningMethodNone, c).SignedString(jwt.UnsafeAllowNoneSignatureType)
		},
		"a shared secret": func(c jwt.MapClaims) (string, error) {
			return jwt.NewWithClaims(jwt.SigningMethodHS256, c).SignedString([]byte(providertest.ClientSecret))
		},
		"a wrong signature": func(c jwt.MapClaims) (string, error) {
			text, err := jwt.NewWithClaims(jwt.SigningMethodRS256, c).SigningString()
			return text + "." + base64.RawURLEncoding.EncodeToString(make([]byte, 256)), err
		},
	} {
		server.SetSigner(sign)
		if _, err := signIn(t, p, nil); !errors.Is(err, provider.ErrRefused) {
			t.Errorf("%s: %v, want a refusal", name, err)
		}
	}
}

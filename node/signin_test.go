package node_test

import (
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/provider/providertest"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/node"
)

// The example configuration in the sign-in docs loads, environment variables override it, and invalid variants are rejected.
func TestSignInConfigFromDocs(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/operate/sign-in.md")
	if err != nil {
		t.Fatal(err)
	}
	_, text, _ := strings.Cut(string(page), "```yaml\n")
	text, _, _ = strings.Cut(text, "```")
	c, err := node.LoadConfig([]byte(text), []string{"SELVEDGE_SIGN_IN_CLIENT_SECRET=hidden"})
	if err != nil {
		t.Fatal(err)
	}
	if s := c.SignIn; s.ClientSecret != "hidden" || s.UserClaim != "email" || s.Roles["auditors"]["books"][0] != "read" || !s.Create || len(s.Scopes) != 2 {
		t.Errorf("%+v", s)
	}
	c, err = node.LoadConfig([]byte(text), []string{`SELVEDGE_SIGN_IN_ROLES={"team.eng": {"shop": ["admin"]}}`})
	if err != nil || len(c.SignIn.Roles) != 1 || c.SignIn.Roles["team.eng"]["shop"][0] != "admin" {
		t.Errorf("roles from the environment: %+v %v", c.SignIn.Roles, err)
	}
	for change, want := range map[string]string{
		"issuer: https=issuer: http":                                    "sign-in.issuer",
		"client-id: selvedge=client-id: ''":                             "sign-in.client-id",
		"{shop: [write]}=write":                                         "sign-in.roles: want",
		"url: https://fra.example.org=listen: 0.0.0.0:80":               "http.url",
		"issuer: https://login.example.org/realms/company=tenant: demo": "sign-in.issuer: missing",
	} {
		old, replacement, _ := strings.Cut(change, "=")
		if _, err := node.LoadConfig([]byte(strings.Replace(text, old, replacement, 1)), nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", change, err, want)
		}
	}
}

// A location starts while the identity provider is down, and redirects users to it once it is up.
func TestLocationStartsWithoutProvider(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		provider := providertest.New(t)
		provider.SetDown(true)
		p := testplanet.New(t)
		c := &p.Define("fra").Config
		c.HTTP.URL = p.URL("fra")
		c.SignIn.Issuer, c.SignIn.ClientID, c.SignIn.ClientSecret = provider.URL, providertest.ClientID, providertest.ClientSecret
		p.Start("fra")
		startURL := c.HTTP.URL + "/_open/oidc/start"
		if code, _, text := page(t, c.HTTP.URL+"/_open/sign-in", ""); code != 200 || !strings.Contains(text, startURL) {
			t.Errorf("listing the sign-in methods: %d %s", code, text)
		}
		if code, _, text := page(t, startURL, ""); code != 503 || !strings.Contains(text, "provider-unreachable") {
			t.Errorf("without the provider: %d %s", code, text)
		}
		provider.SetDown(false)
		p.Await("users are redirected to the provider", func() bool {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, startURL, nil)
			if err != nil {
				t.Fatal(err)
			}
			res, err := http.DefaultTransport.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			_ = res.Body.Close()
			return res.StatusCode == http.StatusFound && strings.HasPrefix(res.Header.Get("Location"), provider.URL+"/authorize?")
		})
	})
}

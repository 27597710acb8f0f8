package http_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/access/provider"
	"github.com/selvedge-db/selvedge/access/provider/providertest"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
)

// newOIDCWorld returns a fixture whose users sign in through a mock OpenID Connect provider.
func newOIDCWorld(t *testing.T, address string) (*world, *providertest.Provider) {
	t.Helper()
	idp, oidcBase := providertest.New(t), address+"/_open/oidc/"
	return newWorld(t, with(func(c *api.Config) {
		c.Accounts = &api.Accounts{Name: "Company account", SignInURL: oidcBase + "start", ByEmail: true, CreateUsers: true, Roles: map[string]map[string][]string{"makers": {"_system": {"read"}}},
			Provider: provider.New(provider.Config{Issuer: idp.URL, ClientID: providertest.ClientID, ClientSecret: providertest.ClientSecret, UserClaim: "email", GroupsClaim: "groups",
				Redirect: oidcBase + "callback", Env: c.Env})}
	})), idp
}

// authorizeAtProvider requests the provider's authorization URL, and returns the callback path that it redirects to.
func authorizeAtProvider(t *testing.T, address string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	res, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	_ = res.Body.Close()
	back, err := url.Parse(res.Header.Get("Location"))
	if err != nil || res.StatusCode != http.StatusFound {
		t.Fatalf("the provider answers %d %v", res.StatusCode, err)
	}
	return back.RequestURI()
}

// browse sends a GET with the headers of a browser's cross-site navigation.
func (w *world) browse(path, cookie string) *http.Response {
	w.t.Helper()
	r := httptest.NewRequest(http.MethodGet, "http://127.0.0.1:8400"+path, nil)
	r.Header.Set("Accept", "text/html,application/xhtml+xml")
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	if cookie != "" {
		r.Header.Set("Cookie", cookie)
	}
	rec := httptest.NewRecorder()
	w.server.ServeHTTP(rec, r)
	return rec.Result()
}

func TestSignInWithAProvider(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, idp := newOIDCWorld(t, "http://127.0.0.1:8400")
		ways := field(t, w.good(200, "GET", "/_open/sign-in", "", "Authorization", ""), "result").Items()
		if len(ways) != 3 || field(t, ways[2], "start").Str() != "http://127.0.0.1:8400/_open/oidc/start" {
			t.Fatalf("ways to sign in: %v", ways)
		}
		start := w.browse("/_open/oidc/start?return=%2Fconsole%2Fdata%3Ffabric%3Dshop", "")
		cookie := start.Cookies()[0]
		if start.StatusCode != 302 || !cookie.HttpOnly || cookie.SameSite != http.SameSiteLaxMode || cookie.MaxAge != 600 {
			t.Fatalf("start: %d, cookie %+v", start.StatusCode, cookie)
		}
		callback := w.browse(authorizeAtProvider(t, start.Header.Get("Location")), cookie.Name+"="+cookie.Value)
		page, token, _ := strings.Cut(callback.Header.Get("Location"), "#token=")
		if callback.StatusCode != 302 || page != "/console/data?fabric=shop" || token == "" || callback.Cookies()[0].MaxAge >= 0 {
			t.Fatalf("callback: %d %v", callback.StatusCode, callback.Header)
		}
		bearer := []string{"Authorization", "bearer " + token}
		user := field(t, w.good(200, "POST", base+"/key/validate", `{"jwt":"`+token+`"}`, bearer...), "result.user").Str()
		if user != "ana@example.org" {
			t.Errorf("the token belongs to %s", user)
		}
		w.good(200, "GET", base+"/collection", "", bearer...)
		w.good(200, "POST", base+"/collection", `{"name":"c"}`)
		if a := w.call("POST", base+"/document/c", `{}`, bearer...); a.status != 403 {
			t.Errorf("with the role read a document is written: %d %s", a.status, a.body)
		}
		idp.SetTokenClaims(map[string]any{"groups": nil})
		if text := w.expectSignInRefused(t, "", ""); !strings.Contains(text, "no group of ana@example.org has a role here") {
			t.Errorf("out of the group: %s", text)
		}
	})
}

// expectSignInRefused runs a sign-in that must fail, and returns the error page. A non-empty state or cookie replaces the correct one.
func (w *world) expectSignInRefused(t *testing.T, state, cookie string) string {
	t.Helper()
	start := w.browse("/_open/oidc/start", "")
	back := authorizeAtProvider(t, start.Header.Get("Location"))
	if state != "" {
		back += "&state=" + state
		back = strings.Replace(back, "state=", "other=", 1)
	}
	if cookie == "" {
		cookie = start.Cookies()[0].Name + "=" + start.Cookies()[0].Value
	}
	callback := w.browse(back, cookie)
	page, err := io.ReadAll(callback.Body)
	if err != nil || callback.StatusCode != 401 || callback.Header.Get("Location") != "" {
		t.Errorf("%d %v %v", callback.StatusCode, callback.Header, err)
	}
	return string(page)
}

func TestSignInRefusals(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, idp := newOIDCWorld(t, "http://127.0.0.1:8400")
		for _, cookie := range []string{"other=1", "selvedge-sign-in=x", "selvedge-sign-in=e30"} {
			if text := w.expectSignInRefused(t, "", cookie); !strings.Contains(text, "belongs to no sign-in") {
				t.Errorf("with the cookie %s: %s", cookie, text)
			}
		}
		if text := w.expectSignInRefused(t, "x", ""); !strings.Contains(text, "belongs to no sign-in") {
			t.Errorf("with another state: %s", text)
		}
		idp.SetTokenClaims(map[string]any{"email": "<b>ana"})
		if text := w.expectSignInRefused(t, "", ""); strings.Contains(text, "<b>ana") {
			t.Errorf("the page contains an unescaped claim: %s", text)
		}
		idp.SetDown(true)
		if a := w.call("GET", "/_open/oidc/start", "", "Authorization", ""); a.status != 302 {
			t.Errorf("a sign-in must start even if the discovered provider is down: %d %s", a.status, a.body)
		}
	})
}

func TestSignInWithoutAProvider(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		if ways := field(t, w.good(200, "GET", "/_open/sign-in", "", "Authorization", ""), "result").Items(); len(ways) != 2 {
			t.Errorf("ways to sign in: %v", ways)
		}
		w.bad(501, 9, "GET", "/_open/oidc/start", "", "Authorization", "")
		w.bad(501, 9, "GET", "/_open/oidc/callback?state=x&code=y", "", "Authorization", "")
	})
}

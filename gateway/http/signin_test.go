package http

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
	"github.com/selvedge-db/selvedge/internal/env"
)

// accountsWorld is a world that takes the accounts of a provider.
func accountsWorld(t *testing.T, address string) (*world, *providertest.Provider) {
	t.Helper()
	w, at := newWorld(t), providertest.New(t)
	begin := address + "/_open/oidc/"
	service := api.New(api.Config{Planet: w, Access: w.access, Env: env.Real(), Version: "0.1.0", Accounts: &api.Accounts{
		Name: "Company account", Begin: begin + "start", ByEmail: true, Create: true, Roles: map[string]map[string][]string{"makers": {"_system": {"read"}}},
		Provider: provider.New(provider.Config{Issuer: at.URL, ClientID: providertest.ClientID, ClientSecret: providertest.ClientSecret, User: "email", Groups: "groups",
			Redirect: begin + "callback", Env: env.Real()})}})
	t.Cleanup(service.Close)
	server, err := New(Config{Service: service})
	if err != nil {
		t.Fatal(err)
	}
	w.server = server
	return w, at
}

// visit sends a browser to an address of the provider, and gives the path to which it is sent back.
func visit(t *testing.T, address string) string {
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

// browse asks as a browser does that a person sends somewhere.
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
	t.Parallel()
	w, at := accountsWorld(t, "http://127.0.0.1:8400")
	ways := field(t, w.good(200, "GET", "/_open/sign-in", "", "Authorization", ""), "result").Items()
	if len(ways) != 3 || field(t, ways[2], "start").Str() != "http://127.0.0.1:8400/_open/oidc/start" {
		t.Fatalf("ways to sign in: %v", ways)
	}
	begun := w.browse("/_open/oidc/start?return=%2Fconsole%2Fdata%3Ffabric%3Dshop", "")
	cookie := begun.Cookies()[0]
	if begun.StatusCode != 302 || !cookie.HttpOnly || cookie.SameSite != http.SameSiteLaxMode || cookie.MaxAge != 600 {
		t.Fatalf("begun: %d, cookie %+v", begun.StatusCode, cookie)
	}
	ended := w.browse(visit(t, begun.Header.Get("Location")), cookie.Name+"="+cookie.Value)
	page, token, _ := strings.Cut(ended.Header.Get("Location"), "#token=")
	if ended.StatusCode != 302 || page != "/console/data?fabric=shop" || token == "" || ended.Cookies()[0].MaxAge >= 0 {
		t.Fatalf("ended: %d %v", ended.StatusCode, ended.Header)
	}
	bearer := []string{"Authorization", "bearer " + token}
	who := field(t, w.good(200, "POST", base+"/key/validate", `{"jwt":"`+token+`"}`, bearer...), "result.user").Str()
	if who != "ana@example.org" {
		t.Errorf("the token is of %s", who)
	}
	w.good(200, "GET", base+"/collection", "", bearer...)
	w.good(200, "POST", base+"/collection", `{"name":"c"}`)
	if a := w.call("POST", base+"/document/c", `{}`, bearer...); a.status != 403 {
		t.Errorf("with the role read a document is written: %d %s", a.status, a.body)
	}
	at.SetTokenClaims(map[string]any{"groups": nil})
	if text := w.refusal(t, "", ""); !strings.Contains(text, "no group of ana@example.org has a role here") {
		t.Errorf("out of the group: %s", text)
	}
}

// refusal signs in and gives the page that says why not; the state and the cookie may be others.
func (w *world) refusal(t *testing.T, state, cookie string) string {
	t.Helper()
	begun := w.browse("/_open/oidc/start", "")
	back := visit(t, begun.Header.Get("Location"))
	if state != "" {
		back += "&state=" + state
		back = strings.Replace(back, "state=", "other=", 1)
	}
	if cookie == "" {
		cookie = begun.Cookies()[0].Name + "=" + begun.Cookies()[0].Value
	}
	ended := w.browse(back, cookie)
	page, err := io.ReadAll(ended.Body)
	if err != nil || ended.StatusCode != 401 || ended.Header.Get("Location") != "" {
		t.Errorf("%d %v %v", ended.StatusCode, ended.Header, err)
	}
	return string(page)
}

func TestSignInRefusals(t *testing.T) {
	t.Parallel()
	w, at := accountsWorld(t, "http://127.0.0.1:8400")
	for _, cookie := range []string{"other=1", "selvedge-sign-in=x", "selvedge-sign-in=e30"} {
		if text := w.refusal(t, "", cookie); !strings.Contains(text, "belongs to no sign-in") {
			t.Errorf("with the cookie %s: %s", cookie, text)
		}
	}
	if text := w.refusal(t, "x", ""); !strings.Contains(text, "belongs to no sign-in") {
		t.Errorf("with another state: %s", text)
	}
	at.SetTokenClaims(map[string]any{"email": "<b>ana"})
	if text := w.refusal(t, "", ""); strings.Contains(text, "<b>ana") {
		t.Errorf("the page has what others wrote: %s", text)
	}
	at.SetDown(true)
	if a := w.call("GET", "/_open/oidc/start", "", "Authorization", ""); a.status != 302 {
		t.Errorf("known providers need not answer to begin: %d %s", a.status, a.body)
	}
}

func TestReturnStaysInTheConsole(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"": "/console/planet", "/console/": "/console/", "/console/data/c/a%2Fb?x=1": "/console/data/c/a%2Fb?x=1"} {
		if got, err := consolePath(text); got != want || err != nil {
			t.Errorf("%q: %q %v, want %q", text, got, err, want)
		}
	}
	for _, text := range []string{"https://evil.example/console/", "//evil.example/console/", "/console/../_api", "/console/%2e%2e/_api", "/docs/", "/consoles/", "console/",
		"/console/#token=x", "/\\evil.example", "/console/\\..\\x", "/console/\r\nx", "javascript:alert(1)"} {
		if got, err := consolePath(text); err == nil {
			t.Errorf("%q was taken as %q", text, got)
		}
	}
}

func TestSignInWithoutAProvider(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	if ways := field(t, w.good(200, "GET", "/_open/sign-in", "", "Authorization", ""), "result").Items(); len(ways) != 2 {
		t.Errorf("ways to sign in: %v", ways)
	}
	w.bad(501, 9, "GET", "/_open/oidc/start", "", "Authorization", "")
	w.bad(501, 9, "GET", "/_open/oidc/callback?state=x&code=y", "", "Authorization", "")
}

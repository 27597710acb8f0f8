package http

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// attemptCookie proves that the browser returning from the OpenID Connect provider is the one that started the sign-in. It
// grants no access, and is deleted when the sign-in ends.
const attemptCookie = "selvedge-sign-in"

// signInTimeoutSeconds is how long a user may take to sign in at the provider.
const signInTimeoutSeconds = 600

// signInCookie is the content of the cookie.
type signInCookie struct {
	api.SignInAttempt
	Return string // the console path to open after the sign-in
}

// listSignIns tells the console (the web UI) how people may sign in.
func (q *request) listSignIns() error {
	methods := []value.Value{value.Object(str("kind", "password"), str("name", "User and password")), value.Object(str("kind", "apikey"), str("name", "API key"))}
	if a := q.server.service.Accounts(); a != nil {
		methods = append(methods, value.Object(str("kind", "oidc"), str("name", a.Name), str("start", a.SignInURL)))
	}
	if q.server.service.OffersSignUp() {
		methods = append(methods, value.Object(str("kind", "sign-up"), str("name", "Create an account")))
	}
	return q.result(http.StatusOK, value.Array(methods...))
}

// startSignIn sends a browser to the provider.
func (q *request) startSignIn() error {
	returnPath, err := consolePath(q.query.get("return"))
	if err != nil {
		return q.showError(err)
	}
	ctx, err := q.context()
	if err != nil {
		return err
	}
	address, started, err := q.server.service.BeginSignIn(ctx)
	if err != nil {
		return q.showError(err)
	}
	text, err := json.Marshal(signInCookie{started, returnPath})
	if err != nil {
		return err
	}
	q.setAttemptCookie(base64.RawURLEncoding.EncodeToString(text), signInTimeoutSeconds)
	return q.redirect(address)
}

// endSignIn redirects a browser from the provider to the console. The token is in the URL's fragment, which browsers do not send to servers,
// so it appears in no log.
func (q *request) endSignIn() error {
	var started signInCookie
	if c, err := q.hr.Cookie(q.attemptCookieName()); err == nil {
		// A cookie that does not decode has no state, and is refused for that reason.
		text, _ := base64.RawURLEncoding.DecodeString(c.Value)
		_ = json.Unmarshal(text, &started)
	}
	q.setAttemptCookie("", -1)
	ctx, err := q.context()
	if err != nil {
		return err
	}
	params := q.hr.URL.Query()
	token, id, err := q.server.service.EndSignIn(ctx, started.SignInAttempt, api.SignInAnswer{State: params.Get("state"), Code: params.Get("code"),
		Error: params.Get("error"), Description: params.Get("error_description")})
	q.signing.tenant, q.signing.user = id.Tenant, id.User // for the audit entry
	if err != nil {
		return q.showError(err)
	}
	returnPath, err := consolePath(started.Return)
	if err != nil {
		return q.showError(err)
	}
	return q.redirect(returnPath + "#token=" + token)
}

// consolePath accepts only paths of the console, so that a crafted link cannot send a token elsewhere.
func consolePath(text string) (string, error) {
	if text == "" {
		return "/console/planet", nil
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "" || u.Host != "" || u.User != nil || !strings.HasPrefix(text, "/console/") || slices.Contains(strings.Split(u.Path, "/"), "..") ||
		strings.ContainsAny(text, "\\#") {
		return "", api.Fail(api.BadParameter, "return: %s: want a path of the console, as /console/data", quote(text))
	}
	return u.RequestURI(), nil
}

// isSignInOverTLS reports whether the configuration says that browsers reach this location over TLS.
func (q *request) isSignInOverTLS() bool {
	a := q.server.service.Accounts()
	return a != nil && strings.HasPrefix(a.SignInURL, "https://")
}

// attemptCookieName is the name of the cookie. With the __Host- prefix, browsers accept it from this exact host only.
func (q *request) attemptCookieName() string {
	if q.isSignInOverTLS() {
		return "__Host-" + attemptCookie
	}
	return attemptCookie
}

func (q *request) setAttemptCookie(text string, seconds int) {
	http.SetCookie(q.w, &http.Cookie{Name: q.attemptCookieName(), Value: text, Path: "/", MaxAge: seconds, HttpOnly: true, Secure: q.isSignInOverTLS(), SameSite: http.SameSiteLaxMode})
}

func (q *request) redirect(address string) error {
	h := q.headers()
	h.Set("Location", address)
	h.Set("Cache-Control", "no-store")
	h.Set("Referrer-Policy", "no-referrer")
	q.status = http.StatusFound
	q.w.WriteHeader(q.status)
	return nil
}

// showError shows an error as a page to a browser. Other clients get the usual envelope.
func (q *request) showError(err error) error {
	if !strings.Contains(q.header("Accept"), "text/html") {
		return err
	}
	e := api.AsError(err)
	h := q.headers()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
	h.Set("Cache-Control", "no-store")
	q.status = e.Status
	q.w.WriteHeader(q.status)
	q.out = append(q.out[:0], "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Not signed in · Selvedge</title><h1>You are not signed in</h1><p>"+
		html.EscapeString(e.Message)+"</p><p><a href=\"/console/\">Back to the console</a></p></html>\n"...)
	_, _ = q.w.Write(q.out) // a write fails only if the client has left
	return nil
}

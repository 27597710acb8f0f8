package issuer

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/value"
)

// The providers whose tokens need more than requirements.
const (
	auth0    = "auth0"
	clerk    = "clerk"
	cognito  = "cognito"
	entra    = "entra"
	keycloak = "keycloak"
	supabase = "supabase"
)

// preset is what Definition.Provider stands for.
type preset struct {
	require string         // Requirements as JSON
	address *regexp.Regexp // matches the usual values of the claim iss
	risk    string         // what happens without the preset
}

var presets = map[string]preset{
	auth0: {`{"gty":{"not":["client-credentials","client_credentials"]}}`, regexp.MustCompile(`^https://[^/]+\.auth0\.com(/|$)`),
		"machine-to-machine tokens get the roles of users"},
	clerk: {`{"sts":{"not":"pending"}}`, regexp.MustCompile(`^https://(clerk\.|[^/]+\.clerk\.accounts\.dev(/|$))`),
		"pending sessions get its roles, and lists with commas match no role"},
	cognito: {`{"token_use":["access","id"]}`, regexp.MustCompile(`^https://(issuer-)?cognito-idp\.`),
		"access tokens without the claim aud are refused"},
	entra: {`{"scp":{"present":true}}`, regexp.MustCompile(`^https://(login\.microsoftonline\.(com|us)|sts\.windows\.net|[^/]+\.ciamlogin\.com)/`),
		"tokens of applications get the roles of users, unverified addresses count, and tokens of version 1.0 are refused"},
	"firebase": {`{"firebase.sign_in_provider":{"not":"anonymous"}}`, regexp.MustCompile(`^https://securetoken\.google\.com/`),
		"anonymous accounts get its roles"},
	keycloak: {`{"gty":{"not":"client-credentials"},"typ":"Bearer"}`, regexp.MustCompile(`/realms/[^/]+/?$`),
		"service accounts get the roles of users, and ID and logout tokens count as access tokens"},
	supabase: {`{"aal":"aal2","is_anonymous":false}`, regexp.MustCompile(`/auth/v1/?$`),
		"anonymous accounts, and sessions that have skipped their second factor, get its roles"},
}

func providerNames() []string { return slices.Sorted(maps.Keys(presets)) }

func (d Definition) preset() preset { return presets[d.Provider] }

func (p preset) requirements() Requirements {
	required := Requirements{}
	if p.require != "" {
		for _, m := range value.Lazy(p.require).Members() {
			required[m.Name] = m.Value
		}
	}
	return required
}

func (d Definition) checkProvider() error {
	if _, known := presets[d.Provider]; !known && d.Provider != "" {
		return fmt.Errorf("provider is %.80q: want one of %s, or leave it out", d.Provider, strings.Join(providerNames(), ", "))
	}
	return nil
}

// MissingProvider returns a warning if the address is that of a known provider, which the definition does not name.
func (d Definition) MissingProvider() []string {
	for _, name := range providerNames() {
		if p := presets[name]; d.Provider == "" && p.address.MatchString(strings.ToLower(d.Issuer)) {
			return []string{fmt.Sprintf("set `provider: %s`, which requires the claims %s; by default %s", name, p.require, p.risk)}
		}
	}
	return nil
}

// Warnings describes the settings that are probably mistakes.
func (d Definition) Warnings() []string {
	if missing := d.MissingProvider(); missing != nil {
		return missing
	}
	if d.Provider == clerk && d.RoleClaims[clerkShared] != nil {
		return []string{"the claim o.per has only the permissions that a user has for every feature: map org_permissions, whose values look like org:FEATURE:PERMISSION"}
	}
	_, hasOwnProof := d.Require["email_verified"]
	usesEmail := d.RoleClaims["email"] != nil || slices.Contains(slices.Collect(maps.Values(d.Attributes)), "email")
	if d.Provider == supabase && usesEmail && !d.TrustEmail && !hasOwnProof {
		return []string{"the claim email counts as absent, because Supabase's tokens do not say whether it is verified: set `trustEmail: true` if the project confirms addresses"}
	}
	return nil
}

// Matches reports whether a token claims to be from the issuer and for its audience.
func (d Definition) Matches(t *Token) bool {
	audience := t.Audience
	if d.Provider == cognito && claimAt(t.claims, "aud").IsNull() && claimAt(t.claims, "token_use").Str() == "access" {
		audience = []string{claimAt(t.claims, "client_id").Str()}
	}
	return d.Issuer == t.Issuer && slices.Contains(audience, d.Audience)
}

var entraIssuer = regexp.MustCompile(`^https://login\.microsoftonline\.(?:com|us)/([^/]+)/v2\.0$`)

// MatchesEntraV1 is Matches for the access tokens of version 1.0, which Entra ID issues by default. They name the same directory by
// another address, and the API by its client id or by the default URI api://CLIENT.
func (d Definition) MatchesEntraV1(t *Token) bool {
	if d.Provider != entra || claimAt(t.claims, "ver").Str() != "1.0" {
		return false
	}
	address := entraIssuer.ReplaceAllString(d.Issuer, "https://sts.windows.net/$1/")
	return t.Issuer == address && (slices.Contains(t.Audience, d.Audience) || slices.Contains(t.Audience, "api://"+d.Audience))
}

// claim returns a claim as requirements, roles and attributes see it.
func (d Definition) claim(t *Token, path string) value.Value {
	v := claimAt(t.claims, path)
	switch {
	case d.isUnverifiedEmail(t, path):
		return value.Null()
	case d.Provider == auth0 && path == "gty" && strings.HasSuffix(t.subject, "@clients"): // not every token profile has gty
		return value.String("client-credentials")
	case d.Provider == keycloak && path == "gty" && t.isServiceAccount():
		return value.String("client-credentials")
	case d.Provider == entra && path == "azp" && v.IsNull(): // version 1.0 has another name for the calling application
		return claimAt(t.claims, "appid")
	case d.Provider == clerk:
		return t.clerkClaim(path, v)
	}
	return v
}

// isServiceAccount reports whether Keycloak has issued a token to a client for itself. No claim says so, and an administrator can remove
// the mapper of each of these.
func (t *Token) isServiceAccount() bool {
	has := func(name string) bool { return !claimAt(t.claims, name).IsNull() }
	return has("clientHost") || has("clientAddress") || strings.HasPrefix(claimAt(t.claims, "preferred_username").Str(), "service-account-") ||
		(has("client_id") || has("clientId")) && !has("sid") && !has("session_state")
}

// isUnverifiedEmail reports whether path names an address that the bearer may not own. Many tokens do not say, and only an issuer
// with a provider distrusts those.
func (d Definition) isUnverifiedEmail(t *Token, path string) bool {
	namespace, isEmail := strings.CutSuffix(path, "email")
	if d.TrustEmail || !isEmail || namespace != "" && !strings.HasSuffix(namespace, "/") {
		return false
	}
	for _, proof := range []string{namespace + "email_verified", "email_verified", "xms_edov"} { // the last is Entra's
		if v := claimAt(t.claims, proof); !v.IsNull() {
			texts := scalarTexts(v)
			return len(texts) != 1 || !strings.EqualFold(texts[0], "true") && texts[0] != "1"
		}
	}
	return d.Provider != ""
}

// entraBackdating is how long before its signing Entra ID may date a token's iat, to allow for slow clocks.
const entraBackdating = 5 * time.Minute

// SigningTime returns the earliest time at which a token can have been signed. A later one would let a revoked token through.
func (d Definition) SigningTime(t *Token) time.Time {
	signIn, ok := claimAt(t.claims, "auth_time").Int64() // no token is signed before its sign-in
	if d.Provider != entra || !ok {
		return t.Issued
	}
	return time.Unix(min(max(signIn, t.Issued.Unix()), t.Issued.Add(entraBackdating).Unix()), 0)
}

package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"

	"github.com/selvedge-db/selvedge/access"
	"github.com/selvedge-db/selvedge/access/provider"
	"github.com/selvedge-db/selvedge/api"
)

// SignInConfig names the OpenID Connect provider that users may sign in with. An empty
// issuer disables it. signInKeys documents the fields.
type SignInConfig struct {
	Issuer, ClientID, ClientSecret string
	Name                           string
	Tenant                         string
	Scopes                         []string
	UserClaim, RolesClaim          string
	Roles                          groupRoles
	Create                         bool
}

// groupRoles maps a user group at the provider to the roles that its users get in each fabric: {"staff": {"shop": ["reader"]}}.
type groupRoles map[string]map[string][]string

// parseGroupRoles accepts a map from the configuration file, or JSON text from the environment.
func parseGroupRoles(v any) (groupRoles, error) {
	text, ok := v.(string)
	if ok && strings.TrimSpace(text) == "" {
		return nil, nil
	}
	if !ok {
		encoded, err := json.Marshal(v)
		if err != nil {
			return nil, err
		}
		text = string(encoded)
	}
	var out groupRoles
	if err := json.Unmarshal([]byte(text), &out); err != nil {
		return nil, errors.New("want {GROUP: {FABRIC: [ROLE, ...]}}")
	}
	return out, nil
}

// signInKeys lists the settings with their type, default and help text. The "planet" in these texts is the whole installation, and its
// tenant is the operator's.
func signInKeys() []ConfigKey {
	return []ConfigKey{
		{"sign-in.issuer", "text", "", "Address of an OpenID Connect provider whose accounts people may [sign in](../operate/sign-in.md) with, as its discovery document names it. Without it single sign-on is disabled.",
			func(c *Config) any { return &c.SignIn.Issuer }},
		{"sign-in.client-id", "text", "", "The client ID of this planet at the provider.",
			func(c *Config) any { return &c.SignIn.ClientID }},
		{"sign-in.client-secret", "text", "", "The client secret from the provider. It may be empty if the provider requires none.",
			func(c *Config) any { return &c.SignIn.ClientSecret }},
		{"sign-in.name", "text", "Company account", "What the button says: Sign in with NAME.",
			func(c *Config) any { return &c.SignIn.Name }},
		{"sign-in.tenant", "text", "", "Tenant of the users. Defaults to the planet's tenant.",
			func(c *Config) any { return &c.SignIn.Tenant }},
		{"sign-in.scopes", "list", "email,profile", "The scopes to request besides `openid`. Some providers require `groups` here.",
			func(c *Config) any { return &c.SignIn.Scopes }},
		{"sign-in.claims.user", "text", "email", "The claim that identifies the user: `email` finds users by their e-mail address, another one, such as `sub`, by their name.",
			func(c *Config) any { return &c.SignIn.UserClaim }},
		{"sign-in.claims.roles", "text", "groups", "The claim that lists the person's groups. Dots lead to a nested one, such as `realm_access.roles`.",
			func(c *Config) any { return &c.SignIn.RolesClaim }},
		{"sign-in.roles", "map", "", "Roles of groups, as `{GROUP: {FABRIC: [ROLE]}}`. With it, roles in these fabrics follow the groups at every sign-in.",
			func(c *Config) any { return &c.SignIn.Roles }},
		{"sign-in.create", "bool", "false", "Create a user at the first sign-in of a person who is in a group with a role.",
			func(c *Config) any { return &c.SignIn.Create }},
	}
}

// validateSignIn checks the sign-in settings. say records a problem if its first argument is true.
func (c Config) validateSignIn(say sayer) {
	s := c.SignIn
	if s.Issuer == "" {
		say(s.ClientID != "" || s.ClientSecret != "" || len(s.Roles) > 0 || s.Create, "sign-in.issuer: missing: the address of the provider")
		return
	}
	say(!isSecureURL(s.Issuer), "sign-in.issuer: %q: want https://..., or http:// on this machine", s.Issuer)
	say(s.ClientID == "", "sign-in.client-id: missing: the client ID of this planet at the provider")
	say(s.UserClaim == "", "sign-in.claims.user: missing: the claim that identifies the user")
	say(s.Tenant != "" && access.CheckTenant(s.Tenant) != nil, "sign-in.tenant: %v", access.CheckTenant(s.Tenant))
	say(s.Create && len(s.Roles) == 0, "sign-in.create: needs sign-in.roles, which says what new users may do")
	say(c.HTTP.URL == "", "http.url: missing: the provider sends people back to it (sign-in)")
}

// isSecureURL reports whether a URL uses TLS or loopback.
func isSecureURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Host == "" {
		return false
	}
	addr, err := netip.ParseAddr(u.Hostname())
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || err == nil && addr.IsLoopback())
}

// accounts returns the service's sign-in settings, or nil if no provider is configured.
func (n *Node) accounts() *api.Accounts {
	s := n.cfg.SignIn
	if s.Issuer == "" {
		return nil
	}
	groups := s.RolesClaim
	if len(s.Roles) == 0 {
		groups = ""
	}
	baseURL := fmt.Sprintf("%s/_open/oidc/", strings.TrimRight(n.web.url, "/"))
	return &api.Accounts{Name: s.Name, SignInURL: baseURL + "start", Tenant: s.Tenant, ByEmail: s.UserClaim == "email", Roles: s.Roles, CreateUsers: s.Create,
		Provider: provider.New(provider.Config{Issuer: s.Issuer, ClientID: s.ClientID, ClientSecret: s.ClientSecret, Scopes: s.Scopes,
			UserClaim: s.UserClaim, GroupsClaim: groups, Redirect: baseURL + "callback", Env: n.env})}
}

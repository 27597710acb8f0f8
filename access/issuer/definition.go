// Package issuer verifies the tokens of identity providers (JWT, RFC 7519) against their public keys (JWKS, RFC 7517), and maps their claims
// to a subject, roles and attributes. It stores nothing and sends no requests; package api/enduser does both.
package issuer

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Definition says which tokens a fabric trusts, and what their bearers get.
type Definition struct {
	Issuer        string                         `json:"issuer"`                  // the exact value of the claim iss
	Audience      string                         `json:"audience"`                // a value of the claim aud
	JWKSURI       string                         `json:"jwksUri,omitempty"`       // empty for OpenID discovery
	SubjectPrefix string                         `json:"subjectPrefix,omitempty"` // goes before the claim sub
	Roles         []string                       `json:"roles,omitempty"`         // for every token
	RoleClaims    map[string]map[string][]string `json:"roleClaims,omitempty"`    // by the path of a claim, then by its value
	Attributes    map[string]string              `json:"attributes,omitempty"`    // paths of claims, by attribute

	Provider    string                  `json:"provider,omitempty"`    // selects a preset of requirements, and the provider's dialect
	Require     Requirements            `json:"require,omitempty"`     // for every token; replaces the preset claim by claim
	RoleRequire map[string]Requirements `json:"roleRequire,omitempty"` // by role; a token that fails them lacks only that role
	TrustEmail  bool                    `json:"trustEmail,omitempty"`  // the claim email counts even if it is not verified
}

// IsExtended reports whether the definition has members that were added in 0.4.0.
func (d Definition) IsExtended() bool {
	return d.Provider != "" || len(d.Require) > 0 || len(d.RoleRequire) > 0 || d.TrustEmail
}

const (
	maxIssuers   = 20 // per fabric
	maxTextBytes = 2000
	maxMappings  = 200 // roles, claim values and attributes of one issuer
)

var namePattern = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9_-]{0,63}$`)

// Check validates a definition and returns its normal form.
func (d Definition) Check(name string) (Definition, error) {
	d.SubjectPrefix = cmp.Or(d.SubjectPrefix, name+":")
	// No user name has a colon, and no prefix of this form begins with another, so subjects cannot collide.
	word, hasColon := strings.CutSuffix(d.SubjectPrefix, ":")
	switch {
	case !namePattern.MatchString(name):
		return d, fmt.Errorf("the name of an issuer is a letter and up to 63 letters, digits, _ or -, not %.80q", name)
	case !hasColon || !namePattern.MatchString(word):
		return d, fmt.Errorf("subjectPrefix is %.80q: want a name and a colon, as in %q", d.SubjectPrefix, name+":")
	case !hasValidLength(d.Issuer):
		return d, errors.New("issuer is missing or too long: want the claim iss of the tokens, as in https://example.eu.auth0.com/")
	case !hasValidLength(d.Audience):
		return d, errors.New("audience is missing or too long: want the claim aud of the tokens, so that those of other applications are refused")
	}
	if d.Provider == supabase {
		d.JWKSURI = cmp.Or(d.JWKSURI, strings.TrimSuffix(d.Issuer, "/")+"/.well-known/jwks.json")
	}
	if err := CheckURL(d.KeySource()); err != nil {
		return d, err
	}
	d.Roles = slices.Compact(slices.Sorted(slices.Values(d.Roles)))
	if len(d.RoleClaims) == 0 {
		d.RoleClaims = nil
	}
	if len(d.Attributes) == 0 {
		d.Attributes = nil
	}
	return d, cmp.Or(d.checkProvider(), d.checkMappings(), d.checkRequirements())
}

func hasValidLength(s string) bool { return s != "" && len(s) <= maxTextBytes }

func (d Definition) checkMappings() error {
	count := len(d.Roles) + len(d.Attributes)
	for path, byValue := range d.RoleClaims {
		if !hasValidLength(path) || len(byValue) == 0 {
			return fmt.Errorf(`roleClaims has %.80q: want the path of a claim, with roles by its values, as in {"plan": {"pro": ["subscriber"]}}`, path)
		}
		for claimed, roles := range byValue {
			if count += len(roles); !hasValidLength(claimed) || len(roles) == 0 {
				return fmt.Errorf("roleClaims has %.80q for %.80q: want a value of the claim, with at least one role", claimed, path)
			}
		}
	}
	for name, path := range d.Attributes {
		if name == "user" || name == "tenant" {
			return fmt.Errorf("the location sets the attribute %s: choose another name", name)
		}
		if name == "" || len(name) > 100 || !hasValidLength(path) {
			return fmt.Errorf("attributes has %.80q: want a name of 1 to 100 bytes, with the path of a claim", name)
		}
	}
	if count > maxMappings {
		return fmt.Errorf("an issuer maps at most %d roles and attributes, not %d", maxMappings, count)
	}
	if len(d.RoleNames()) == 0 {
		return errors.New("the tokens would have no rights: set roles or roleClaims")
	}
	return nil
}

// RoleNames lists all roles that a token can get.
func (d Definition) RoleNames() []string {
	names := slices.Clone(d.Roles)
	for _, byValue := range d.RoleClaims {
		for _, roles := range byValue {
			names = append(names, roles...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// KeySource returns the address of the keys, or else of the discovery document that names it.
func (d Definition) KeySource() string {
	return cmp.Or(d.JWKSURI, strings.TrimSuffix(d.Issuer, "/")+"/.well-known/openid-configuration")
}

// CheckURL refuses an address whose keys an attacker could replace in transit.
func CheckURL(address string) error {
	if u, err := url.Parse(address); err == nil && hasValidLength(address) && u.Hostname() != "" && u.User == nil {
		ip, _ := netip.ParseAddr(u.Hostname()) // the zero address is not loopback
		if u.Scheme == "https" || u.Scheme == "http" && (ip.IsLoopback() || u.Hostname() == "localhost") {
			return nil
		}
	}
	return errors.New("the URL of the keys must use https (or http on loopback) and contain no credentials: correct issuer or jwksUri")
}

// CheckAll refuses issuers that one fabric cannot have together.
func CheckAll(all map[string]Definition) error {
	if len(all) > maxIssuers {
		return fmt.Errorf("a fabric has at most %d issuers", maxIssuers)
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := CheckConflict(all, name); err != nil {
			return err
		}
	}
	return nil
}

// CheckConflict returns an error if another issuer accepts the same tokens as the named one, or maps different people to the same subjects.
func CheckConflict(all map[string]Definition, name string) error {
	d := all[name]
	for _, otherName := range slices.Sorted(maps.Keys(all)) {
		switch other := all[otherName]; {
		case otherName == name:
		case other.Issuer == d.Issuer && other.Audience == d.Audience:
			return fmt.Errorf("the issuers %s and %s have the same issuer and audience: remove one", name, otherName)
		case cmp.Or(other.SubjectPrefix, otherName+":") == cmp.Or(d.SubjectPrefix, name+":") && (other.Issuer != d.Issuer || other.JWKSURI != d.JWKSURI):
			return fmt.Errorf("the issuers %s and %s have the same subjectPrefix: change one", name, otherName)
		}
	}
	return nil
}

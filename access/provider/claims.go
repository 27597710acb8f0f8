package provider

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// claims are those of an ID token or of the UserInfo endpoint.
type claims map[string]any

// UnmarshalJSON keeps the digits of numbers. As float64, two long identifiers could become equal.
func (c *claims) UnmarshalJSON(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode((*map[string]any)(c))
}

// find returns the claim with a name or a dotted path, or nil. Names can contain dots themselves, as URLs and client IDs do.
func (c claims) find(path string) any {
	if claim := c[path]; claim != nil {
		return claim
	}
	for i, r := range path {
		if nested, ok := c[path[:i]].(map[string]any); ok && r == '.' {
			if claim := claims(nested).find(path[i+1:]); claim != nil {
				return claim
			}
		}
	}
	return nil
}

func (c claims) text(name string) string { return textOf(c[name]) }

// textOf returns a string or the digits of a number, and "" for anything else.
func textOf(claim any) string {
	if number, ok := claim.(json.Number); ok {
		return number.String()
	}
	text, _ := claim.(string)
	return text
}

// isTrue reads a boolean, which some providers send as a string or a number.
func isTrue(claim any) bool {
	return claim == true || strings.EqualFold(textOf(claim), "true") || textOf(claim) == "1"
}

// marksUnverified reports whether the claims mark an e-mail address as unverified. Entra ID sends xms_edov in place of email_verified.
func (c claims) marksUnverified(email string) bool {
	if own := c.text("email"); own != "" && !strings.EqualFold(own, email) {
		return false
	}
	return slices.ContainsFunc([]string{"email_verified", "xms_edov"}, func(name string) bool {
		verified, present := c[name]
		return present && !isTrue(verified)
	})
}

// withholds reports whether the provider has a claim that it did not send, as Entra ID does with more than 200 groups.
func (c claims) withholds(path string) bool {
	distributedClaims, _ := c["_claim_names"].(map[string]any)
	for name := range distributedClaims {
		if path == name || strings.HasPrefix(path, name+".") {
			return true
		}
	}
	return path == "groups" && isTrue(c["hasgroups"])
}

// claimSources are the claims of the ID token, followed by those of the UserInfo endpoint if it was queried.
type claimSources []claims

func (s claimSources) find(path string) any {
	for _, c := range s {
		if claim := c.find(path); claim != nil {
			return claim
		}
	}
	return nil
}

// needsUserInfo reports whether a configured claim is missing. Many providers put few claims in the token.
func (p *Provider) needsUserInfo(s claimSources) bool {
	return s.find(p.cfg.UserClaim) == nil || p.cfg.GroupsClaim != "" && s.find(p.cfg.GroupsClaim) == nil
}

func fetchUserInfo(ctx context.Context, o *oidc.Provider, token *oauth2.Token, subject string) (claims, error) {
	var all claims
	info, err := o.UserInfo(ctx, oauth2.StaticTokenSource(token))
	if err == nil {
		err = info.Claims(&all)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: fetching UserInfo claims: %w", ErrUnavailable, err)
	}
	if info.Subject != subject { // OpenID Connect Core, section 5.3.2
		return nil, fmt.Errorf("%w: the provider's UserInfo endpoint returned a subject that differs from the token's", ErrRefused)
	}
	return all, nil
}

// person builds a Person from the claims. An unverified e-mail address is dropped, or is an error if it serves as the user name.
func (p *Provider) person(s claimSources) (out Person, err error) {
	out = Person{Issuer: p.cfg.Issuer, ClientID: p.cfg.ClientID, Subject: s[0].text("sub"),
		Name: textOf(s.find(p.cfg.UserClaim)), Email: textOf(s.find("email")), DisplayName: textOf(s.find("name"))}
	if out.Name == "" {
		return Person{}, fmt.Errorf("%w: the provider did not send the claim %q, which names users here (sign-in.claims.user)", ErrRefused, p.cfg.UserClaim)
	}
	if slices.ContainsFunc(s, func(c claims) bool { return c.marksUnverified(out.Email) }) {
		if p.cfg.UserClaim == "email" {
			return Person{}, fmt.Errorf("%w: the provider has not verified the e-mail address %s", ErrRefused, out.Email)
		}
		out.Email = ""
	}
	if out.Groups, err = p.groups(s); err != nil {
		return Person{}, err
	}
	return out, nil
}

// groups returns the person's groups, and fails if they are unknown. Assuming none would remove the user's roles, and keeping
// the stored roles could keep those of groups that the person has left.
func (p *Provider) groups(s claimSources) ([]string, error) {
	path := p.cfg.GroupsClaim
	if path == "" {
		return nil, nil
	}
	switch claim := s.find(path).(type) {
	case nil:
		if slices.ContainsFunc(s, func(c claims) bool { return c.withholds(path) }) {
			return nil, fmt.Errorf("%w: the provider left out the claim %q, as it does for a person with too many groups; "+
				"let it send only the groups of this application, or name a claim with application roles in sign-in.claims.roles", ErrRefused, path)
		}
		return nil, nil
	case string, json.Number:
		return []string{textOf(claim)}, nil
	case []any:
		var groups []string
		for _, item := range claim {
			if group := textOf(item); group != "" {
				groups = append(groups, group)
			}
		}
		return groups, nil
	}
	return nil, fmt.Errorf("%w: the claim %q is not a list of groups; name a list in sign-in.claims.roles, such as realm_access.roles", ErrRefused, path)
}

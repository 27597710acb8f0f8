package access

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/selvedge-db/selvedge/value"
)

// This file is the last step of single sign-on. An OpenID Connect provider has confirmed, say, that the caller is ada@example.com
// and belongs to the group "analysts". MapGroups turns the groups into roles, and Admit signs her in as a database user with them.

// SSOUser is a person whom an external identity provider has authenticated.
type SSOUser struct {
	Tenant string // empty means the tenant of the installation's operator
	// Name is the provider's name for the person, which decides the user name. If it is empty, the user is looked up by Email.
	Name               string
	Account            Account
	Email, DisplayName string
	// Roles replaces the user's roles in the listed fabrics. Other fabrics are unaffected.
	Roles map[string][]string
	// Create allows creating the user, provided that the person has a role.
	Create bool

	// Admit records how the person was identified: by Email, or by a Name that is the provider's account ID (Account.Subject).
	byEmail, bySubject bool
}

// MapGroups returns the roles, by fabric, of a member of some groups; mapping[group][fabric] lists the roles that a group gives.
// The result includes every fabric in the mapping, so that a user who left a group loses its roles.
func MapGroups(mapping map[string]map[string][]string, groups []string) map[string][]string {
	out := map[string][]string{}
	for group, fabrics := range mapping {
		for fabric, roles := range fabrics {
			if slices.Contains(groups, group) {
				out[fabric] = append(out[fabric], roles...)
			} else if out[fabric] == nil {
				out[fabric] = []string{}
			}
		}
	}
	for fabric, roles := range out {
		slices.Sort(roles)
		out[fabric] = slices.Compact(roles)
	}
	return out
}

// Admit completes a single sign-on: it finds or creates the person's user, updates its roles and signs a session token. It
// refuses the user root, because an external provider must not decide who that is.
func (a *Access) Admit(ctx context.Context, g SSOUser) (string, Identity, error) {
	if g.Tenant == "" {
		g.Tenant = a.planet() // the operator's tenant
	}
	for fabric, roles := range g.Roles {
		for _, name := range roles {
			// If a fabric is dropped and created again, a change meant for the old one can still reach a role of the new one.
			// Such a role is stale. It blocks access to its fabric, but not the sign-in.
			if _, err := a.Role(g.Tenant, fabric, name); err != nil && !errors.Is(err, errStaleRole) {
				return "", Identity{}, fmt.Errorf("the role %s of the fabric %s, to which a group is mapped: %w", name, fabric, err)
			}
		}
	}
	g.byEmail, g.bySubject = g.Name == "", g.Name != "" && g.Name == g.Account.Subject
	u, err := g.resolveUser(a)
	switch {
	case err != nil:
		return "", Identity{}, err
	case u == nil:
		err = g.provision(ctx, a)
	case u.Name == RootUser:
		err = fmt.Errorf("%w: the user root signs in only with its own password or API key", ErrUnauthorized)
	case !u.Active:
		err = fmt.Errorf("%w: the user %s is not active", ErrUnauthorized, u.Name)
	default:
		// link binds the user to the provider's account at the first sign-in, and refuses any other account later.
		if err = g.link(ctx, a); err == nil {
			err = g.syncRoles(ctx, a, &u.held) // held has the user's stored roles and grants
		}
	}
	if err != nil {
		return "", Identity{}, err
	}
	id := Identity{Tenant: g.Tenant, User: g.Name}
	token, err := a.Sign(id)
	return token, id, err
}

// resolveUser returns the person's user, or nil, and sets g.Name to the name of that user.
func (g *SSOUser) resolveUser(a *Access) (*user, error) {
	if g.Name != "" {
		// An invalid name is replaced by a generated one, _TEXT-HASH. So is a name that already has that form, because it could
		// otherwise claim the user that was generated for another person.
		if CheckUser(g.Name) != nil || isDerivedName(g.Name) {
			g.Name = derivedName(g.Account.Issuer, g.Name)
		}
		return a.findUser(g.Tenant, g.Name)
	}
	if !strings.Contains(g.Email, "@") {
		return nil, fmt.Errorf("%w: %q is not an e-mail address", ErrUnauthorized, g.Email)
	}
	known, err := a.ByEmail(g.Email)
	switch {
	case errors.Is(err, ErrUserNotFound):
		g.Name = userNameFromEmail(g.Email)
		other, err := a.findUser(g.Tenant, g.Name)
		if other != nil || CheckUser(g.Name) != nil {
			g.Name = derivedName(g.Account.Issuer, g.Email)
		}
		return nil, err
	case err != nil:
		return nil, err
	case known.Tenant != g.Tenant:
		return nil, fmt.Errorf("%w: the user with the address %s belongs to another tenant", ErrUnauthorized, g.Email)
	case lowerReversibly(known.Email) != lowerReversibly(g.Email):
		// The lookup ignores case, and so equates a dotless i with i, and the Kelvin sign with k.
		return nil, fmt.Errorf("%w: the address %+q only resembles that of a user", ErrUnauthorized, g.Email)
	}
	g.Name = known.Name
	return a.findUser(g.Tenant, g.Name)
}

// lowerReversibly lower-cases only the letters that upper-casing would restore: K becomes k, but the Kelvin sign stays.
func lowerReversibly(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.ToUpper(unicode.ToLower(r)) != r {
			return r
		}
		return unicode.ToLower(r)
	}, text)
}

// userNameFromEmail derives a user name from an e-mail address.
func userNameFromEmail(email string) string {
	name := strings.Map(func(r rune) rune {
		if CheckUser("_"+string(r)) != nil {
			return '_'
		}
		return r
	}, email)
	if CheckUser(name) != nil {
		name = "_" + name
	}
	return name
}

// provision creates the person's user. It sets a random password, because tokens are bound to
// the password hash.
func (g *SSOUser) provision(ctx context.Context, a *Access) error {
	if !g.Create {
		return fmt.Errorf("%w: there is no user for %s here; ask the owner of the planet for one, with the name %s", ErrUnauthorized, g.label(), g.Name)
	}
	if !hasAnyRole(g.Roles) {
		return g.errNoRole()
	}
	u := User{Tenant: g.Tenant, Name: g.Name, Email: g.Email, DisplayName: g.DisplayName, Active: true, Extra: value.Object()}
	extraMembers := []value.Member{field(rolesMember, rolesValue(g.Roles)), g.Account.linkPatch()}
	err := createUser(ctx, a, u, a.random.text(secretBytes), extraMembers...)
	if errors.Is(err, ErrEmailExists) && !g.byEmail { // several accounts can share an address, but users cannot
		u.Email = ""
		err = createUser(ctx, a, u, a.random.text(secretBytes), extraMembers...)
	}
	return err
}

// syncRoles stores g.Roles, if set, in an existing user. It refuses the sign-in if that leaves the user without any role or direct grant.
func (g *SSOUser) syncRoles(ctx context.Context, a *Access, current *privileges) error {
	if g.Roles == nil {
		return nil
	}
	holder := Holder{Tenant: g.Tenant, Name: g.Name}
	for _, fabric := range slices.Sorted(maps.Keys(g.Roles)) {
		// The user's rights are stale if some were written for a dropped fabric of the same name, which current.markers reveals.
		// That locks the user out of the new fabric until its roles there are assigned again, by an administrator or by this sign-in.
		stale, err := a.fabrics.isStale(g.Tenant, fabric, current.markers)
		if stale {
			err = a.assign(ctx, holder, fabric, append([]string{}, g.Roles[fabric]...), nil)
		}
		if err != nil {
			return err
		}
	}
	merged := maps.Clone(current.roles)
	if merged == nil {
		merged = map[string][]string{}
	}
	maps.Copy(merged, g.Roles)
	if current.roles == nil || !maps.EqualFunc(merged, current.roles, slices.Equal) {
		if err := a.patchHolder(ctx, holder, field(rolesMember, rolesValue(g.Roles))); err != nil {
			return err
		}
	}
	if !hasAnyRole(merged) && !current.grants.hasLevels() {
		return g.errNoRole()
	}
	return nil
}

func (g *SSOUser) label() string {
	if g.Email != "" {
		return g.Email
	}
	return g.Name
}

func (g *SSOUser) errNoRole() error {
	return fmt.Errorf("%w: no group of %s has a role here; ask the owner of the planet", ErrUnauthorized, g.label())
}

func hasAnyRole(roles map[string][]string) bool {
	for _, names := range roles {
		if len(names) > 0 {
			return true
		}
	}
	return false
}

func rolesValue(roles map[string][]string) value.Value {
	var out []value.Member
	for _, fabric := range slices.Sorted(maps.Keys(roles)) {
		out = append(out, field(fabric, stringArray(roles[fabric])))
	}
	return value.Object(out...)
}

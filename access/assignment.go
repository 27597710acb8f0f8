package access

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Assignment is what a user or API key gets in the commit that creates it, so that no location ever sees it with more rights.
type Assignment struct {
	Roles      map[string][]string // by fabric; nil leaves all rights, empty gives none
	Attributes value.Value         // an object, or null
}

// members checks an assignment and returns it as members of the holder's document.
func (as Assignment) members(a *Access, h Holder) ([]value.Member, error) {
	var out []value.Member
	if !as.Attributes.IsNull() {
		if err := checkAttributes(as.Attributes); err != nil {
			return nil, err
		}
		out = append(out, one(attributesMember, as.Attributes))
	}
	if as.Roles == nil {
		return out, nil
	}
	if err := h.limitable(); err != nil {
		return nil, err
	}
	if err := fabric.AllowRoles(a.system); err != nil {
		return nil, err
	}
	roles := map[string][]string{}
	for in, names := range as.Roles {
		roles[in] = []string{}
		for _, name := range names {
			if _, err := a.Role(h.Tenant, in, name); err != nil {
				return nil, err
			}
			if !slices.Contains(roles[in], name) {
				roles[in] = append(roles[in], name)
			}
		}
	}
	return append(out, one(rolesMember, rolesValue(roles))), nil
}

// CreateUser creates a user that has the assignment.
func (as Assignment) CreateUser(ctx context.Context, a *Access, u User, password string) error {
	more, err := as.members(a, Holder{Tenant: u.Tenant, Name: u.Name})
	if err != nil {
		return err
	}
	return createUser(ctx, a, u, password, more...)
}

// CreateKey creates an API key that has the assignment, and returns its whole text.
func (as Assignment) CreateKey(ctx context.Context, a *Access, tenant, user, id string) (string, error) {
	more, err := as.members(a, Holder{Tenant: tenant, Name: id, Key: true})
	if err != nil {
		return "", err
	}
	return createKey(ctx, a, tenant, user, id, "", more...)
}

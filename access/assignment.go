package access

import (
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/value"
)

// Assignment holds the roles and attributes of a new user or API key. They are written in the commit that creates it: with a second
// commit, a location could see it before it has a list of roles, and so with all rights.
type Assignment struct {
	Roles      map[string][]string // by fabric; nil grants all rights, empty grants none
	Attributes value.Value         // values that access rules can test, such as a team: an object, or null
}

// documentMembers validates an assignment and returns it as JSON fields for the stored record of h, the new user or key.
func (as Assignment) documentMembers(ctx context.Context, a *Access, h Holder) ([]value.Member, error) {
	var out []value.Member
	if !as.Attributes.IsNull() {
		if err := checkAttributes(as.Attributes); err != nil {
			return nil, err
		}
		out = append(out, field(attributesMember, as.Attributes))
	}
	if as.Roles == nil {
		return out, nil
	}
	if err := h.checkRestrictable(); err != nil { // the user root cannot have roles
		return nil, err
	}
	if h.IsAPIKey && isMonitor(as.Roles) { // the built-in role for reading metrics needs no lookup
		return append(out, field(rolesMember, rolesValue(as.Roles))), nil
	}
	roles := map[string][]string{}
	for fabricName, names := range as.Roles {
		target, err := a.assignmentTarget(h.Tenant, fabricName)
		if err != nil {
			return nil, err
		}
		// A fabric can be dropped and created again. The marker keeps the roles from applying to a later fabric of the same name.
		out = append(out, target.newMarker()...)
		roles[fabricName] = []string{}
		for _, name := range names {
			if _, err := a.Role(h.Tenant, fabricName, name); err != nil {
				return nil, err
			}
			if !slices.Contains(roles[fabricName], name) {
				roles[fabricName] = append(roles[fabricName], name)
			}
		}
	}
	return append(out, field(rolesMember, rolesValue(roles))), nil
}

// CreateUser creates a user that has the assignment.
func (as Assignment) CreateUser(ctx context.Context, a *Access, u User, password string) error {
	extraMembers, err := as.documentMembers(ctx, a, Holder{Tenant: u.Tenant, Name: u.Name})
	if err != nil {
		return err
	}
	return createUser(ctx, a, u, password, extraMembers...)
}

// CreateKey creates an API key that has the assignment, and returns its full text.
func (as Assignment) CreateKey(ctx context.Context, a *Access, tenant, user, id string) (string, error) {
	extraMembers, err := as.documentMembers(ctx, a, Holder{Tenant: tenant, Name: id, IsAPIKey: true})
	if err != nil {
		return "", err
	}
	return createKey(ctx, a, tenant, user, id, "", extraMembers...)
}

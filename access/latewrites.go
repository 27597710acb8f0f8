package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A location that has not yet learned of a removal can still change the removed user, or add a user to the removed tenant. If the
// name has been reused when that write arrives, the merge applies it to the successor. The write cannot be separated from the
// merged document, so these members only reveal it. Such a user is suspended: it counts as inactive until an administrator resets it.
const (
	// changedPrefix begins the name of a member in a user's document. The rest is the creation id (see creationsMember) of the user
	// that a change was meant for. The value is a random text, so that every change writes it, or null after a reset.
	changedPrefix = "changed:"
	// tenantCreationMember is a creation id of the tenant's root, as it was when the user was created or reset.
	tenantCreationMember = "tenantCreation"
)

// changeMarker returns the member that names the user for which a change of credentials or permissions is meant.
func (r random) changeMarker(u *user) value.Member {
	return field(changedPrefix+u.creations[0], value.String(r.text(creationIDBytes)))
}

// lateChanges returns the names of the markers that changes for an earlier user of the name have left in a document.
func lateChanges(doc value.Value) (markers []string) {
	for _, m := range doc.Members() {
		if id, ok := strings.CutPrefix(m.Name, changedPrefix); ok && !m.Value.IsNull() && !slices.Contains(creationsOf(doc), id) {
			markers = append(markers, m.Name)
		}
	}
	return markers
}

// tenantBinding returns the member that binds a user to the current tenant of that name. Root itself needs none.
func (r *records) tenantBinding(tenant, name string) ([]value.Member, error) {
	root, err := r.findUser(tenant, RootUser)
	if err != nil || root == nil || name == RootUser {
		return nil, err
	}
	return []value.Member{field(tenantCreationMember, value.String(root.creations[0]))}, nil
}

// parseUser reads a user's document, and deactivates the result if the user is suspended.
func (r *records) parseUser(doc value.Value) (*user, error) {
	u := &user{User: userOf(doc), hash: text(doc, "hash"), held: privilegesOf(doc), creations: creationsOf(doc), lateChanges: lateChanges(doc)}
	u.suspended = len(u.lateChanges) > 0
	if id, bound := doc.Get(tenantCreationMember); bound && u.Name != RootUser {
		root, err := r.findUser(u.Tenant, RootUser)
		if err != nil {
			return nil, err
		}
		u.suspended = u.suspended || root != nil && !slices.Contains(root.creations, id.Str())
	}
	u.Active = u.Active && !u.suspended
	return u, nil
}

// changeMembers returns what a change adds to its patch: the marker, and the members that end a suspension if it is a reset.
//
// A reset sets a password and activates the user. Users cannot activate themselves, so a request that was authenticated just
// before the suspension cannot end it. Root is never deactivated and has no roles, so a new password is enough for it.
func (b *rolebook) changeMembers(tenant, name string, c UserChange) ([]value.Member, error) {
	u, err := b.findUser(tenant, name)
	if err != nil || u == nil {
		return nil, err // the commit reports a missing user
	}
	activates := c.Active != nil && *c.Active
	if c.Password == nil && c.Email == nil && !c.Unlink && !activates {
		return nil, nil // the change gives nobody access
	}
	members := []value.Member{b.random.changeMarker(u)}
	switch {
	case u.suspended && c.Password != nil && (activates || name == RootUser):
		for _, marker := range u.lateChanges {
			members = append(members, field(marker, value.Null()))
		}
		binding, err := b.tenantBinding(tenant, name)
		return append(members, binding...), err
	case u.suspended && activates:
		return nil, fmt.Errorf("%w: the user %s has received a write for a removed user or tenant of the same name; "+
			"check its roles and grants, then activate it together with a new password", ErrBadArgument, name)
	}
	return members, nil
}

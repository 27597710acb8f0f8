package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// A location that has not yet learned of a removal can still change the removed user, or add a user to the removed tenant. If the
// name has been reused when that write arrives, the merge applies it to the successor. The write cannot be separated from the
// merged document, so it can only be detected: a user gets a random id each time it is created, and the JSON members below record
// which id a write was meant for. On a mismatch the user is suspended: it counts as inactive until an administrator resets it.
const (
	// changedPrefix begins the names of markers, "changed:CREATION:ORIGIN". CREATION is the id (see creationsMember) of the user
	// that a change was meant for. ORIGIN identifies the writing location, so that no other location's marker can win over it.
	// The value is a new random text for every change.
	changedPrefix = "changed:"
	// acceptedMember lists the values of the markers that the last reset has seen. A change that arrives later has another value.
	acceptedMember = "accepted"
	// tenantCreationsMember maps each creation id of the user to a creation id of its tenant's user root. That id tells
	// tenants of the same name apart.
	tenantCreationsMember = "tenantCreations"
)

// changeMarker returns the member that names the user for which a change of credentials or permissions is meant.
func (b *rolebook) changeMarker(u *user) value.Member {
	origin, _ := b.system.Membership()
	return field(fmt.Sprintf("%s%s:%d", changedPrefix, u.creations[0], origin), value.String(b.random.text(creationIDBytes)))
}

// holderMarker returns the changeMarker of a holder, or nothing for an API key or a missing user.
func (b *rolebook) holderMarker(h Holder) ([]value.Member, error) {
	if h.Key {
		return nil, nil
	}
	u, err := b.findUser(h.Tenant, h.Name)
	if err != nil || u == nil {
		return nil, err
	}
	return []value.Member{b.changeMarker(u)}, nil
}

// foreignMarkers returns the values of the markers in a user's document that name none of the creation ids.
func foreignMarkers(doc value.Value, creations []string) (markers []value.Value) {
	for _, m := range doc.Members() {
		if rest, ok := strings.CutPrefix(m.Name, changedPrefix); ok {
			if id, _, _ := strings.Cut(rest, ":"); !slices.Contains(creations, id) {
				markers = append(markers, m.Value)
			}
		}
	}
	return markers
}

// creationMembers returns the members that give a user these creation ids, and bind it to the current tenant of its name.
func (r *records) creationMembers(tenant string, creations []string) ([]value.Member, error) {
	root, err := r.findUser(tenant, RootUser)
	if err != nil {
		return nil, err
	}
	var ids, tenants []value.Member
	for _, id := range creations {
		ids = append(ids, field(id, value.Bool(true)))
		if root != nil {
			tenants = append(tenants, field(id, value.String(root.creations[0])))
		}
	}
	return []value.Member{field(creationsMember, value.Object(ids...)), field(tenantCreationsMember, value.Object(tenants...))}, nil
}

// foreignCreations returns the creation ids in a user's document that were made for an earlier tenant of the same name.
func (r *records) foreignCreations(doc value.Value) (ids []string, err error) {
	tenants, _ := doc.Get(tenantCreationsMember)
	if tenants.Len() == 0 || text(doc, "user") == RootUser {
		return nil, nil
	}
	root, err := r.findUser(text(doc, "tenant"), RootUser)
	if err != nil || root == nil {
		return nil, err
	}
	for _, m := range tenants.Members() {
		if !slices.Contains(root.creations, m.Value.Str()) {
			ids = append(ids, m.Name)
		}
	}
	return ids, nil
}

// parseUser reads a user's document, and deactivates the result if the user is suspended.
func (r *records) parseUser(doc value.Value) (*user, error) {
	u := &user{User: userOf(doc), hash: text(doc, "hash"), held: privilegesOf(doc), creations: creationsOf(doc)}
	foreign, err := r.foreignCreations(doc)
	if err != nil {
		return nil, err
	}
	accepted, _ := doc.Get(acceptedMember)
	unseen := func(marker value.Value) bool { return !slices.Contains(stringList(accepted), marker.Str()) }
	u.Suspended = len(foreign) > 0 || slices.ContainsFunc(foreignMarkers(doc, u.creations), unseen)
	u.Active = u.Active && !u.Suspended
	return u, nil
}

// RootSuspended reports whether a tenant's root is suspended. It bypasses the cache, so that a list of all tenants does not
// evict the users that are signed in.
func (r *records) RootSuspended(tenant string) (bool, error) {
	doc, found, err := r.read(usersCollection, tenant+":"+RootUser)
	if err != nil || !found {
		return false, err
	}
	root, err := r.parseUser(doc)
	return err == nil && root.Suspended, err
}

// changeMembers returns what a change of a user adds to its patch: a marker, or the members of a reset.
//
// A reset sets a password and activates the user. Users cannot activate themselves, so a request that was authenticated just
// before the suspension cannot end it. Root has no roles, so a new password is enough for it.
func (b *rolebook) changeMembers(tenant, name string, c UserChange) ([]value.Member, error) {
	u, err := b.findUser(tenant, name)
	if err != nil || u == nil {
		return nil, err // the commit reports a missing user
	}
	activates := c.Active != nil && *c.Active
	switch {
	case u.Suspended && c.Password != nil && (activates || name == RootUser):
		return b.resetMembers(tenant, name)
	case u.Suspended && activates:
		return nil, fmt.Errorf("%w: the user %s has received a write for a removed user or tenant of the same name; "+
			"check its e-mail address, roles, grants and attributes, then activate it together with a new password", ErrBadArgument, name)
	case c.Password == nil && c.Email == nil && c.Extra == nil && !c.Unlink && !activates:
		return nil, nil // the change gives nobody access
	}
	return []value.Member{b.changeMarker(u)}, nil
}

// resetMembers returns the members that end a suspension. They also invalidate the API keys of an earlier tenant's user, and the links to
// accounts of identity providers, which an administrator cannot inspect.
func (b *rolebook) resetMembers(tenant, name string) ([]value.Member, error) {
	doc, _, err := b.read(usersCollection, tenant+":"+name)
	if err != nil {
		return nil, err
	}
	foreign, err := b.foreignCreations(doc)
	if err != nil {
		return nil, err
	}
	creations := slices.DeleteFunc(creationsOf(doc), func(id string) bool { return slices.Contains(foreign, id) })
	if len(creations) == 0 {
		creations = []string{b.random.text(creationIDBytes)}
	}
	var members []value.Member
	if len(foreign) > 0 {
		if members, err = b.creationMembers(tenant, creations); err != nil {
			return nil, err
		}
	}
	return append(members, field(acceptedMember, value.Array(foreignMarkers(doc, creations)...)), field(subjectsMember, value.Object()),
		b.changeMarker(&user{creations: creations})), nil
}

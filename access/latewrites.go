package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/value"
)

// Suppose that location A removes the user alice and creates a new alice, while location B, unaware of that, changes the old alice's
// password. A user is a CRDT document keyed by tenant and name, so the merge can give that password to the new alice. Likewise, a
// user that B adds to a removed tenant appears in a new tenant of the same name.
//
// Such a late write cannot be separated from the merged document, so it is only detected. A user gets a random creation id each
// time it is created, and has several if locations create it concurrently. The JSON members (fields) below record which id a write
// was meant for. On a mismatch the user is suspended: it counts as inactive until an administrator resets it (see changeMembers).
const (
	// changedPrefix begins the name of a marker: the field "changed:CREATION:ORIGIN" that a change adds to the user's document.
	// CREATION is the creation id that the writer saw. ORIGIN is the writer's replica id, so that the markers of two locations never
	// overwrite each other. The value is a new random text for every change.
	changedPrefix = "changed:"
	// acceptedMember lists the values of the mismatched markers at the last reset, which no longer suspend the user. A late write
	// that arrives after the reset has another value, and suspends the user again.
	acceptedMember = "accepted"
	// tenantCreationsMember maps each creation id of the user to the tenant that it was created in. A creation id of the tenant's
	// root user stands for the tenant, which tells tenants of the same name apart.
	tenantCreationsMember = "tenantCreations"
)

// changeMarker returns a new marker, to be written with a change of the credentials or permissions of that creation.
func (b *rolebook) changeMarker(creation string) value.Member {
	replicaID, _ := b.system.Membership()
	return field(fmt.Sprintf("%s%s:%d", changedPrefix, creation, replicaID), value.String(b.random.text(creationIDBytes)))
}

// creation returns the creation id of a key, which is derived from its secret. A key with a mismatched marker is inactive.
func (k *apiKey) creation() string { return fmt.Sprintf("%x", k.sum[:creationIDBytes]) }

// holderMarker returns a changeMarker, or nothing if the holder is missing.
func (b *rolebook) holderMarker(h Holder) ([]value.Member, error) {
	if h.IsAPIKey {
		k, err := b.findKey(h.Tenant, h.Name)
		if err != nil || k == nil {
			return nil, err
		}
		return []value.Member{b.changeMarker(k.creation())}, nil
	}
	u, err := b.findUser(h.Tenant, h.Name)
	if err != nil || u == nil {
		return nil, err
	}
	return []value.Member{b.changeMarker(u.creations[0])}, nil
}

// mismatchedMarkers returns the values of the markers in a user's document that name none of the creation ids.
func mismatchedMarkers(doc value.Value, creations []string) (markers []value.Value) {
	for _, m := range doc.Members() {
		if rest, ok := strings.CutPrefix(m.Name, changedPrefix); ok {
			if id, _, _ := strings.Cut(rest, ":"); !slices.Contains(creations, id) {
				markers = append(markers, m.Value)
			}
		}
	}
	return markers
}

// creationMembers returns the fields that give a user these creation ids, and bind them to the tenant that now has the given name.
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

// oldTenantCreations returns the creation ids in a user's document that were made for an earlier tenant of the same name.
func (r *records) oldTenantCreations(doc value.Value) (ids []string, err error) {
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
	ofOldTenant, err := r.oldTenantCreations(doc)
	if err != nil {
		return nil, err
	}
	accepted, _ := doc.Get(acceptedMember)
	notAccepted := func(marker value.Value) bool { return !slices.Contains(stringList(accepted), marker.Str()) }
	u.Suspended = len(ofOldTenant) > 0 || slices.ContainsFunc(mismatchedMarkers(doc, u.creations), notAccepted)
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

// changeMembers returns the fields to write along with the change c: a marker if c can give someone access, or those of a reset.
//
// A reset ends a suspension. It is a change that both sets a password and activates the user. Users cannot activate themselves,
// so their own request, authenticated just before the suspension, cannot end it. For root a new password is enough, because root
// has no roles that an administrator would have to check first.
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
	return []value.Member{b.changeMarker(u.creations[0])}, nil
}

// resetMembers returns the fields that end a suspension. They accept the mismatched markers, and drop the creation ids made for an
// earlier tenant, which invalidates the API keys bound to those ids. They also remove the user's links to accounts of identity
// providers, because an administrator cannot inspect those.
func (b *rolebook) resetMembers(tenant, name string) ([]value.Member, error) {
	doc, _, err := b.read(usersCollection, tenant+":"+name)
	if err != nil {
		return nil, err
	}
	ofOldTenant, err := b.oldTenantCreations(doc)
	if err != nil {
		return nil, err
	}
	creations := slices.DeleteFunc(creationsOf(doc), func(id string) bool { return slices.Contains(ofOldTenant, id) })
	if len(creations) == 0 {
		creations = []string{b.random.text(creationIDBytes)}
	}
	var members []value.Member
	if len(ofOldTenant) > 0 {
		if members, err = b.creationMembers(tenant, creations); err != nil {
			return nil, err
		}
	}
	accepted := field(acceptedMember, value.Array(mismatchedMarkers(doc, creations)...))
	noProviderLinks := field(subjectsMember, value.Object())
	return append(members, accepted, noProviderLinks, b.changeMarker(creations[0])), nil
}

package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// This file reads and changes what a user or API key may do. A user who was never given roles or grants has all rights, and such a key
// has those of its user. Once Ana gets the role "clerk" in one fabric, she is limited: in every fabric, only her roles and grants count.
// A role is a named set of permissions, and a grant is an access level that is given directly, such as read-only on one collection.
// Attributes are values, such as team=sales, that queries and the row filters of roles can read.
//
// All this is stored in one JSON document per user or key, in the system fabric, which every location holds. Locations may write that
// document concurrently. Their writes merge field by field, so a change must stay safe when it meets one that it has not seen.

// Holder is a user or an API key: anything that can hold roles, grants and attributes.
type Holder struct {
	Tenant, Name string
	IsAPIKey     bool // Name is the id of an API key
}

func (h Holder) String() string {
	if h.IsAPIKey {
		return "the API key " + h.Name
	}
	return "the user " + h.Name
}

// documentKey returns the collection and key of the holder's document.
func (h Holder) documentKey() (collection, key string) {
	if h.IsAPIKey {
		return keysCollection, h.Tenant + ":" + h.Name
	}
	return usersCollection, h.Tenant + ":" + h.Name
}

func (h Holder) errNotFound() error {
	if h.IsAPIKey {
		return fmt.Errorf("%w: %s", ErrKeyNotFound, h.Name)
	}
	return fmt.Errorf("%w: %s", ErrUserNotFound, h.Name)
}

// privileges are the rights stored in the document of a user or API key. They are cached as user.held and apiKey.held.
// Documents from versions without roles have none.
type privileges struct {
	roles      map[string][]string // by fabric; nil if never set, which differs from having no roles
	grants     Grants              // access levels, such as rw or ro, by fabric and resource
	attributes value.Value         // an object, or null if never set
	billing    Level               // the access level for billing; empty if not set

	// Rights are stored by fabric name, but "shop" may be dropped and created again while a write for the old "shop" is still replicating.
	// So each write of roles or grants adds a marker, which says which "shop" it meant. A marker for the old one makes the holder stale:
	// it has no access to the new "shop" until its rights there are assigned again.
	markers map[string][]fabricMarker

	versions []version // see withdrawals.go
}

// The members of a user's or key's document that hold its privileges.
const (
	rolesMember      = "roles"
	grantsMember     = "grants"
	attributesMember = "attributes"
	billingMember    = "billing"
)

func privilegesOf(doc value.Value) privileges {
	h := privileges{markers: fabricMarkersOf(doc), versions: versionsOf(doc)}
	if roles, ok := doc.Get(rolesMember); ok && roles.Kind() == value.KindObject {
		h.roles = map[string][]string{}
		for _, m := range roles.Members() {
			h.roles[m.Name] = stringList(m.Value)
		}
	}
	grants, _ := doc.Get(grantsMember)
	h.grants, h.billing = grantsOf(grants), Level(text(doc, billingMember))
	if all, ok := doc.Get(attributesMember); ok && all.Kind() == value.KindObject {
		h.attributes = all
	}
	return h
}

// limited reports whether roles or grants restrict the holder.
func (h *privileges) limited() bool { return h.roles != nil || len(h.grants) > 0 }

// hasOwnRights is like limited, but ignores the placeholder grant. Dropping a fabric removes the grants on it, and a user who lost the
// last one would gain all rights. To prevent that, the drop leaves a placeholder, which changes no access level.
func (h *privileges) hasOwnRights() bool { return h.roles != nil || h.grants.hasLevels() }

func stringList(list value.Value) []string {
	out := make([]string, 0, list.Len())
	for _, v := range list.Items() {
		out = append(out, v.Str())
	}
	return out
}

func stringArray(list []string) value.Value {
	items := make([]value.Value, len(list))
	for i, s := range list {
		items[i] = value.String(s)
	}
	return value.Array(items...)
}

// findPrivileges reads the privileges of a holder.
func (b *rolebook) findPrivileges(h Holder) (*privileges, error) {
	if h.IsAPIKey {
		k, err := b.findKey(h.Tenant, h.Name)
		if err == nil && k != nil {
			return &k.held, nil
		}
		return nil, cmp.Or(err, h.errNotFound())
	}
	u, err := b.findUser(h.Tenant, h.Name)
	if err == nil && u != nil {
		return &u.held, nil
	}
	return nil, cmp.Or(err, h.errNotFound())
}

// patchHolder merges a patch into the holder's document. A null removes the member.
func (b *rolebook) patchHolder(ctx context.Context, h Holder, patch ...value.Member) error {
	if err := b.refuseMonitor(h); err != nil { // the rights of a monitoring key cannot be changed
		return err
	}
	// Another location may concurrently remove the user and create one of the same name, into whose document this patch would merge.
	// The marker says which user was meant, so that the mix-up can be detected.
	marker, err := b.holderMarker(h)
	if err != nil {
		return err
	}
	collection, key := h.documentKey()
	w := fabric.NewWrite(fabric.Update, collection, key, value.Object(slices.Concat(patch, marker)...))
	w.KeepNull = false
	return b.update(ctx, w, h.errNotFound())
}

// Limited reports whether roles or grants of its own determine the rights of a user or key. Otherwise a user has all rights, and a
// key has those of its user.
func (b *rolebook) Limited(h Holder) (bool, error) {
	stored, err := b.findPrivileges(h)
	if err != nil || !stored.limited() {
		return false, err
	}
	if !h.IsAPIKey || stored.hasOwnRights() {
		return true, nil
	}
	k, err := b.findKey(h.Tenant, h.Name)
	if err != nil || k == nil {
		return false, err
	}
	u, err := b.findUser(h.Tenant, k.User)
	// The key has only the placeholder grant, which counts only if the key would otherwise inherit all rights from its user.
	return u != nil && !u.held.limited(), err
}

// RolesOf returns a holder's roles in a fabric. set is false if its roles were never set.
func (b *rolebook) RolesOf(h Holder, fabric string) (roles []string, set bool, err error) {
	stored, err := b.findPrivileges(h)
	if err != nil {
		return nil, false, err
	}
	if stale, err := b.fabrics.isStale(h.Tenant, fabric, stored.markers); stale || err != nil {
		return nil, stored.roles != nil, err
	}
	return slices.Clone(stored.roles[fabric]), stored.roles != nil, nil
}

// SetRoles replaces a holder's roles in a fabric. From then on the holder has only its roles
// and grants, in all fabrics.
func (b *rolebook) SetRoles(ctx context.Context, h Holder, fabricName string, roles []string) error {
	if err := h.checkRestrictable(); err != nil {
		return err
	}
	distinct := []string{}
	for _, name := range roles {
		if slices.Contains(distinct, name) {
			continue
		}
		if _, err := b.Role(h.Tenant, fabricName, name); err != nil {
			return err
		}
		distinct = append(distinct, name)
	}
	return b.assign(ctx, h, fabricName, distinct, nil)
}

func field(name string, v value.Value) value.Member { return value.Member{Name: name, Value: v} }

// checkRestrictable refuses the user root, which always has all rights.
func (h Holder) checkRestrictable() error {
	if !h.IsAPIKey && h.Name == RootUser {
		return fmt.Errorf("%w: the user root may do everything; give roles to an API key of root instead", ErrBadArgument)
	}
	return nil
}

// Unrestrict removes all roles and grants of a holder, which restores all rights in all fabrics.
func (b *rolebook) Unrestrict(ctx context.Context, h Holder) error {
	stored, err := b.findPrivileges(h)
	if err != nil {
		return err
	}
	if h.IsAPIKey && stored.limited() && !b.isAlone() {
		if err := ctx.Err(); err != nil {
			return err
		}
		ctx = context.WithoutCancel(ctx) // between the two commits the key has no rights
		if err := b.revokeKeyPrivileges(ctx, h); err != nil {
			return err
		}
	}
	patch := []value.Member{field(rolesMember, value.Null()), field(grantsMember, value.Null())}
	for _, name := range slices.Sorted(maps.Keys(stored.markers)) {
		patch = append(patch, markerRemovals(stored.markers[name])...)
	}
	return b.patchHolder(ctx, h, patch...)
}

// revokeKeyPrivileges removes a key's role lists and access levels one by one, before Unrestrict removes the JSON objects that hold them.
//
// A key may have more rights than its user, unless that is root, so Unrestrict can take rights away. Removing only the objects would not
// do that reliably: a concurrent write to one field, as by the drop of a fabric, brings the object back with all its other fields.
// The two removals need separate commits, because a commit replicates only its net change. A sole location has no concurrent writes,
// and skips this one.
func (b *rolebook) revokeKeyPrivileges(ctx context.Context, h Holder) error {
	k, err := b.findKey(h.Tenant, h.Name)
	if err != nil || k == nil || k.User == RootUser {
		return err
	}
	var roles, grants []value.Member
	for _, name := range slices.Sorted(maps.Keys(k.held.roles)) {
		roles = append(roles, field(name, value.Null()))
	}
	for _, name := range slices.Sorted(maps.Keys(k.held.grants)) {
		revoked := map[string]Level{}
		for resource := range k.held.grants[name] {
			revoked[resource] = ""
		}
		grants = append(grants, field(name, levelsPatch(revoked)))
	}
	// Leave "no access" as the default for all fabrics. If a concurrent grant brings the object back, this default returns with it.
	// Without it, the key would then have rw on all other fabrics.
	noAccess := value.Object(field(Default, levelsPatch(map[string]Level{"": NoAccess})))
	return b.patchHolder(ctx, h, field(rolesMember, value.Object(roles...)),
		field(grantsMember, value.MergePatch(value.Object(grants...), noAccess, true, true)))
}

// Attributes returns the attributes of a holder as an object.
func (b *rolebook) Attributes(h Holder) (value.Value, error) {
	stored, err := b.findPrivileges(h)
	if err != nil || stored.attributes.IsNull() {
		return value.Object(), err
	}
	return stored.attributes, nil
}

// SetAttributes sets the attributes that are given, and removes those that are null.
func (b *rolebook) SetAttributes(ctx context.Context, h Holder, attributes value.Value) error {
	if err := checkAttributes(attributes); err != nil {
		return err
	}
	return b.patchHolder(ctx, h, field(attributesMember, attributes))
}

// checkAttributes accepts an object of strings, numbers, booleans, nulls and arrays. It
// refuses nested objects, so that concurrent writes merge by attribute.
func checkAttributes(attributes value.Value) error {
	if attributes.Kind() != value.KindObject {
		return fmt.Errorf("%w: attributes are %s, want an object", ErrBadArgument, attributes.Kind())
	}
	for _, m := range attributes.Members() {
		if m.Name == "" || len(m.Name) > 100 {
			return fmt.Errorf("%w: the name of an attribute has 1 to 100 bytes", ErrBadArgument)
		}
		if m.Value.Kind() == value.KindObject {
			return fmt.Errorf("%w: the attribute %q is an object; want a string, a number, a boolean or an array", ErrBadArgument, m.Name)
		}
	}
	return nil
}

// ClearAttributes removes all attributes of a holder.
func (b *rolebook) ClearAttributes(ctx context.Context, h Holder) error {
	all, err := b.Attributes(h)
	if err != nil {
		return err
	}
	removals := make([]value.Member, 0, all.Len())
	for _, m := range all.Members() {
		removals = append(removals, field(m.Name, value.Null()))
	}
	return b.patchHolder(ctx, h, field(attributesMember, value.Object(removals...)))
}

// QueryAttributes returns the attributes of the user and the API key that queries can read.
// If the caller has a ticket (a short-lived token), its attributes override the user's. A user whose attributes were never set has the
// fields of User.Extra instead, for compatibility.
func (b *rolebook) QueryAttributes(id Identity) (user, key value.Value, err error) {
	user, key = value.Object(), value.Object()
	u, err := b.findUser(id.Tenant, id.User)
	if err != nil {
		return user, key, err
	}
	if u == nil && id.User != EndUser && id.User != "" { // end users and anonymous callers have no document
		return user, key, fmt.Errorf("%w: the user does not exist", ErrUnauthorized)
	}
	if u != nil {
		if user = u.held.attributes; user.IsNull() {
			user = u.Extra
		}
	}
	if id.KeyID != "" {
		key, err = b.Attributes(Holder{Tenant: id.Tenant, Name: id.KeyID, IsAPIKey: true})
		if errors.Is(err, ErrKeyNotFound) {
			err = fmt.Errorf("%w: the API key does not exist", ErrUnauthorized)
		}
		if err != nil {
			return user, key, err
		}
	}
	if id.Scope != "" { // the caller has a ticket, and Scope encodes its attributes
		s, err := parseScope(id.Scope)
		if err != nil {
			return user, key, err
		}
		user = overlay(user, s.Attributes)
	}
	return user, key, nil
}

package access

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Users and API keys (holders) have permissions by fabric name: roles, and grants of an access level to a resource. A holder with
// neither is unrestricted. So if a user's only grant is in the fabric "shop", dropping "shop" must not leave the user without grants.
//
// placeholderResource names the placeholder grant that prevents this. It is stored under Default, the wildcard "*", and matches no resource.
// A holder without roles gets it whenever a drop removes some of its grants, because a concurrent drop may remove the others.
const placeholderResource = "restricted/" + Default

// ForgetFabric removes the roles and grants of a dropped fabric, so that a later fabric of that name does not inherit them. A holder
// that had roles only there is left with none, and one that had grants only there stays restricted. It stops if the name has been
// reused, because what it has read may then belong to the new fabric.
func (b *rolebook) ForgetFabric(ctx context.Context, tenant, fabricName string) error {
	var writes []fabric.Write
	err := b.scanPrefix(rolesCollection, roleKey(tenant, fabricName, ""), func(doc value.Value) {
		w := fabric.NewWrite(fabric.Remove, rolesCollection, roleKey(tenant, fabricName, text(doc, "role")), value.Null())
		w.IgnoreAbsent = true
		writes = append(writes, w)
	})
	if err != nil {
		return err
	}
	err = b.eachHolder(tenant, func(h Holder, stored *privileges) {
		// Names can be reused, so the holder's document has markers that say which incarnation of the fabric its permissions were
		// assigned in. The write replaces them with a tombstone.
		patch := stored.removalPatch(fabricName)
		if patch == nil && !slices.ContainsFunc(stored.markers[fabricName], fabricMarker.isAssignment) {
			return
		}
		for _, v := range stored.versions {
			if v.path.HasPrefix(value.Path{rolesMember, fabricName}) || v.path.HasPrefix(value.Path{grantsMember, fabricName}) {
				patch = append(patch, field(v.fieldName, value.Null()))
			}
		}
		collection, key := h.documentKey()
		w := fabric.NewWrite(fabric.Update, collection, key, value.Object(append(patch, b.fabrics.tombstonePatch(fabricName, stored)...)...))
		w.KeepNull = false
		writes = append(writes, w)
	})
	states, statesErr := b.roleStateRemovals(roleKey(tenant, fabricName, ""))
	if err := cmp.Or(err, statesErr); err != nil {
		return err
	}
	for batch := range slices.Chunk(writes, 1000) {
		if current, err := b.fabrics.current(tenant, fabricName); err != nil || len(current.creations) > 0 { // the name is in use again
			return err
		}
		if err := b.commitRemovals(ctx, batch); err != nil {
			return err
		}
	}
	if current, err := b.fabrics.current(tenant, fabricName); err != nil || len(current.creations) > 0 {
		return err
	}
	return b.commitInBatches(ctx, states)
}

// hasLevels reports whether there is a grant other than the placeholder.
func (g Grants) hasLevels() bool {
	onlyInert := len(g) == 1 && len(g[Default]) == 1 && g[Default][placeholderResource] != ""
	return len(g) > 0 && !onlyInert
}

// removalPatch returns the merge patch that removes the holder's roles and grants in a fabric, or nil if it has none.
func (h *privileges) removalPatch(fabricName string) (patch []value.Member) {
	if _, ok := h.roles[fabricName]; ok {
		patch = append(patch, field(rolesMember, value.Object(field(fabricName, value.Null()))))
	}
	if _, ok := h.grants[fabricName]; ok {
		grants := value.Object(field(fabricName, value.Null()))
		if h.roles == nil {
			grants = grants.With(Default, levelsPatch(map[string]Level{placeholderResource: ReadWrite}))
		}
		patch = append(patch, field(grantsMember, grants))
	}
	return patch
}

// revokesLastGrant reports whether a change of the access levels in a fabric leaves only the placeholder grant. The caller then removes that
// too, because revoking a holder's last grant ends its restriction. If the placeholder is already the only one, the change must revoke
// the default level for all fabrics.
func (g Grants) revokesLastGrant(fabricName string, changes map[string]Level) bool {
	if g[Default][placeholderResource] == "" {
		return false
	}
	for name, levels := range g {
		for resource := range levels {
			if _, changed := changes[resource]; resource != placeholderResource && (name != fabricName || !changed) {
				return false
			}
		}
	}
	revokes := false
	for resource, l := range changes {
		if l != "" {
			return false
		}
		revokes = revokes || g[fabricName][resource] != "" || fabricName == Default && resource == ""
	}
	return revokes
}

package access

import (
	"cmp"
	"context"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// inertResource names the grant that replaces the last one of a holder when its fabric is dropped, because a holder without any
// grant is unrestricted. No resource has this kind, so the grant changes no level, whatever concurrent writes it merges with.
const inertResource = "restricted/" + Default

// ForgetFabric removes the roles and grants of a dropped fabric, so that a later fabric of
// that name does not inherit them. A holder that had roles only there is left with none. A
// holder that had grants only there stays restricted.
func (b *rolebook) ForgetFabric(ctx context.Context, tenant, fabricName string) error {
	return b.forget(ctx, tenant, fabricName, true, func() bool { return true })
}

// ForgetFabricWhile prepares the reuse of a name: it removes what ForgetFabric has left or missed. Another location may be reusing
// the name too. So it calls dropped after it has read the roles and grants, and stops if that returns false.
func (b *rolebook) ForgetFabricWhile(ctx context.Context, tenant, fabricName string, dropped func() bool) error {
	return b.forget(ctx, tenant, fabricName, false, dropped)
}

func (b *rolebook) forget(ctx context.Context, tenant, fabricName string, tombstones bool, dropped func() bool) error {
	var writes []fabric.Write
	err := b.scanPrefix(rolesCollection, roleKey(tenant, fabricName, ""), func(doc value.Value) {
		w := fabric.NewWrite(fabric.Remove, rolesCollection, roleKey(tenant, fabricName, text(doc, "role")), value.Null())
		w.IgnoreAbsent = true
		writes = append(writes, w)
	})
	if err != nil {
		return err
	}
	var markerErr error
	err = b.eachHolder(tenant, func(h Holder, stored *privileges) {
		patch := stored.removalPatch(fabricName)
		if stored.hasOnlyGrantsIn(fabricName) { // the inert grant would restrict a later user of the name
			marker, err := b.holderMarker(h)
			patch, markerErr = append(patch, marker...), cmp.Or(markerErr, err)
		}
		if patch != nil && tombstones {
			tombstone, err := b.fabrics.tombstonePatch(tenant, fabricName, stored)
			patch, markerErr = append(patch, tombstone...), cmp.Or(markerErr, err)
		}
		if patch = append(patch, markerRemovals(stored.markers[fabricName])...); patch != nil {
			collection, key := h.documentKey()
			w := fabric.NewWrite(fabric.Update, collection, key, value.Object(patch...))
			w.KeepNull = false
			writes = append(writes, w)
		}
	})
	if err := cmp.Or(err, markerErr); err != nil {
		return err
	}
	for batch := range slices.Chunk(writes, 1000) {
		if !dropped() {
			break
		}
		if err := b.commitExisting(ctx, batch); err != nil { // a holder may have been removed since the scan
			return err
		}
	}
	return nil
}

// hasOnlyGrantsIn reports whether nothing but its grants in one fabric restricts the holder.
func (h *privileges) hasOnlyGrantsIn(fabricName string) bool {
	return h.roles == nil && len(h.grants) == 1 && h.grants[fabricName] != nil
}

// removalPatch returns the members that remove the holder's roles and grants in a fabric, or nil if it has none.
func (h *privileges) removalPatch(fabricName string) (patch []value.Member) {
	if _, ok := h.roles[fabricName]; ok {
		patch = append(patch, field(rolesMember, value.Object(field(fabricName, value.Null()))))
	}
	if _, ok := h.grants[fabricName]; ok {
		grants := value.Object(field(fabricName, value.Null()))
		if h.hasOnlyGrantsIn(fabricName) {
			grants = grants.With(Default, levelsPatch(map[string]Level{inertResource: ReadWrite}))
		}
		patch = append(patch, field(grantsMember, grants))
	}
	return patch
}

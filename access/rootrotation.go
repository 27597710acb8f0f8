package access

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// If an evicted location has replaced the operator's last root key, repeating only the removal would lock the operator out. So the
// credentials that it gave to root wait in a document of _config, the rotation. They take effect only if it has also withdrawn a
// root key that was still valid, and none is left. Otherwise a key that the others have revoked could leave successors behind.

// The members of a rotation.
const (
	rotationKeys     = "keys"     // the new keys, by the key of their document
	rotationHash     = "hash"     // of the new password
	rotationWithdrew = "withdrew" // a valid key was removed or restricted
)

func setsRights(doc value.Value) bool {
	roles, _ := doc.Get(rolesMember)
	grants, _ := doc.Get(grantsMember)
	return !roles.IsNull() || !grants.IsNull()
}

// isRootKey reports whether a document is a lasting key with all rights of the operator.
func (a *Access) isRootKey(doc value.Value) bool {
	k := keyOf(doc)
	return k.Tenant == a.planet() && k.User == RootUser && k.Active && k.Until == 0 && !k.held.limited()
}

// noteRotation records what a replayed write does to root's credentials. It returns the rotation, or null if the write is no part of it.
func (a *Access) noteRotation(ctx context.Context, origin clock.Origin, collection, key string, patch value.Value) (value.Value, error) {
	setsPassword := collection == usersCollection && key == a.planet()+":"+RootUser && text(patch, "hash") != ""
	if collection != keysCollection && !setsPassword {
		return value.Null(), nil
	}
	name := fmt.Sprintf("rotation:%d", origin)
	rotation, _, err := a.read(configCollection, name)
	if err != nil {
		return value.Null(), err
	}
	current, _, err := a.read(collection, key)
	if err != nil {
		return value.Null(), err
	}
	keys, removed := objectIn(rotation, rotationKeys), text(patch, removalMarker)
	_, waits := keys.Get(key)
	restricts := setsRights(patch)
	switch {
	case setsPassword:
		rotation = rotation.With(rotationHash, value.String(text(patch, "hash")))
	case removed == "" && !restricts && a.isRootKey(patch):
		rotation = rotation.With(rotationKeys, keys.With(key, value.MergePatch(value.Object(), patch, false, true)))
	case a.isRootKey(current) && (restricts || removed == creationOf(collection, current)):
		rotation = rotation.With(rotationKeys, keys.Without(key)).With(rotationWithdrew, value.Bool(true))
	case waits && (restricts || removed != ""):
		rotation = rotation.With(rotationKeys, keys.Without(key))
	default:
		return value.Null(), nil
	}
	return rotation, a.commit(ctx, fabric.NewWrite(fabric.Upsert, configCollection, name, rotation))
}

// finishRotation stores the credentials of a rotation that has taken root's last key.
func (a *Access) finishRotation(ctx context.Context, rotation value.Value) error {
	if !flag(rotation, rotationWithdrew) {
		return nil
	}
	hasKey := false
	if err := a.scan(keysCollection, a.planet(), func(doc value.Value) { hasKey = hasKey || a.isRootKey(doc) }); err != nil || hasKey {
		return err
	}
	for _, m := range objectIn(rotation, rotationKeys).Members() {
		k := keyOf(m.Value)
		_, revoked, err := a.read(configCollection, keyTombstoneID(k.ID, k.sum))
		if err == nil && !revoked {
			err = a.create(ctx, fabric.NewWrite(fabric.Insert, keysCollection, m.Name, m.Value))
		}
		if err != nil && fabric.CodeOf(err) != fabric.KeyExists {
			return err
		}
	}
	return a.setFirstRootPassword(ctx, text(rotation, rotationHash))
}

// setFirstRootPassword stores the hash of a password, unless root has one.
func (a *Access) setFirstRootPassword(ctx context.Context, hash string) error {
	root, err := a.findUser(a.planet(), RootUser)
	if err != nil || root == nil || root.hash != "" || hash == "" {
		return err
	}
	return a.patchHolder(ctx, Holder{Tenant: a.planet(), Name: RootUser}, field("hash", value.String(hash)))
}

package access

import (
	"context"
	"errors"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/value"
)

// ReplayWithdrawals repeats what an unreplicated write of an evicted location withdrew, and nothing that it gave. patch has the
// top-level members that origin assigned in the record, and null for those that it removed. A repeated call is harmless.
func (a *Access) ReplayWithdrawals(ctx context.Context, origin clock.Origin, collection, key string, patch value.Value) error {
	doc, found, err := a.read(collection, key)
	if err != nil || !found || !isAccessRecord(collection) {
		return err
	}
	if removed, ok := patch.Get(removalMarker); ok {
		if removed.IsNull() || removed.Str() != creationOf(collection, doc) {
			return nil
		}
		return a.replayRemoval(ctx, collection, key, doc)
	}
	var versions []value.Member
	for _, m := range patch.Members() {
		if strings.HasPrefix(m.Name, versionPrefixOf(origin)) && !grantsReadWrite(m) {
			versions = append(versions, m)
		}
	}
	if len(versions) == 0 || feature.Lacks(a.system.FeatureLevel(), feature.Withdrawals) {
		return nil
	}
	w := fabric.NewWrite(fabric.Update, collection, key, value.Object(versions...))
	w.KeepNull = false
	return a.commitExisting(ctx, []fabric.Write{w})
}

// grantsReadWrite reports whether a version has the highest level. Without its field it would read as a revoked grant, and so take
// away the level that the holder inherits.
func grantsReadWrite(m value.Member) bool {
	v := versionsOf(value.Object(m))
	return len(v) == 1 && v[0].path[0] == grantsMember && Level(v[0].value.Str()) == ReadWrite
}

func (a *Access) replayRemoval(ctx context.Context, collection, key string, doc value.Value) error {
	switch {
	case collection == tenantsCollection: // the drops of its fabrics are not repeated, so it stays for the operator to remove
		_, err := TenancyOf(a).Change(ctx, key, TenantChange{Active: new(false)})
		return err
	case collection == usersCollection && text(doc, "user") == RootUser:
		return nil
	case collection == keysCollection:
		return a.DropKey(ctx, text(doc, "tenant"), text(doc, "keyid"))
	case collection == rolesCollection:
		role := roleOf(doc)
		err := a.DropRole(ctx, text(doc, "tenant"), text(doc, "fabric"), role.Name)
		if !errors.Is(err, ErrRoleInUse) {
			return err
		}
		role.Rules = value.Object(field("operations", objectIn(role.Rules, "operations"))) // its holders keep its denials
		return a.SetRole(ctx, text(doc, "tenant"), text(doc, "fabric"), role)
	}
	return a.DropUser(ctx, text(doc, "tenant"), text(doc, "user"))
}

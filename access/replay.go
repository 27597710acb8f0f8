package access

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// ReplayWithdrawals repeats what an unreplicated write of an evicted location withdrew, and nothing that it gave, unless root would be
// locked out (see rootrotation.go). patch has the top-level members that origin assigned in the record, null for those that it removed,
// and an object for those in which it changed something. A repeated call is harmless.
func (a *Access) ReplayWithdrawals(ctx context.Context, origin clock.Origin, collection, key string, patch value.Value) error {
	if collection == configCollection && strings.HasPrefix(key, roleStatePrefix) {
		return a.replayPublishedRole(ctx, origin, key, patch)
	}
	rotation, err := a.noteRotation(ctx, origin, collection, key, patch)
	if err == nil {
		err = a.replayPatch(ctx, origin, collection, key, patch)
	}
	if err != nil {
		return err
	}
	return a.finishRotation(ctx, rotation)
}

func (a *Access) replayPatch(ctx context.Context, origin clock.Origin, collection, key string, patch value.Value) error {
	if parts := strings.Split(key, ":"); collection == rolesCollection && len(parts) == 3 && withdrawsFromRole(origin, patch) {
		if err := a.recordDeployedRole(ctx, parts[0], parts[1], parts[2]); err != nil {
			return err
		}
	}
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
	if len(versions) == 0 {
		return nil
	}
	w := fabric.NewWrite(fabric.Update, collection, key, value.Object(versions...))
	w.KeepNull, w.MergeObjects = false, true
	inherits, err := a.inheritsLimits(collection, key)
	if err != nil {
		return err
	}
	for _, v := range versionsOf(w.Document) {
		if !inherits && narrowsInheritedLevel(doc, v) { // without its field, the version would read as NoAccess
			w.Document = withSetting(w.Document, v.path, v.value)
		}
	}
	return a.commitExisting(ctx, []fabric.Write{w})
}

// withdrawsFromRole reports whether a patch sets or removes a role.
func withdrawsFromRole(origin clock.Origin, patch value.Value) bool {
	return slices.ContainsFunc(patch.Members(), func(m value.Member) bool {
		return !m.Value.IsNull() && (m.Name == removalMarker || strings.HasPrefix(m.Name, versionPrefixOf(origin)))
	})
}

// inheritsLimits reports whether a record is a key with the rights of a restricted user, from which its first grant would free it.
func (a *Access) inheritsLimits(collection, key string) (bool, error) {
	stored, err := a.readStored(collection, key)
	if held := privilegesOf(stored.content); err != nil || collection != keysCollection || held.hasOwnRights() {
		return false, err
	}
	u, err := a.findUser(text(stored.content, "tenant"), text(stored.content, "user"))
	return u == nil || u.held.limited(), err
}

// narrowsInheritedLevel reports whether a version gives ro or wo to a subject without a level, and thereby allows nothing new.
func narrowsInheritedLevel(doc value.Value, v version) bool {
	given := Level(v.value.Str())
	if _, has := doc.At(v.path); has || v.path[0] != grantsMember || len(v.path) != settingDepth(grantsMember) || given != ReadOnly && given != WriteOnly {
		return false
	}
	if strings.Contains(v.path[2], "/_") || strings.Contains(v.path[2], "._") { // a level of the fabric does not open every system collection
		return false
	}
	before, after := privilegesOf(doc), privilegesOf(withSetting(doc, v.path, v.value))
	for _, fabricName := range append(slices.Collect(maps.Keys(after.grants)), "") { // "" stands for the fabrics without grants
		old, changed := before.effectiveLevels(fabricName), after.effectiveLevels(fabricName)
		for i := range old {
			if fabricName != Default && widens(old[i], changed[i]) {
				return false
			}
		}
	}
	return true
}

// effectiveLevels returns the capped levels in a fabric, and those that apply to each kind of its streams.
func (h *privileges) effectiveLevels(fabricName string) []map[string]Level {
	levels, caps := h.grants.levelsIn(fabricName, h.roles == nil), h.grants.capsIn(fabricName)
	out, byKind := []map[string]Level{capLevels(levels, caps)}, levelsOfStreamKinds(levels, caps)
	for kind := range int(policy.StreamKinds) {
		streams := byKind[kind%len(byKind)]
		if streams == nil {
			streams = out[0]
		}
		out = append(out, streams)
	}
	return out
}

// widens reports whether a change of levels allows more on any resource.
func widens(old, changed map[string]Level) bool {
	return slices.ContainsFunc(slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(changed)), func(resource string) bool {
		kind, name, _ := strings.Cut(resource, "/")
		s := Subject{Kind: kind, Name: name}
		return intersectLevels(levelAt(old, s), levelAt(changed, s)) != levelAt(changed, s)
	})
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
		if errors.Is(err, ErrRoleNotFound) { // a deploy has removed it, which leaves the record
			return nil
		}
		if !errors.Is(err, ErrRoleInUse) {
			return err
		}
		role.Rules = value.Object(field("operations", objectIn(role.Rules, "operations"))) // its holders keep its denials
		return a.SetRole(ctx, text(doc, "tenant"), text(doc, "fabric"), role)
	}
	return a.DropUser(ctx, text(doc, "tenant"), text(doc, "user"))
}

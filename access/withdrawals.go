package access

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

// Of two concurrent writes to a field, a document keeps the later one, which could undo a withdrawal of access. So each field that
// decides on access (a setting) is also a multi-value register: a write stores its value a second time, in a member with a unique
// name (a version), and removes the versions of that setting that it has seen. Concurrent versions survive the merge, and readers get
// what the field and all its versions allow. The collections cannot declare such registers, because older releases read the fields.

// versionPrefix begins the name of a version, "version:ORIGIN:RANDOM". Its value is [PATH, VALUE], with null for a removal.
const versionPrefix = "version:"

const (
	activeMember = "active"
	rulesMember  = "rules"
)

// version is the value that one write gave to a setting.
type version struct {
	fieldName string
	path      value.Path
	value     value.Value
}

func versionsOf(doc value.Value) (all []version) {
	for _, m := range doc.Members() {
		if pair := m.Value.Items(); strings.HasPrefix(m.Name, versionPrefix) && len(pair) == 2 && pair[0].Len() > 0 {
			all = append(all, version{m.Name, stringList(pair[0]), pair[1]})
		}
	}
	return all
}

// settingsIn returns the settings that a merge patch writes, and the objects of settings that it removes.
func settingsIn(patch value.Value, parent value.Path) (all []version) {
	for _, m := range patch.Members() {
		path := append(slices.Clip(parent), m.Name)
		switch depth := settingDepth(path[0]); {
		case depth == 0, path[0] == grantsMember && m.Name == placeholderResource:
		case len(path) == depth || m.Value.IsNull():
			all = append(all, version{path: path, value: m.Value})
		default:
			all = append(all, settingsIn(m.Value, path)...)
		}
	}
	return all
}

// settingDepth returns the length of the paths of the settings in a top-level member, or 0 if it has none.
func settingDepth(member string) int {
	switch member {
	case activeMember, billingMember, rulesMember:
		return 1
	case rolesMember, attributesMember:
		return 2
	case grantsMember:
		return 3
	}
	return 0
}

// IsSetting reports whether a path in the record of a user, key, role or tenant decides on access. Such values are no secrets.
func IsSetting(path value.Path) bool { return len(path) > 0 && settingDepth(path[0]) > 0 }

// withVersionsApplied returns a record whose settings allow only what all their versions allow.
func withVersionsApplied(doc value.Value) value.Value {
	all := versionsOf(doc)
	slices.SortStableFunc(all, func(a, b version) int { return a.path.Compare(b.path) })
	_, hadGrants := doc.Get(grantsMember)
	for len(all) > 0 {
		path := all[0].path
		stored, _ := doc.At(path)
		values := []value.Value{stored}
		for ; len(all) > 0 && all[0].path.Equal(path); all = all[1:] {
			if !value.Identical(all[0].value, stored) {
				values = append(values, all[0].value)
			}
		}
		if len(values) > 1 {
			doc = withSetting(doc, path, narrowest(path, values))
		}
	}
	// A key that was reset to its user's rights must not gain rw on all other fabrics from a concurrent grant.
	if _, hasGrants := doc.Get(grantsMember); hasGrants && !hadGrants && text(doc, "keyid") != "" && text(doc, "user") != RootUser {
		doc = withSetting(doc, value.Path{grantsMember, Default, fabricMember}, value.String(string(NoAccess)))
	}
	return doc
}

func withSetting(object value.Value, path value.Path, v value.Value) value.Value {
	if len(path) > 1 {
		inner, _ := object.Get(path[0])
		v = withSetting(inner, path[1:], v)
	}
	return object.With(path[0], v)
}

// narrowest combines differing values of a setting. The first is that of the field.
func narrowest(path value.Path, values []value.Value) value.Value {
	switch path[0] {
	case activeMember:
		return value.Bool(false)
	case rolesMember:
		if len(path) == 1 { // see withRestriction
			return value.Object(values[0].Members()...)
		}
		roles := stringList(values[0])
		for _, v := range values[1:] {
			others := stringList(v)
			roles = slices.DeleteFunc(roles, func(name string) bool { return !slices.Contains(others, name) })
		}
		return stringArray(roles)
	case grantsMember, billingMember:
		level := ReadWrite
		for _, v := range values {
			if v.IsNull() { // the level that the resource would inherit can be higher or lower
				return value.String(string(NoAccess))
			}
			level = intersectLevels(level, Level(v.Str()))
		}
		return value.String(string(level))
	case rulesMember:
		var roles []policy.Role
		for i, v := range values {
			if r, err := policy.ParseRole(v); err == nil {
				roles = append(roles, r)
			} else if i > 0 { // the field can be an invalid mixture of valid versions
				return v
			}
		}
		return policy.Intersect(roles)
	}
	return value.Null() // no condition holds for such an attribute
}

// parseStoredRole parses the record of a role, whose versions must have been applied.
func parseStoredRole(doc value.Value) (policy.Role, error) {
	rules := roleOf(doc).Rules
	var others []policy.Role
	for _, v := range versionsOf(doc) {
		if v.path[0] != rulesMember || value.Identical(v.value, rules) {
			continue
		}
		other, err := policy.ParseRole(v.value)
		if err != nil {
			return policy.Role{}, err
		}
		others = append(others, other)
	}
	role, err := policy.ParseRole(rules)
	return role.WithVersions(others), err
}

// contestedRoles returns the roles that a holder lacks in a fabric only because of a concurrent assignment. Their denials apply.
func (h *privileges) contestedRoles(fabricName string) (contested []string) {
	isHeld := func(role string) bool { return slices.Contains(h.roles[fabricName], role) }
	for _, v := range h.versions {
		if v.path.Equal(value.Path{rolesMember, fabricName}) {
			contested = append(contested, slices.DeleteFunc(stringList(v.value), isHeld)...)
		}
	}
	return contested
}

// isAlone reports whether this is the only location, so that no write can be concurrent.
func (r *records) isAlone() bool {
	_, locations := r.system.Membership()
	return len(locations.Counted()) == 1
}

func versionPrefixOf(origin clock.Origin) string { return fmt.Sprintf("%s%d:", versionPrefix, origin) }

// newVersion returns the member for a write of a setting. A sole location needs none.
func (b *rolebook) newVersion(path value.Path, v value.Value) []value.Member {
	if b.isAlone() {
		return nil
	}
	self, _ := b.system.Membership()
	return []value.Member{field(versionPrefixOf(self)+b.random.text(creationIDBytes), value.Array(stringArray(path), v))}
}

// withRestriction gives a new holder with roles a version that keeps it restricted. The late removal of its predecessor can take the
// member with the roles along.
func (b *rolebook) withRestriction(doc value.Value) value.Value {
	if _, restricted := doc.Get(rolesMember); !restricted {
		return doc
	}
	return value.Object(append(b.newVersion(value.Path{rolesMember}, value.Object()), doc.Members()...)...)
}

// versionsPatch returns the members that go with a merge patch: new versions, and the removals of those that they replace.
func (b *rolebook) versionsPatch(old []version, patch value.Value) (members []value.Member) {
	written := map[string]bool{}
	for _, s := range settingsIn(patch, nil) {
		written[s.path.String()] = true
		activates := s.path[0] == activeMember && s.value.Bool()
		if len(s.path) == settingDepth(s.path[0]) && !activates {
			members = append(members, b.newVersion(s.path, s.value)...)
		}
	}
	for _, v := range old {
		replaced := written[v.path.String()]
		for n := 1; n < len(v.path) && !v.value.IsNull(); n++ { // a revocation outlasts the removal of its object
			replaced = replaced || written[v.path[:n].String()]
		}
		if replaced {
			members = append(members, field(v.fieldName, value.Null()))
		}
	}
	return members
}

// withoutStableVersions drops the versions of a record once no write can be concurrent with them. They must have been applied.
// newest is the stamp of the record's last write.
func (r *records) withoutStableVersions(doc value.Value, newest clock.Stamp) value.Value {
	stable := r.system.Core().Stable()
	for _, seen := range r.system.Core().VisibleVector() {
		if stable.At(seen.Origin) < min(seen.Time, newest.Time) {
			return doc
		}
	}
	var removals []value.Member
	for _, v := range versionsOf(doc) {
		applied, _ := doc.At(v.path)
		if contested := v.path[0] == rolesMember && v.value.Len() > applied.Len(); !contested {
			removals = append(removals, field(v.fieldName, value.Null()))
		}
	}
	return value.MergePatch(doc, value.Object(removals...), false, false)
}

// update commits an Update of a user, API key or tenant together with its versions. It returns notFound if there is no such record.
func (b *rolebook) update(ctx context.Context, w fabric.Write, notFound error) error {
	for {
		stored, err := b.readStored(w.Collection, w.Key)
		if err != nil {
			return err
		}
		if isRemoved(w.Collection, stored.content) {
			return notFound
		}
		doc := b.withoutStableVersions(withVersionsApplied(stored.content), stored.stamp)
		doc = value.MergePatch(doc, value.Object(b.versionsPatch(versionsOf(doc), w.Document)...), false, false)
		replace := fabric.NewWrite(fabric.Upsert, w.Collection, w.Key, value.MergePatch(doc, w.Document, w.KeepNull, w.MergeObjects))
		replace.IfRev = stored.rev
		if err := b.commit(ctx, replace); fabric.CodeOf(err) != fabric.RevConflict {
			return err
		}
	}
}

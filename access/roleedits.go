package access

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/value"
)

// The system fabric has three kinds of documents about a role besides its record, all in configCollection; see package deploy.
//
//	role:TENANT:FABRIC:ROLE:deployed          deployed (a deploy.Role as JSON text)
//	role:TENANT:FABRIC:ROLE:announced.RANDOM  the same
//	role:TENANT:FABRIC:ROLE:edit.RANDOM       origin, edit (a deploy.Edit as JSON text)
//
// An announcement or edit is never overwritten, so the removal of an earlier one cannot take it along. All have the marker of their fabric.

const (
	roleStatePrefix = "role:"
	announcedKind   = "announced."
	editMember      = "edit"
)

// roleState decides between the deployed rules of a role and those of its record.
type roleState struct {
	copies        deploy.Copies
	announcedKeys []string
	edits         deploy.Edits
	editKeys      map[clock.Origin][]string

	// Only stateOf sets these.
	version       *deploy.Role  // nil if no deploy has stored one
	ahead, limits []deploy.Role // see deploy.Reader.Ahead
}

func (r *records) eachConfig(prefix string, visit func(key string, doc value.Value) error) (visitErr error) {
	v := r.system.View()
	defer closeView(v)
	err := v.Each(configCollection, prefix, false, func(d fabric.Document) bool {
		if !strings.HasPrefix(d.Key, prefix) {
			return false
		}
		visitErr = visit(strings.Clone(d.Key), value.Lazy(d.Text))
		return visitErr == nil
	})
	if code := fabric.CodeOf(err); code == fabric.CollectionNotFound { // it has not replicated yet
		return nil
	}
	return cmp.Or(err, visitErr)
}

// roleStates reads the edits and the copies of a fabric's roles. only is a name and a colon, or empty for all roles.
func (b *rolebook) roleStates(tenant, fabricName, only string) (map[string]roleState, error) {
	all, prefix := map[string]roleState{}, roleStatePrefix+roleKey(tenant, fabricName, "")
	err := b.eachConfig(prefix+only, func(key string, doc value.Value) error {
		if stale, err := b.fabrics.isStale(tenant, fabricName, fabricMarkersOf(doc)); stale || err != nil {
			return err
		}
		name, kind, _ := strings.Cut(key[len(prefix):], ":")
		s := all[name]
		defer func() { all[name] = s }()
		if kind == deployedMember {
			return json.Unmarshal([]byte(text(doc, deployedMember)), &s.copies.Published)
		}
		if strings.HasPrefix(kind, announcedKind) {
			var version deploy.Role
			err := json.Unmarshal([]byte(text(doc, deployedMember)), &version)
			s.copies.Announced, s.announcedKeys = append(s.copies.Announced, version), append(s.announcedKeys, key)
			return err
		}
		var edit deploy.Edit
		origin, err := clock.Origin(number(doc, "origin")), json.Unmarshal([]byte(text(doc, editMember)), &edit)
		if s.edits == nil {
			s.edits, s.editKeys = deploy.Edits{}, map[clock.Origin][]string{}
		}
		if s.editKeys[origin] = append(s.editKeys[origin], key); edit.Count > s.edits[origin].Count {
			s.edits[origin] = edit
		}
		return err
	})
	return all, err
}

// newEdit returns the write that must commit with a change by hand, and the removals of the edits that it replaces. The caller holds
// b.editing until that commit.
func (b *rolebook) newEdit(tenant, fabricName, name string) (edit fabric.Write, replaced []fabric.Write, err error) {
	app := b.currentApplication(tenant, fabricName)
	s, err := b.stateOf(app, tenant, fabricName, name)
	if err != nil {
		return edit, nil, err
	}
	for _, lost := range s.limits { // the edit replaces these too, but not a switch that may be under way
		if app.fabric != nil && (s.version == nil || lost.From > s.version.From) {
			s.version = &lost
		}
	}
	target, err := b.fabrics.current(tenant, fabricName)
	self, _ := b.system.Membership()
	for _, key := range s.editKeys[self] {
		replaced = append(replaced, removal(configCollection, key))
	}
	key := roleStatePrefix + roleKey(tenant, fabricName, name) + ":" + editMember + "." + b.random.text(creationIDBytes)
	doc := append(target.newMarker(), field("origin", value.Int(int64(self))), jsonField(editMember, s.edits.Next(self, s.version)))
	return fabric.NewWrite(fabric.Insert, configCollection, key, value.Object(doc...)), replaced, err
}

// AnnounceRoles tells the system fabric of the roles that the next switch of f stores, as they are passed to DeployRole.
func (a *Access) AnnounceRoles(ctx context.Context, f *fabric.Fabric, tenant, fabricName string, roles []Role) error {
	target, err := a.fabrics.current(tenant, fabricName)
	if err != nil || len(roles) == 0 {
		return err
	}
	var writes []fabric.Write
	for _, r := range roles {
		next, _, err := a.nextVersion(f, tenant, fabricName, r)
		if err != nil {
			return err
		}
		key := roleStatePrefix + roleKey(tenant, fabricName, r.Name) + ":" + announcedKind + a.random.text(creationIDBytes)
		writes = append(writes, fabric.NewWrite(fabric.Insert, configCollection, key, value.Object(append(target.newMarker(), jsonField(deployedMember, next))...)))
	}
	if err := a.collections(ctx, configCollection); err != nil {
		return err
	}
	_, err = a.system.Commit(ctx, fabric.Transaction{Writes: writes})
	return err
}

// PublishRoles replaces the copies in the system fabric by the deployed roles of f. It reports whether it has written. The caller holds
// the lock of deploys, so no announced switch is under way.
func (a *Access) PublishRoles(ctx context.Context, f *fabric.Fabric, tenant, fabricName string) (changed bool, err error) {
	app := applicationIn(f, &Identity{})
	if app.fabric == nil {
		return false, nil
	}
	active, activeErr := app.activeVersions()
	states, statesErr := a.roleStates(tenant, fabricName, "")
	target, err := a.fabrics.current(tenant, fabricName)
	if err := cmp.Or(activeErr, statesErr, err); err != nil {
		return false, err
	}
	keyOf := func(name string) string {
		return roleStatePrefix + roleKey(tenant, fabricName, name) + ":" + deployedMember
	}
	var writes []fabric.Write
	for name, version := range active {
		if member := jsonField(deployedMember, version); !value.Equal(member.Value, jsonField(deployedMember, states[name].copies.Published).Value) {
			writes = append(writes, fabric.NewWrite(fabric.Upsert, configCollection, keyOf(name), value.Object(append(target.newMarker(), member)...)))
		}
	}
	for name, s := range states {
		if err := a.keepLostWithdrawals(ctx, app, tenant, fabricName, name); err != nil {
			return false, err
		}
		if _, isDeployed := active[name]; s.copies.Published != nil && !isDeployed {
			writes = append(writes, removal(configCollection, keyOf(name)))
		}
		for _, key := range s.announcedKeys {
			writes = append(writes, removal(configCollection, key))
		}
	}
	if len(writes) == 0 {
		return false, nil
	}
	if err := a.collections(ctx, configCollection); err != nil {
		return false, err
	}
	return true, a.commitExisting(ctx, writes)
}

// roleStateRemovals returns the writes that remove the edits and copies whose role keys have a prefix.
func (r *records) roleStateRemovals(prefix string) (writes []fabric.Write, err error) {
	err = r.eachConfig(roleStatePrefix+prefix, func(key string, _ value.Value) error {
		writes = append(writes, removal(configCollection, key))
		return nil
	})
	return writes, err
}

// commitInBatches commits plain writes in transactions of bounded size.
func (r *records) commitInBatches(ctx context.Context, writes []fabric.Write) error {
	for batch := range slices.Chunk(writes, 1000) {
		if err := r.commitExisting(ctx, batch); err != nil {
			return err
		}
	}
	return nil
}

// recordDeployedRole gives a role whose deployed rules are in effect a record with those rules, so that a withdrawal has one to change.
func (b *rolebook) recordDeployedRole(ctx context.Context, tenant, fabricName, name string) error {
	app := b.currentApplication(tenant, fabricName)
	s, err := b.stateOf(app, tenant, fabricName, name)
	if err != nil || deploy.Choose(s.version, s.edits) != deploy.Deployed && len(s.limits) == 0 {
		return err
	}
	_, err = b.recordEffectiveRole(ctx, app, tenant, fabricName, name)
	return err
}

// recordEffectiveRole sets a role by hand to the rules that it has, unless it is missing or stale.
func (b *rolebook) recordEffectiveRole(ctx context.Context, app application, tenant, fabricName, name string) (recorded bool, err error) {
	doc, found, err := b.effectiveRole(app, tenant, fabricName, name)
	if err != nil || !found {
		return false, err
	}
	if stale, err := b.fabrics.isStale(tenant, fabricName, fabricMarkersOf(doc)); stale || err != nil {
		return false, err
	}
	self, _ := b.system.Membership()
	var versions []value.Member // they close streams, which the common rules cannot say
	for _, v := range versionsOf(doc) {
		versions = append(versions, field(versionPrefixOf(self)+b.random.text(creationIDBytes), value.Array(stringArray(v.path), v.value)))
	}
	return true, b.setRole(ctx, tenant, fabricName, roleOf(doc), versions)
}

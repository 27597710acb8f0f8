package access

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/value"
)

// The switch of a deploy is lost if only an evicted location has it, or if the fabric goes back to a backup. What it withdrew from a role
// is repeated as a change by hand, which the next deploy replaces. An evicted location can return to the planet without the
// application's fabric, or be evicted from that fabric alone, so the versions are taken from the writes to both.

// keepLostWithdrawals makes the copies of a role whose switches are lost needless, without changing what the role allows.
func (b *rolebook) keepLostWithdrawals(ctx context.Context, app application, tenant, fabricName, name string) error {
	if s, err := b.stateOf(app, tenant, fabricName, name); err != nil || len(s.limits) == 0 {
		return err
	}
	if recorded, err := b.recordEffectiveRole(ctx, app, tenant, fabricName, name); recorded || err != nil {
		return err
	}
	denials, denies, err := b.denialsAhead(app, tenant, fabricName, name)
	if err != nil {
		return err
	}
	if denies {
		return b.SetRole(ctx, tenant, fabricName, Role{Name: name, Rules: denials.Value()})
	}
	if err := b.collections(ctx, rolesCollection); err != nil {
		return err
	}
	return b.removeRole(ctx, tenant, fabricName, name)
}

// ReplayDeployedRole is ReplayWithdrawals for a write to reserved.AppliedData of an application's fabric.
func (a *Access) ReplayDeployedRole(ctx context.Context, origin clock.Origin, tenant, fabricName, key string, patch value.Value) error {
	rest, isRole := strings.CutPrefix(key, deployedPrefix)
	if !isRole {
		return nil
	}
	name, _, _ := strings.Cut(rest, ":")
	return a.replayVersion(ctx, origin, tenant, fabricName, name, patch)
}

func (a *Access) replayPublishedRole(ctx context.Context, origin clock.Origin, key string, patch value.Value) error {
	parts := strings.Split(strings.TrimPrefix(key, roleStatePrefix), ":")
	if len(parts) != 4 || parts[3] != deployedMember && !strings.HasPrefix(parts[3], announcedKind) {
		return nil
	}
	return a.replayVersion(ctx, origin, parts[0], parts[1], parts[2], patch)
}

// replayVersion does nothing if the write is a removal, or if the fabric has the version.
func (a *Access) replayVersion(ctx context.Context, origin clock.Origin, tenant, fabricName, name string, patch value.Value) error {
	encoded := text(patch, deployedMember)
	if encoded == "" {
		return nil
	}
	var lost deploy.Role
	if err := json.Unmarshal([]byte(encoded), &lost); err != nil {
		return err
	}
	if app := a.currentApplication(tenant, fabricName); app.fabric != nil {
		h, err := app.history(name, 0)
		if err != nil || h.Has(lost) {
			return err
		}
	}
	if lost.Rules == "" {
		return a.replayDeployedRemoval(ctx, tenant, fabricName, name)
	}
	rules, err := value.Parse([]byte(lost.Rules), value.DefaultLimits)
	if err != nil {
		return err
	}
	version := field(fmt.Sprint(versionPrefixOf(origin), lost.From), value.Array(stringArray([]string{rulesMember}), rules))
	return a.replayPatch(ctx, origin, rolesCollection, roleKey(tenant, fabricName, name), value.Object(version))
}

func (a *Access) replayDeployedRemoval(ctx context.Context, tenant, fabricName, name string) error {
	if err := a.recordDeployedRole(ctx, tenant, fabricName, name); err != nil {
		return err
	}
	key := roleKey(tenant, fabricName, name)
	doc, found, err := a.read(rolesCollection, key)
	if err != nil || !found {
		return err
	}
	r, err := parseStoredRole(doc)
	if denials, denies := r.Denials(); err == nil && denies { // the old code may have the role beside others
		return a.SetRole(ctx, tenant, fabricName, Role{Name: name, Rules: denials.Value()})
	}
	return a.replayRemoval(ctx, rolesCollection, key, doc)
}

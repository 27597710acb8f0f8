package access

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/internal/deploy"
	"github.com/selvedge-db/selvedge/value"
)

// The switch of a deploy is lost if only an evicted location has it. What it withdrew from a role is repeated as a change by hand, which
// the next deploy replaces. The location can return to the planet without the application's fabric, or be evicted from that fabric
// alone, so the versions are taken from the writes to both.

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
	if len(parts) != 4 || parts[3] != deployedMember {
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
		if err != nil || slices.ContainsFunc(h, func(r deploy.Role) bool { return r.From == lost.From && r.Rules == lost.Rules }) {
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
	return a.replayRemoval(ctx, rolesCollection, key, doc)
}

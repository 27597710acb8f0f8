package apply

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/selvedge-db/selvedge/api/functions"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// A switch sets the level of the new version (schema.Versions), from which each location knows what its late rows need. So an apply
// waits neither for slow actions nor, if its migrations treat each row by itself, for locations that are away.

// targetLevel returns the level of the version that the plan deploys. A definition may omit migrations that have run.
func (p *plan) targetLevel(ledger migration.Ledger) int {
	if r := p.source.rollback; r != nil {
		return ledger.LevelOf(r.To)
	}
	level := migration.ActiveLevel(p.target.call.Fabric)
	for _, m := range p.want.Migrations {
		level = max(level, slices.Index(ledger.Names, m.Name)+1)
	}
	return level
}

// migrator returns the runner of the plan's migrations, which goes on without unreachable locations if it may.
func (p *plan) migrator() functions.Migrations {
	m := p.target.migrations()
	m.RefusesRemovals = m.Call.Fabric.Edition().Has(edition.CopiedRows) && !p.allowsDestructive
	state, err := p.transitionState()
	needsAll := func(m migration.Migration) bool { return m.RunIn != migration.InRegions }
	m.Partial = err == nil && state.hasLevels && !slices.ContainsFunc(m.Call.Fabric.Schema().All(), lacksLevels) && len(p.seeds) == 0 &&
		!p.removesCollections() && // a migration may copy from them
		!slices.ContainsFunc(p.migrations, needsAll) && !slices.ContainsFunc(state.migrations, needsAll)
	return m
}

// lacksLevels reports whether a collection's transition began beside a member without levels.
func lacksLevels(c *fabric.Collection) bool {
	return len(transitionOf(c).Migrations) > 0 && !c.Versions.Migrated
}

// synchronize exchanges all writes with the locations that the plan's migrations need.
func (p *plan) synchronize(ctx context.Context) error {
	m := p.migrator()
	if !m.Partial {
		return m.Synchronize(ctx)
	}
	_, err := m.SynchronizeReachable(ctx)
	return err
}

// switchedVersions returns the versions of a collection after the switch.
func (v *versionSwitch) switchedVersions(c *fabric.Collection, at int64, replacesAction bool) schema.Versions {
	next, old := c.Versions, schema.EarlierVersion{Until: at, Level: c.Versions.Level}
	if next.KeepRowsUntil = 0; next.Migrated || c.Name == reserved.AppliedData {
		next.Level = v.state.level
	}
	if old.Level < next.Level && (len(transitionOf(c).Migrations) > 0 || c.Name == reserved.AppliedData) {
		next.MigratedAt = at
	}
	if next.MinLevel = min(next.MinLevel, next.Level); len(transitionOf(c).PausedBy) > 0 && next.Level > old.Level {
		next.MinLevel = next.Level
	}
	if v.changesSchema(c.Name) {
		old.Schema = new(c.Extra[schema.ExtraSchema])
	}
	// An action that an earlier switch has replaced may still run, and needs its level too.
	if c.Name != reserved.AppliedData && (replacesAction && old.Schema != nil || old.Level != next.Level) {
		next = next.WithEarlier(old)
	}
	return next
}

// switchedTransition returns the transition of a collection after the switch. It goes on, or begins again after a rollback, while the
// new version lacks migrations that have begun.
func (v *versionSwitch) switchedTransition(c *fabric.Collection, at int64) schema.Transition {
	t := transitionOf(c)
	switch {
	case len(v.state.lacking) > 0 && c.Versions.Migrated:
		t.State, t.Migrations = "", v.state.lacking
		t.PausedBy = slices.DeleteFunc(slices.Clone(t.PausedBy), func(name string) bool { return !slices.Contains(v.state.lacking, name) })
		t.Since, t.Round, t.HoldUntil = cmp.Or(t.Since, at), max(t.Round+1, at), 0
	case !v.state.suspended || t.State != "":
		t = schema.Transition{}
	}
	return t
}

// migrateOwn migrates the rows that earlier versions have written here, for the steps that follow. What it leaves, the location migrates soon.
func (e *execution) migrateOwn(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestBudget)
	defer cancel()
	_ = e.target.migrations().MigrateOwn(ctx)
}

// noteLevel lets a rollback to this deploy find its level.
func (e *execution) noteLevel(ctx context.Context) error {
	return migration.NoteLevel(ctx, e.target.call.Fabric, e.lock, e.source.history.Last().Number)
}

// reportPatience is how long a status waits for all regions.
const reportPatience = 2 * time.Second

// unmigrated lists the late rows that locations have yet to migrate, and those that they have skipped, unless a later migration of their
// collection may have repaired them. It leaves out the regions that do not answer, and the locations that have not switched.
func (t *target) unmigrated(ctx context.Context, notSwitched []string) (all []UnmigratedRows, _ error) {
	f, m, scopes := t.call.Fabric, t.migrations(), []string{""}
	ledger, err := migration.ReadLedger(f)
	if err != nil {
		return nil, err
	}
	for _, c := range f.Schema().All() {
		if c.Versions.Migrated && c.Placement != nil {
			regions, _ := m.RegionsOf(c.Name) // they are left out too
			scopes = append(scopes, regions...)
		}
	}
	ctx, cancel := context.WithTimeout(fabric.FailFast(ctx), reportPatience)
	defer cancel()
	for _, scope := range sortedSet(scopes) {
		reports, err := m.Reports(ctx, scope)
		if err != nil && scope == "" {
			return nil, err
		}
		for _, r := range reports {
			if r.IsWaiting() && r.Level < len(ledger.Names) {
				r.Migration = ledger.Names[r.Level]
			}
			if r.IsWaiting() && !slices.Contains(notSwitched, r.Away) || !r.IsWaiting() && !t.isMigratedAgain(r) {
				all = append(all, UnmigratedRows{Migration: r.Migration, Collection: r.Collection, Region: scope, Reason: r.Reason, Rows: r.Rows, Keys: r.Keys})
			}
		}
	}
	return all, nil
}

func (t *target) isMigratedAgain(r migration.Report) bool {
	for level := r.Level; level < migration.ActiveLevel(t.call.Fabric); level++ {
		if m, err := migration.StoredMigration(t.call.Fabric, level); err == nil && m.Names(r.Collection) {
			return true
		}
	}
	return false
}

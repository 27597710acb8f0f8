package apply

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/deploys"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
)

// A migration with `writes: pause` keeps the old version from writing its collections: by Transition.PausedBy until the switch, and by
// Versions.MinLevel after it. Each location learns of the pause before it has a migrated row. Once a batch has committed, only the switch
// or a destructive rollback ends the pause.

// pausingMigrations returns those of the definition that pause writes, and that the active version lacks.
func (p *plan) pausingMigrations() (all []migration.Migration, _ error) {
	f := p.target.call.Fabric
	ledger, err := migration.ReadLedger(f)
	for _, declared := range p.want.Migrations {
		m := migration.Migration(declared)
		if m.Writes == migration.Pause && (slices.Contains(p.migrations, m) || slices.Index(ledger.Names, m.Name) >= migration.ActiveLevel(f)) {
			all = append(all, m)
		}
	}
	return all, err
}

// pauseWrites begins the pauses of this deploy, and ends those that have had no effect.
func (e *execution) pauseWrites(ctx context.Context) error {
	pausing, err := e.pausingMigrations()
	if err == nil {
		err = e.setPauses(ctx, pausing)
	}
	if err == nil && len(pausing) > 0 {
		err = e.synchronize(ctx)
	}
	return e.stoppedAt("pause writes", err)
}

// endIdlePauses follows a failure. If it fails too, the next apply ends them.
func (e *execution) endIdlePauses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(fabric.FailFast(context.WithoutCancel(ctx)), failureTimeout)
	defer cancel()
	_ = e.setPauses(ctx, nil)
}

// setPauses leaves the pauses of the given migrations, and of those that have committed a batch.
func (e *execution) setPauses(ctx context.Context, pausing []migration.Migration) error {
	if len(pausing) == 0 && len(e.target.activePauses()) == 0 {
		return nil
	}
	begun, err := e.target.begunMigrations()
	if err != nil {
		return err
	}
	return e.updateTransitions(ctx, func(c *fabric.Collection, t *schema.Transition) {
		names := slices.DeleteFunc(slices.Clone(t.PausedBy), func(name string) bool { return !begun[name] })
		for _, m := range pausing {
			if len(t.Migrations) > 0 && t.State == "" && slices.Contains(e.collectionsOf(m), c.Name) {
				names = append(names, m.Name)
			}
		}
		t.PausedBy = sortedSet(names)
	})
}

func (t *target) begunMigrations() (map[string]bool, error) {
	status, err := applylock.Read(t.call.Fabric, 0)
	begun := map[string]bool{}
	for _, c := range status.Migrations {
		begun[c.Name] = true
	}
	return begun, err
}

// activePauses names the migrations for which writes are paused.
func (t *target) activePauses() (names []string) {
	for _, c := range t.call.Fabric.Schema().All() {
		names = append(names, transitionOf(c).PausedBy...)
	}
	return sortedSet(names)
}

// planPauses refuses a definition that would leave writes paused for good, and makes a rollback past a pause destructive.
func (p *plan) planPauses() error {
	f := p.target.call.Fabric
	begun, err := p.target.begunMigrations()
	ledger, ledgerErr := migration.ReadLedger(f)
	if err = cmp.Or(err, ledgerErr); err != nil {
		return err
	}
	abandoned := slices.DeleteFunc(p.target.activePauses(), func(name string) bool {
		return !begun[name] || slices.ContainsFunc(p.want.Migrations, func(m definition.Migration) bool { return m.Name == name })
	})
	if p.source.rollback == nil {
		for _, name := range abandoned {
			p.problems.addf([]string{"migrations"}, "the migration %s is missing, but writes are paused until its deploy ends: restore it, or roll back", name)
		}
		return nil
	}
	level := p.targetLevel(ledger)
	for _, c := range f.Schema().All() {
		isAbandoned := func(name string) bool { return slices.Contains(abandoned, name) }
		if c.Versions.MinLevel <= level && !slices.ContainsFunc(transitionOf(c).PausedBy, isAbandoned) {
			continue
		}
		s := p.add(definition.Update, object(kindMigration, "of "+c.Name), []string{"migrations"}, []string{"the earlier code may write again"})
		s.Destructive = "a migration has changed its rows in place, and will run again on the values that the earlier code computes or copies from them"
		s.setRun(phaseRemoveDerived, "runQuery", func(ctx context.Context, t *target) error {
			if t.isDryRun {
				return nil
			}
			return resumeWrites(ctx, t.call.Fabric, c.Name)
		})
	}
	return nil
}

// resumeWrites ends the pauses of a collection that the switch of a rollback has left, because their deploy had failed.
func resumeWrites(ctx context.Context, f *fabric.Fabric, name string) error {
	t := schema.Transition{}
	if c, exists := f.Collection(name); exists {
		t = transitionOf(c)
	}
	if len(t.PausedBy) == 0 {
		return nil
	}
	t.PausedBy = nil
	return f.SchemaUpdate(ctx, fabric.SetProperties(name, fabric.Properties{Extra: map[string]string{schema.ExtraTransition: t.Text()}}))
}

// hasEdition reports whether the fabric has a default once the plan has raised its edition.
func (p *plan) hasEdition(d edition.Default) bool {
	return max(editionOf(&p.want.Definition), p.target.call.Fabric.Edition()).Has(d)
}

// requireDeclarations refuses a migration that needs a pause, and a script that does not say whether it can run on late rows.
func (p *plan) requireDeclarations(positions map[string]int) error {
	if len(p.migrations) == 0 || !p.hasEdition(edition.MigrationRows) {
		return nil
	}
	state, err := p.transitionState()
	// A collection that this deploy creates counts too, because a later request of the apply would find it in the fabric.
	collections := sortedSet(append(sortedKeys(p.have.Collections), sortedKeys(p.want.Collections)...))
	for _, m := range p.migrations {
		if m.Writes != "" || !slices.ContainsFunc(p.collectionsOf(m), func(name string) bool { return p.oldVersionMayWrite(name, state.applied) }) {
			continue
		}
		path := []string{"migrations", strconv.Itoa(positions[m.Name])}
		if m.Language != migration.C8QL && m.RunIn == "" {
			p.problems.addf(path, "migration %s is a script, and the old version may write rows while it runs: "+
				"under `migrations` in selvedge.yaml, set runIn to regions if it treats each row by itself; otherwise set writes to pause", m.Name)
		} else if cause := m.WhyPause(collections); cause != "" {
			p.problems.addf(path, "migration %s would miss writes of the old version, because %s: "+
				"declare `writes: pause` for it under `migrations` in selvedge.yaml", m.Name, cause)
		}
	}
	return err
}

// checkUnrecordedSources makes a migration destructive, or warns in the first edition, if it reads a time series or a materialized
// query. Their writes are neither recorded nor paused. No migration can read a stream.
func (p *plan) checkUnrecordedSources(s *step, m migration.Migration) error {
	status, err := applylock.Read(p.target.call.Fabric, 0)
	var sources []string
	for _, c := range []*contents{p.have, p.want} { // a later request of the apply would find the new ones in the fabric
		sources = append(sources, sortedKeys(c.Materialized)...)
		for name, coll := range c.Collections {
			if coll.Type == definition.TimeSeries {
				sources = append(sources, name)
			}
		}
	}
	sources = slices.DeleteFunc(sortedSet(sources), func(name string) bool {
		return !m.ReadsByName(name) || !p.oldVersionMayWrite(name, status.AppliedAt != 0)
	})
	if len(sources) == 0 {
		return err
	}
	text := "it misses what " + strings.Join(sources, ", ") + " receives during the deploy, which no pause prevents: stop the writers first"
	if p.hasEdition(edition.MigrationRows) {
		s.Destructive = text
	} else {
		s.warnf("%s", text)
	}
	return err
}

// returningMigrations lists those that a rollback has gone back past, and that the plan brings back.
func (p *plan) returningMigrations() (all []migration.Migration, _ error) {
	f, h := p.target.call.Fabric, p.source.history
	ledger, err := migration.ReadLedger(f)
	lastRollback, end := h.Newest(func(e *deploys.Entry) bool { return e.RollbackTo != 0 }).Number, min(p.targetLevel(ledger), len(ledger.Names))
	if p.hasMigrations {
		end = len(ledger.Names)
	}
	for level := migration.ActiveLevel(f); err == nil && level < end; level++ {
		var m migration.Migration
		m, err = migration.StoredMigration(f, level)
		isWithdrawn := slices.Contains(ledger.Withdrawn, m.Name)
		if i := slices.IndexFunc(p.want.Migrations, func(d definition.Migration) bool { return d.Name == m.Name }); i >= 0 {
			declared := migration.Migration(p.want.Migrations[i])
			m.Writes, isWithdrawn = cmp.Or(m.Writes, declared.Writes), declared.DoesNothing() || isWithdrawn && p.source.rollback != nil
		}
		wasActive := slices.ContainsFunc(ledger.Levels, func(d migration.DeployLevel) bool { return d.Level > level }) // the history forgets
		if !isWithdrawn && (wasActive || lastRollback > h.Migrations[m.Name].Deploy) {
			all = append(all, m)
		}
	}
	return all, err
}

// checkReturning stops a deploy that would bring back a migration in place, if the earlier code has written its collections.
func (e *execution) checkReturning(ctx context.Context) error {
	returning, err := e.returningMigrations()
	if err == nil && len(returning) > 0 && e.hasEdition(edition.MigrationInPlace) {
		_, err = e.migrator().CatchUp(ctx, e.lock, returning, 0)
	}
	return e.stoppedAt("check the rows written since the rollback", err)
}

// planReturning lists the finished migrations that return. The switch runs them, on the rows that were recorded.
func (p *plan) planReturning() error {
	returning, err := p.returningMigrations()
	for _, m := range returning {
		if !slices.ContainsFunc(p.migrations, func(pending migration.Migration) bool { return pending.Name == m.Name }) {
			s := p.add(definition.Run, object(kindMigration, m.Name), []string{"migrations"}, []string{"on the rows written since the rollback"})
			s.setRun(phaseSchemas, "runQuery", func(context.Context, *target) error { return nil })
		}
	}
	return err
}

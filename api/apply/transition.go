package apply

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/changeset"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/env"
)

// From its first migration until its switch, a deploy keeps collections in a transition (schema.Transition): each version writes
// under its own schema, and the writes of the old one are recorded and migrated. The transition outlasts a failed apply.

const (
	// maxHold is how long the old version's writes wait for the switch, if the apply is slow, killed or cut off.
	maxHold = 5 * time.Second
	// longestHold bounds the repeats of a hold, of which holdMargin must remain for the switch to commit and to replicate.
	longestHold, holdMargin = 8 * maxHold, time.Second
	// maxActionWait is how long new checks and removals of collections wait for the replaced actions on this machine.
	maxActionWait = 5 * time.Second

	lateRowsWork = "migrate the rows written during the deploy"
)

// transitionState sums up the transitions of all collections.
type transitionState struct {
	open, switched bool // some collection is before, or after, the switch
	// suspended says that the definition has none of the migrations that have begun, so it continues the old version.
	suspended  bool
	migrations []migration.Migration // the finished ones that recorded rows lack
	begun      map[string]bool
	applied    bool // an apply has ever finished

	hasLevels bool     // see migration.HasLevels
	level     int      // of the new version
	lacking   []string // the migrations from that level on
	deleted   []string // those of migrations that the definition no longer has, and that are not withdrawn
}

func (p *plan) transitionState() (s transitionState, err error) {
	f, names := p.target.call.Fabric, map[string]bool{}
	for _, c := range f.Schema().All() {
		if t := c.Transition; t != nil {
			s.open, s.switched = s.open || t.State == "", s.switched || t.State != ""
			maps.Copy(names, setOf(t.Migrations))
		}
	}
	status, err := applylock.Read(f, 0)
	ledger, ledgerErr := migration.ReadLedger(f)
	if err = cmp.Or(err, ledgerErr); err != nil {
		return s, err
	}
	finished := map[string]bool{}
	s.begun, s.applied = map[string]bool{}, status.AppliedAt != 0
	for _, c := range status.Migrations {
		s.begun[c.Name], finished[c.Name], s.suspended = true, c.Done, s.suspended || names[c.Name]
	}
	for _, m := range p.want.Migrations {
		if names[m.Name] && finished[m.Name] && !slices.Contains(ledger.Names, m.Name) { // it ran beside a member without levels
			s.migrations, s.suspended = append(s.migrations, migration.Migration(m)), false
		}
	}
	s.hasLevels, s.level = migration.HasLevels(f), p.targetLevel(ledger)
	if s.lacking = ledger.Names[min(s.level, len(ledger.Names)):]; len(s.lacking) > 0 && !p.hasMigrations {
		return s, nil
	}
	for level, name := range ledger.Names {
		if !names[name] || !finished[name] {
			continue
		}
		s.suspended = false
		isListed := slices.ContainsFunc(p.want.Migrations, func(m definition.Migration) bool { return m.Name == name })
		if p.source.rollback == nil && !isListed && !slices.Contains(ledger.Withdrawn, name) {
			s.deleted = append(s.deleted, name)
		}
		m, err := migration.StoredMigration(f, level)
		if err != nil {
			return s, err
		}
		s.migrations = append(s.migrations, m)
	}
	return s, nil
}

func transitionOf(c *fabric.Collection) schema.Transition {
	return *cmp.Or(c.Transition, &schema.Transition{})
}

// setOptions returns the writes that give each collection the options that it lacks.
func setOptions(s *schema.Schema, optionsOf func(*fabric.Collection) map[string]string) (all []fabric.Write, _ error) {
	for _, c := range s.All() {
		if c.Number < schema.FirstNumber || !c.HoldsDocuments() || c.Derived {
			continue
		}
		options := optionsOf(c)
		if maps.DeleteFunc(options, func(name, text string) bool { return c.Extra[name] == text }); len(options) == 0 {
			continue
		}
		writes, err := fabric.SetProperties(c.Name, fabric.Properties{Extra: options})(s)
		if err != nil {
			return nil, err
		}
		all = append(all, writes...)
	}
	return all, nil
}

// updateTransitions edits the transition of each collection, in one commit.
func (e *execution) updateTransitions(ctx context.Context, edit func(*fabric.Collection, *schema.Transition)) error {
	return e.updateOptions(ctx, func(c *fabric.Collection) map[string]string {
		t := transitionOf(c)
		edit(c, &t)
		return map[string]string{schema.ExtraTransition: t.Text()}
	})
}

func (e *execution) updateOptions(ctx context.Context, optionsOf func(*fabric.Collection) map[string]string) error {
	f := e.target.call.Fabric
	change := func(s *schema.Schema) ([]fabric.Write, error) { return setOptions(s, optionsOf) }
	if writes, err := change(f.Schema()); err != nil || len(writes) == 0 {
		return err
	}
	return e.lock.Fenced(ctx, func(ctx context.Context) error { return f.SchemaUpdate(ctx, change) })
}

// beginTransition prepares the collections and triggers for the pending migrations and seed data.
func (e *execution) beginTransition(ctx context.Context) (err error) {
	steps := e.pending(phaseData)
	if len(steps) == 0 {
		return nil
	}
	defer func() { err = e.stoppedAt(steps[0].String(), err) }()
	state, err := e.transitionState()
	if err != nil {
		return err
	}
	f, recorded, schemas := e.target.call.Fabric, e.migratedCollections(state.applied), map[string]*string{}
	if len(recorded) > 0 && !state.open {
		if err := e.synchronize(ctx); err != nil {
			return err
		}
	}
	for name, c := range e.want.Collections {
		if e.changesSchema(name) {
			text, err := fabric.ParseSchema(longSchema(c.Schema))
			if schemas[name] = &text; err != nil {
				return err
			}
		}
	}
	now, level := e.target.service.Now(), migration.ActiveLevel(f)
	err = e.updateOptions(ctx, func(c *fabric.Collection) map[string]string {
		t, v := transitionOf(c), c.Versions
		if t.Inactive = schemas[c.Name]; recorded[c.Name] || len(t.Migrations) > 0 {
			t.Since, t.Round = cmp.Or(t.Since, now), cmp.Or(t.Round, now)
			for _, m := range e.migrations {
				t.Migrations = sortedSet(append(slices.Clone(t.Migrations), m.Name))
			}
			if state.hasLevels && !v.Migrated {
				v.Migrated, v.Base, v.Level = true, level, level
			}
		}
		return map[string]string{schema.ExtraTransition: t.Text(), schema.ExtraVersions: v.Text()}
	})
	if err == nil {
		err = migration.EnsureMarkers(ctx, f)
	}
	if err != nil {
		return err
	}
	return e.pauseRemovedConsumers(ctx)
}

// migratedCollections names the collections that the pending migrations may loop over, and that an old version may write.
func (e *execution) migratedCollections(applied bool) map[string]bool {
	out := map[string]bool{}
	for _, m := range e.migrations {
		for _, name := range e.collectionsOf(m) {
			if e.oldVersionMayWrite(name, applied) {
				out[name] = true
			}
		}
	}
	return out
}

// collectionsOf names the existing collections that a migration may use.
func (p *plan) collectionsOf(m migration.Migration) []string {
	named := slices.DeleteFunc(sortedKeys(p.have.Collections), func(name string) bool { return !m.MayUse(name) })
	if len(named) == 0 && m.Language != migration.C8QL { // it computes the names
		return sortedKeys(p.have.Collections)
	}
	return named
}

func (p *plan) oldVersionMayWrite(collection string, applied bool) bool {
	return applied || p.mayLoseData(kindCollection, collection)
}

// pauseRemovedConsumers keeps the triggers and pipelines that the new version lacks from running on migrated rows.
func (e *execution) pauseRemovedConsumers(ctx context.Context) error {
	var names []string
	for _, s := range e.steps {
		have, want := e.have.Functions[s.Name], e.want.Functions[s.Name]
		if s.Kind == kindFunction && (have.Stream != "" && have.Stream != want.Stream || have.Schedule != "" && want.Schedule == "") {
			names = append(names, s.Name)
		} else if s.Kind == kindPipeline && s.Action == definition.Remove {
			names = append(names, pipelinerunner.PauseName(s.Name))
		}
	}
	if changed, err := e.lock.Pause(ctx, names); !changed || err != nil {
		return err
	}
	return e.synchronize(ctx) // events in regions are not ordered after the lock
}

// catchUp runs migrations on the rows that the old version has written so far. Its writes wait until holdUntil, if that is set.
func (e *execution) catchUp(ctx context.Context, finished []migration.Migration, holdUntil int64, budget time.Duration) error {
	records := false
	err := e.updateTransitions(ctx, func(_ *fabric.Collection, t *schema.Transition) {
		if len(t.Migrations) > 0 {
			records, t.Round, t.HoldUntil = true, max(t.Round+1, e.target.service.Now()), holdUntil
		}
	})
	if err != nil || !records {
		return err
	}
	if len(finished) > 0 {
		if err := e.checkMayMigrate(); err != nil {
			return err
		}
	}
	p, err := e.migrator().CatchUp(ctx, e.lock, finished, budget)
	if len(finished) > 0 { // the progress does not say which of them has written
		e.warnOfCopies(object(kindMigration, finished[len(finished)-1].Name))
	}
	for _, s := range p.Skipped {
		e.warnAboutMigration(s.Migration, s.Warning())
	}
	if err == nil && !p.Done {
		e.progress = &Progress{Migration: "of the rows written during the deploy", Batches: p.Batches, Rows: p.Rows}
		return errUnfinished
	}
	return err
}

// warnOfCopies warns if the batches since its last call have copied documents without their files.
func (e *execution) warnOfCopies(o definition.Object) {
	if c := e.target.call; c.LacksFiles {
		c.LacksFiles = false
		e.warnAbout(o, api.LacksFilesWarning)
	}
}

func (e *execution) warnAboutMigration(name, text string) {
	e.warnAbout(object(kindMigration, name), text)
}

func (e *execution) warnAbout(o definition.Object, text string) {
	i := slices.IndexFunc(e.done, func(c definition.Change) bool { return c.Object == o })
	if i < 0 {
		i, e.done = len(e.done), append(e.done, definition.Change{Action: definition.Run, Object: o})
	}
	if text = "warning: " + text; !slices.Contains(e.done[i].Details, text) {
		e.done[i].Details = append(e.done[i].Details, text)
	}
}

// catchUpBefore lets a migration begin on rows that all earlier ones have handled.
func (e *execution) catchUpBefore(ctx context.Context, next string) error {
	state, err := e.transitionState()
	if err != nil || state.begun[next] {
		return err
	}
	return e.catchUp(ctx, state.migrations, 0, requestBudget)
}

func isUnreachable(err error) bool {
	return err != nil && slices.Contains([]api.Code{api.HomeUnreachable, api.DeputyUnreachable, api.RegionUnreachable}, api.AsError(err).Code)
}

// catchUpBeforeSwitch handles the bulk of the late rows, so that the hold is short.
func (e *execution) catchUpBeforeSwitch(ctx context.Context) error {
	state, err := e.transitionState()
	if err != nil || !state.open || len(state.migrations) == 0 {
		return err
	}
	if e.isOutOfTime() {
		return errUnfinished
	}
	// If no code depends on the rows of an unreachable location, a warning at the end is enough.
	if err := e.catchUp(ctx, state.migrations, 0, requestBudget); err != nil && (!isUnreachable(err) || e.hasSwitch()) {
		return e.stoppedAt(lateRowsWork, err)
	}
	for _, s := range e.steps {
		if s.phase == phaseChecks { // fail while the old version still serves
			if err := e.checkDocuments(ctx, s.Name, normalPromises(e.want.Collections[s.Name])); err != nil {
				return e.stoppedAt(s.String(), err)
			}
		}
	}
	return nil
}

// mayHaveLateRows reports whether migrations may still have to return to some rows of a collection.
func (p *plan) mayHaveLateRows(name string) bool {
	c, exists := p.target.call.Fabric.Collection(name)
	return exists && c.Transition != nil && (c.Placement != nil || p.target.mayHoldData(fabric.LateWrites{Of: c}.Collection()))
}

// catchUpUnderHold handles the last late rows. If the hold ends first, the first edition leaves the rest to endTransition. Later ones
// repeat with a longer hold, because a migration may fail on those rows, or readers may not outwait it.
func (v *versionSwitch) catchUpUnderHold(ctx context.Context) error {
	s := v.target.service
	for hold := maxHold; hold <= longestHold; hold *= 2 {
		until := s.Now() + hold.Milliseconds()
		err := v.catchUp(ctx, v.state.migrations, until, hold)
		if err != nil && !errors.Is(err, errUnfinished) {
			return err
		}
		if isInTime := err == nil && s.Now()+holdMargin.Milliseconds() < until; isInTime || !v.target.call.Fabric.Edition().Has(edition.LateActions) {
			return nil
		}
	}
	return api.Fail(api.Overloaded, "it has taken longer than the %s for which the writes of the old version can wait", longestHold).
		WithHelp("Apply again when the fabric has fewer writes and its locations answer in time.")
}

func (v *versionSwitch) releaseHold(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), maxHold)
	defer cancel()
	_ = v.updateTransitions(ctx, func(_ *fabric.Collection, t *schema.Transition) { t.HoldUntil = 0 }) // otherwise it expires
}

// markSwitched is the schema change that dates the switch, and advances the transitions of the collections. As a change of options, it also
// keeps an evicted location that returns from committing its switch again, over a later one.
func (v *versionSwitch) markSwitched(s *schema.Schema) ([]fabric.Write, error) {
	f := v.target.call.Fabric
	at := max(changeset.SwitchedAt(f)+1, v.target.service.Now())
	if len(v.state.migrations) > 0 { // regions compare it with the stamps of checkpoints, which can be ahead of this clock
		at = max(at, f.Seen().Newest().Millis())
	}
	replacesAction := slices.ContainsFunc(v.members, func(s *step) bool { return s.Kind == kindFunction && v.have.Functions[s.Name].Action })
	return setOptions(s, func(c *fabric.Collection) map[string]string {
		t, changesSchema := transitionOf(c), v.changesSchema(c.Name)
		versions := c.Versions
		if v.state.hasLevels {
			versions = v.switchedVersions(c, at, replacesAction)
		}
		switch {
		case c.Name != reserved.AppliedData && !changesSchema && c.Transition == nil && versions.Level == c.Versions.Level && (!versions.Migrated || len(v.state.lacking) == 0):
			return nil
		case t.State != "" && len(t.Migrations) > 0: // an earlier deploy still waits for a location
			t.State, t.Inactive = schema.Drained, nil
		case v.state.hasLevels && !lacksLevels(c):
			t = v.switchedTransition(c, at)
		case v.state.suspended && c.Transition != nil:
		case !replacesAction:
			t.State, t.Inactive, t.HoldUntil = schema.Drained, nil, 0
		default:
			if t.State, t.Inactive, t.HoldUntil = schema.Switched, nil, 0; changesSchema {
				t.Inactive = new(c.Extra[schema.ExtraSchema])
			}
		}
		return map[string]string{schema.ExtraSwitchedAt: strconv.FormatInt(at, 10), schema.ExtraTransition: t.Text(), schema.ExtraVersions: versions.Text()}
	})
}

func (p *plan) changesSchema(collection string) bool {
	have, exists := p.have.Collections[collection]
	want, declared := p.want.Collections[collection]
	return exists && declared && !equalJSON(have.Schema, want.Schema)
}

// endEarlierTransition ends a transition that has outlasted its switch. Only new data has to wait for that.
func (e *execution) endEarlierTransition(ctx context.Context) error {
	e.migrateOwn(ctx)
	return e.finishTransition(ctx, e.hasMigrations || len(e.seeds) > 0)
}

// endTransition prepares the steps after the switch. Beside a member without levels, replaced actions keep their transition until the next apply.
func (e *execution) endTransition(ctx context.Context) error {
	if e.removesCollections() || slices.ContainsFunc(e.steps, func(s *step) bool { return s.phase == phaseChecks }) {
		e.awaitReplacedActions(ctx)
	}
	e.migrateOwn(ctx)
	state, err := e.transitionState()
	switch err = cmp.Or(err, e.noteLevel(ctx), e.target.noteSwitch(ctx, e.lock)); {
	case err != nil:
		return err
	case !state.switched || !e.switched:
		return nil
	case e.removesCollections() || !slices.ContainsFunc(e.target.call.Fabric.Schema().All(), awaitsActions):
		return e.finishTransition(ctx, false)
	}
	for _, m := range state.migrations {
		e.warnAboutMigration(m.Name, "a location runs an earlier release, so apply again in two minutes, to migrate the rows of the actions that are still running")
	}
	return nil
}

func awaitsActions(c *fabric.Collection) bool {
	return transitionOf(c).State == schema.Switched
}

func (p *plan) removesCollections() bool {
	return slices.ContainsFunc(p.steps, func(s *step) bool { return s.Kind == kindCollection && s.Action == definition.Remove })
}

// finishTransition migrates what the old version has written after the hold. Unless that is required, it leaves the rows of an
// unreachable location to the next apply.
func (e *execution) finishTransition(ctx context.Context, required bool) error {
	state, err := e.transitionState()
	if err != nil || !state.switched {
		return err
	}
	err = e.updateTransitions(ctx, func(_ *fabric.Collection, t *schema.Transition) {
		if t.State != "" {
			t.State, t.Inactive = schema.Drained, nil
		}
	})
	if err == nil && !state.open { // a suspended transition keeps its records
		err = e.catchUp(ctx, state.migrations, 0, requestBudget)
	}
	if isUnreachable(err) && !required && !e.removesCollections() { // a migration may copy from them
		for _, m := range state.migrations {
			e.warnAboutMigration(m.Name, "apply again when all locations are reachable, to migrate the rows that they wrote before they had the new version")
		}
		return nil
	}
	if err == nil {
		err = e.updateTransitions(ctx, func(_ *fabric.Collection, t *schema.Transition) {
			if t.State != "" {
				*t = schema.Transition{}
			}
		})
	}
	return e.stoppedAt(lateRowsWork, err)
}

// awaitReplacedActions gives the actions that the switch has replaced some time, before a step that would make their writes fail.
func (e *execution) awaitReplacedActions(ctx context.Context) {
	const interval = 10 * time.Millisecond
	c, runtime := e.target.call, e.target.service.Compute
	isReplaced := func(key string) bool {
		name, _, _ := strings.Cut(key, ":")
		active, _ := function.Find(ctx, c.Fabric, name) // a removed function has no version
		return active.Key() != key
	}
	c.Work().Wait(ctx, func() {
		for waited := time.Duration(0); waited < maxActionWait && slices.ContainsFunc(runtime.RunningActions.Versions(c.Tenant, c.FabricName), isReplaced); waited += interval {
			if env.Sleep(ctx, runtime.Clock, interval) != nil {
				return
			}
		}
	})
}

package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// Once the old version can read migrated values, nobody can tell which form its writes have. That does not matter to a migration that only
// adds to rows, because it can run on them again. Any other migration works in place, and needs the old version's writes paused.

// InPlaceWarning is for a migration that works in place while the old version writes, which the first edition allows.
const InPlaceWarning = "it changes rows in place while the old version writes, so a value that the old version computes or copies from a migrated one " +
	"may be migrated twice, and one that it changes not at all: write a new field instead, or set writes to pause"

func inPlaceError(cause string) error {
	return errcode.Fail(errcode.MigrationFailed, "%s, so the writes of the old version could be migrated twice or not at all: "+
		"let it only add fields, or declare `writes: pause` for it under `migrations` in selvedge.yaml", cause)
}

func (r *Runner) refusesInPlace() bool { return r.Fabric.Edition().Has(edition.MigrationInPlace) }

// noteInPlace records why a migration works in place, or refuses it for that. An empty cause says that it does not.
func (r *Runner) noteInPlace(m *Migration, c *applylock.Checkpoint, cause string) error {
	if cause != "" && m.Writes != Pause && r.refusesInPlace() {
		return inPlaceError(cause)
	}
	c.InPlace = c.InPlace || cause != ""
	return nil
}

// effect is what a transaction has done to the collections that an old version may write. Null counts as absent.
type effect struct {
	overwrite string                        // describes the first value or row that it has replaced or removed, but for a removed field
	removed   map[string]*fabric.Collection // by the last name of the field
	adds      bool                          // a field or a document, in any collection
}

func effectOf(tx *fabric.Tx) effect {
	e := effect{removed: map[string]*fabric.Collection{}}
	changes, others := tx.Changes()
	e.adds = others > 0
	for _, change := range changes {
		switch coll, _ := tx.View().Collection(change.Collection); {
		case reserved.Hidden(change.Collection):
		case change.Before.IsNull() || !isRecorded(coll):
			e.adds = true
		case change.After.IsNull():
			e.overwrite = "it removes rows of " + coll.Name
		default:
			e.compare(coll, nil, change.Before, change.After)
		}
		if e.overwrite != "" {
			break
		}
	}
	return e
}

func (e *effect) compare(coll *fabric.Collection, path value.Path, before, after value.Value) {
	switch {
	case value.Identical(before, after):
	case before.IsNull():
		e.adds = true
	case after.IsNull():
		e.removed[path[len(path)-1]] = coll
	case before.Kind() != value.KindObject || after.Kind() != value.KindObject:
		e.overwrite = cmp.Or(e.overwrite, fmt.Sprintf("it changes %s of %s in place", errcode.Quote(path.String()), coll.Name))
	default:
		for _, m := range before.Members() {
			now, _ := after.Get(m.Name)
			e.compare(coll, path.With(m.Name), m.Value, now)
		}
		for _, m := range after.Members() {
			_, existed := before.Get(m.Name)
			e.adds = e.adds || !existed && !m.Value.IsNull()
		}
	}
}

// runCheckedBatch runs a batch that may commit. It may remove fields, unless the late rows of this deploy need them as input.
func (r *Runner) runCheckedBatch(tx Tx, m *Migration, c *applylock.Checkpoint, limit int) error {
	rows := Selection{Over: r.over, loops: c.Loops, used: map[string]bool{}}
	err := m.runBatch(tx, c, rows, limit)
	if err != nil || len(recorded(r.Fabric)) == 0 {
		return err
	}
	for _, coll := range recorded(r.Fabric) {
		if m.Writes != Pause && r.refusesInPlace() && !slices.Contains(c.Loops, coll.Name) && tx.Storage().HasWrites() && m.reads(coll.Name) {
			return errcode.Fail(errcode.MigrationFailed, "it cannot run on single rows of %s, so it would miss those that the old version writes: "+
				"declare `writes: pause` for it under `migrations` in selvedge.yaml", coll.Name)
		}
	}
	e := effectOf(tx.Storage())
	cause := e.overwrite
	for _, field := range slices.Sorted(maps.Keys(e.removed)) {
		coll := e.removed[field]
		level, err := r.lastReader(coll, field)
		if err != nil {
			return err
		}
		if c.RemovesInput = c.RemovesInput || level >= 0; e.adds || level >= coll.Versions.Level {
			cause = cmp.Or(cause, fmt.Sprintf("it removes %s of %s, from which this deploy may compute other values", errcode.Quote(field), coll.Name))
		}
	}
	changes, _ := tx.Storage().Changes()
	return cmp.Or(r.noteInPlace(m, c, cause), r.checkCollectionNames(m, rows), r.checkFieldNames(tx.Storage(), m, changes))
}

// lastReader returns the level of the latest earlier migration that names a collection and a field, or -1.
func (r *Runner) lastReader(coll *fabric.Collection, field string) (int, error) {
	parent, err := scope.DefiningFabric(r.Fabric)
	for level := r.level - 1; err == nil && coll.Versions.Migrated && level >= coll.Versions.Base; level-- {
		var earlier Migration
		if earlier, err = StoredMigration(parent, level); err == nil && earlier.Names(coll.Name) && earlier.Names(field) {
			return level, nil
		}
	}
	return -1, err
}

// checkSecondRun tries the first batch that writes twice. That finds a migration that counts up a new field, or inserts a copy with each run.
func (r *Runner) checkSecondRun(ctx context.Context, m *Migration, c *applylock.Checkpoint) error {
	const maxBatches = 10
	var cause string
	var insertsAgain bool
	_, err := r.trial(ctx, func(tx Tx) error {
		cause, insertsAgain = "", false
		run := func(from applylock.Checkpoint, rows Selection) (applylock.Checkpoint, error) {
			err := m.runBatch(tx, &from, rows, selectionRows)
			return from, err
		}
		rows, start := Selection{Over: r.over, loops: c.Loops}, *c
		for first, next := r.isolated(rows, r.Clock.WallMs()), *c; !tx.Storage().HasWrites(); {
			var err error
			if start = next; start.Done || start.Batches == maxBatches {
				return nil
			} else if next, err = run(start, first); err != nil {
				return err
			}
		}
		once := outcomesOf(tx)
		if e := effectOf(tx.Storage()); e.overwrite != "" || len(e.removed) > 0 { // the batch itself is checked, with a better message
			return nil
		}
		if err := env.Sleep(ctx, r.Clock, 2*time.Millisecond); err != nil { // a migration that stores the time must always differ
			return err
		}
		if _, err := run(start, r.isolated(rows, r.Clock.WallMs())); err != nil {
			insertsAgain = errcode.From(err).Status == 409 && !isRepeatable(err)
			return err
		}
		twice := outcomesOf(tx)
		insertsAgain = once[""] != twice[""]
		for id := range once {
			if id != "" && once[id] != twice[id] {
				cause = "a second run would change a row again"
			}
		}
		return nil
	})
	if insertsAgain && r.refusesInPlace() { // the first edition reports each changed row instead
		cause = "a second run would insert its documents again (give each a key, and let it overwrite)"
	}
	if err == nil {
		if err = r.noteInPlace(m, c, cause); err != nil {
			return prefixError(m.Name, err)
		}
	}
	return err
}

// checkLateInserts refuses the migration of inserted rows in place while the old version can still read and write them. No batch has shown
// that if no earlier row needed the migration.
func (c *catchUp) checkLateInserts(tx Tx, coll *fabric.Collection) error {
	if c.isSwitched(coll) || len(coll.Transition.PausedBy) > 0 || !c.refusesInPlace() {
		return nil
	}
	if cause := effectOf(tx.Storage()).overwrite; cause != "" {
		return inPlaceError(cause)
	}
	return nil
}

// mayBeMigrated reports whether the writer of a late row may have seen migrated values. One that was away has not.
func (r *lateRow) mayBeMigrated() bool {
	return slices.ContainsFunc(r.markers, func(m fabric.Marker) bool { return m.Fields == nil || m.Fields.Informed })
}

// stopsFor reports whether the apply fails, rather than warns, if a migration cannot follow a late write. Under a pause only a location that
// was away has written.
func (c *catchUp) stopsFor(l *link, coll *fabric.Collection) bool {
	return !c.isSwitched(coll) && c.refusesInPlace() && l.Migration.Writes != Pause
}

// checkUnwritten fails if the active version has written rows for a migration that had paused writes or has worked in place.
func (c *catchUp) checkUnwritten() error {
	v := c.Fabric.View()
	defer func() { _ = v.Close() }()
	for _, l := range c.chain {
		for _, coll := range recorded(c.Fabric) {
			if l.Migration.Writes != Pause && !l.inPlace || !l.Migration.MayUse(coll.Name) && !slices.Contains(l.loops, coll.Name) {
				continue
			}
			keys, err := fabric.LateWrites{Of: coll}.Scan(v, "", maxReportKeys+1, func(m *fabric.Marker) bool { return m.Level < l.Below })
			if err != nil {
				return err
			} else if len(keys) > 0 {
				return lateRowsError(Skip{Migration: l.Migration.Name, Collection: coll.Name}, keys, "nobody can tell which of their values are migrated")
			}
		}
	}
	return nil
}

func lateRowsError(s Skip, keys []string, why string) error {
	var quoted []string
	for _, key := range keys[:min(len(keys), maxReportKeys)] {
		quoted = append(quoted, errcode.Quote(key))
	}
	if slices.Sort(quoted); len(keys) > maxReportKeys {
		quoted = append(quoted, "and more")
	}
	return errcode.Fail(errcode.MigrationFailed, "%s has run, the old version has written rows of %s since (%s), and %s: "+
		"withdraw it by replacing its code with RETURN null, and add a migration with `writes: pause` that corrects those rows",
		s.Migration, s.Collection, strings.Join(quoted, ", "), why)
}

package migration

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/value"
)

// A migration that leaves out migrated rows, as with FILTER d.cents == null, keeps its first result when the old version changes the input.
// Trials find that: they change a field of some rows before the migration, and between two runs of it.

// inputTrial is a migration with some rows of a collection over which it loops.
type inputTrial struct {
	*Runner
	migration  *Migration
	selection  Selection
	collection string
	rows       map[string]value.Value
}

// ignoredInput returns a field whose change a second run would not follow, or "". It prefers the rows among some outcomes.
func (r *Runner) ignoredInput(ctx context.Context, m *Migration, loops []string, written map[string]outcome) (string, error) {
	for _, name := range loops {
		rows, err := r.sampleRows(name, written)
		if err != nil {
			return "", err
		}
		keys := map[string][]string{name: slices.Sorted(maps.Keys(rows))}
		t := inputTrial{r, m, Selection{Over: r.over, loops: loops, keys: keys}, name, rows}
		for _, field := range t.inputs() {
			if ignores, err := t.ignores(ctx, field); ignores || err != nil {
				return field, err
			}
		}
	}
	return "", nil
}

func (r *Runner) sampleRows(collection string, written map[string]outcome) (map[string]value.Value, error) {
	const size = 10
	v, rows := r.Fabric.View(), map[string]value.Value{}
	defer func() { _ = v.Close() }()
	var keys []string
	for _, id := range slices.Sorted(maps.Keys(written)) {
		if _, key, _ := strings.Cut(id, "/"); id != "" && len(keys) < size { // a copy often has the key of its row
			keys = append(keys, key)
		}
	}
	first, err := v.Scan(collection, "", size, false)
	if err != nil {
		return nil, err
	}
	for _, d := range first {
		keys = append(keys, strings.Clone(d.Key))
	}
	for _, key := range keys {
		d, found, err := v.Get(collection, key)
		if found && err == nil {
			rows[key], err = d.Value()
		}
		if err != nil {
			return nil, err
		}
	}
	return rows, nil
}

// inputs returns the first fields of the rows that the migration names.
func (t *inputTrial) inputs() []string {
	const maxFields = 16
	fields, l := map[string]uint32{}, link{Migration: *t.migration}
	for _, row := range t.rows {
		maps.Copy(fields, fabric.FieldHashes(row))
	}
	named := slices.DeleteFunc(slices.Sorted(maps.Keys(fields)), func(field string) bool { return strings.HasPrefix(field, "_") || !l.namesField(field) })
	return named[:min(len(named), maxFields)]
}

// ignores reports whether a change of a field leads to a value that it does not lead to in migrated rows.
func (t *inputTrial) ignores(ctx context.Context, field string) (bool, error) {
	want, err := t.run(ctx, field, false)
	if want == nil {
		return false, err
	}
	got, err := t.run(ctx, field, true)
	if got == nil {
		return false, err
	}
	if maps.DeleteFunc(want, func(id string, hash uint32) bool { return got[id] == hash }); len(want) == 0 {
		return false, nil
	}
	if err := env.Sleep(ctx, t.Clock, 2*time.Millisecond); err != nil { // a time or a random value differs without any change
		return false, err
	}
	again, err := t.run(ctx, field, false)
	maps.DeleteFunc(want, func(id string, hash uint32) bool { return again[id] != hash })
	return len(want) > 0, err
}

// run changes a field and runs the migration, optionally after a first run. It returns the hashes of all written fields, or nil after a failure.
func (t *inputTrial) run(ctx context.Context, field string, migratesFirst bool) (hashes map[string]uint32, _ error) {
	path, _ := value.ParsePath(field) // Leaves has printed it
	_, err := t.trial(ctx, func(tx Tx) error {
		hashes = nil
		tx.Storage().WriteAs(schema.Replay, schema.Author{})
		if migratesFirst {
			if err := t.migration.runSelected(tx, t.isolated(t.selection, t.Clock.WallMs())); err != nil {
				return err
			}
		}
		for _, key := range t.selection.keys[t.collection] {
			row, found, err := readRow(tx.Storage(), t.collection, key)
			if was, _ := t.rows[key].At(path); found && err == nil && !was.IsNull() {
				_, err = tx.Storage().Write(fabric.NewWrite(fabric.Replace, t.collection, key, withField(row, path, otherValue(was), true)))
			}
			if err != nil {
				return err
			}
		}
		err := t.migration.runSelected(tx, t.isolated(t.selection, t.Clock.WallMs()))
		if err == nil {
			hashes = writtenFields(tx.Storage())
		}
		return err
	})
	return hashes, err
}

func writtenFields(tx *fabric.Tx) map[string]uint32 {
	hashes := map[string]uint32{}
	changes, _ := tx.Changes()
	for _, c := range changes {
		if c.Generated || reserved.Hidden(c.Collection) {
			continue
		}
		after := fabric.FieldHashes(c.After)
		for _, field := range fabric.DifferentFields(fabric.FieldHashes(c.Before), after) {
			hashes[c.Collection+"/"+c.Key+"/"+field] = after[field]
		}
	}
	return hashes
}

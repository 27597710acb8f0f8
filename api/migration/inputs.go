package migration

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A migration that leaves out some rows, as with FILTER d.cents == null, keeps its first result when the old version changes the input.
// So each changed row is checked before it is migrated. The migration runs on it without one field at a time, and is rolled back. A field
// that comes back differently was kept, and so may one that the code assigns, but that neither comes back nor is missed.

// changedRow is a late row with the fields that the old version has changed. They are nil if its markers do not say.
type changedRow struct {
	doc     value.Value
	changed []value.Path
}

func (r changedRow) lostMember() bool {
	return slices.ContainsFunc(r.changed, func(p value.Path) bool { _, has := r.doc.At(p); return len(p) > 1 && !has })
}

// checkInputs stops the apply for, or reports, the changed rows for which a migration may keep an outdated value.
func (c *catchUp) checkInputs(ctx context.Context, coll *fabric.Collection, late []lateRow) error {
	for _, l := range c.chain.from(late[0].level) {
		if late[0].inserted() || l.Withdrawn || l.inPlace || !slices.Contains(l.loops, coll.Name) {
			continue // one that works in place is reported anyway
		}
		rows, err := c.changedRows(coll, late)
		if err != nil {
			return err
		}
		if !l.Migration.mayIgnoreChanges() { // even so, an update keeps the member of an object that its input has lost
			maps.DeleteFunc(rows, func(_ string, row changedRow) bool { return !row.lostMember() })
		}
		keys, err := (&inputCheck{c, &l, coll.Name, rows}).outdated(ctx)
		if err != nil {
			return err
		} else if len(keys) == 0 {
			continue
		}
		s := Skip{l.Migration.Name, coll.Name, keepsValue}
		if c.stopsFor(&l, coll) {
			return lateRowsError(s, keys, "a second run may keep what it has computed from their earlier values")
		}
		if !slices.Contains(c.progress.Skipped, s) {
			c.progress.Skipped = append(c.progress.Skipped, s)
		}
		if !coll.Versions.Migrated { // an earlier release would take a report for a marker
			continue
		}
		err = c.transact(ctx, func(tx Tx) (err error) {
			for _, key := range keys {
				err = cmp.Or(err, putReport(tx.Storage(), coll, key, max(coll.Versions.Level, l.Below), s))
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *catchUp) changedRows(coll *fabric.Collection, late []lateRow) (map[string]changedRow, error) {
	v, rows := c.Fabric.View(), map[string]changedRow{}
	defer func() { _ = v.Close() }()
	for _, r := range late {
		d, found, err := v.Get(coll.Name, r.key)
		if err != nil {
			return nil, err
		} else if !found {
			continue
		}
		doc, _ := d.Value() // its migration reports a damaged document
		row := changedRow{doc: doc.Clone()}
		if r.described() {
			_, changed, _ := r.fields(doc)
			if row.changed = pathsOf(changed); len(changed) == 0 {
				continue
			}
		}
		rows[r.key] = row
	}
	return rows, nil
}

func pathsOf(fields []string) (paths []value.Path) {
	for _, field := range fields {
		path, _ := value.ParsePath(field) // Leaves has printed it
		paths = append(paths, path)
	}
	return paths
}

// inputCheck is one migration with some changed rows, by key.
type inputCheck struct {
	*catchUp
	link       *link
	collection string
	rows       map[string]changedRow
}

// outdated returns the keys of the rows for which the migration may keep a value.
func (t *inputCheck) outdated(ctx context.Context) (keys []string, _ error) {
	m := &t.link.Migration
	if s := shapeOf(m.Code); m.Language == C8QL && s.copies || m.Language != C8QL && m.scriptWritesOthers(t.Fabric.Schema(), t.collection) {
		for _, key := range slices.Sorted(maps.Keys(t.rows)) { // nothing says which documents are its copies, so only the code can tell
			changed := t.rows[key].changed
			if m.Language != C8QL || s.ignored != "" || s.hidesConditions || changed == nil || slices.ContainsFunc(changed, func(p value.Path) bool { return overlaps(s.conditions, p) }) {
				keys = append(keys, key)
			}
		}
		return keys, nil
	}
	whole, err := t.runWithout(ctx, nil, false)
	if err != nil {
		return nil, err
	}
	for _, field := range t.possibleResults() {
		found, err := t.checkField(ctx, field, whole)
		if keys = append(keys, found...); err != nil {
			return nil, err
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// possibleResults returns the fields and objects of the rows that the code names; see checkFieldNames.
func (t *inputCheck) possibleResults() []value.Path {
	all := map[string]bool{}
	for _, row := range t.rows {
		for _, path := range pathsOf(slices.Collect(maps.Keys(fabric.Leaves(row.doc)))) {
			for n := range path {
				all[path[:n+1].String()] = true
			}
		}
	}
	return slices.DeleteFunc(pathsOf(slices.Sorted(maps.Keys(all))), func(p value.Path) bool {
		return strings.HasPrefix(p[0], "_") || !t.link.Migration.Names(p[len(p)-1]) && !t.link.Migration.assigns(p[len(p)-1])
	})
}

// checkField returns the rows in which a field is outdated, or keeps the migration from following a change.
func (t *inputCheck) checkField(ctx context.Context, field value.Path, whole map[string]value.Value) (keys []string, _ error) {
	m := &t.link.Migration
	isAssigned := m.assigns(field[len(field)-1])
	fresh, err := t.runWithout(ctx, field, false)
	var unnamed []string
	for key, row := range t.rows {
		after, ran := fresh[key]
		if was, _ := row.doc.At(field); !ran || was.IsNull() || overlaps(row.changed, field) {
			continue
		}
		back, _ := after.At(field)
		isNamed := row.changed == nil || slices.ContainsFunc(row.changed, func(p value.Path) bool { return slices.ContainsFunc(p, m.mayRead) })
		switch {
		case back.IsNull():
			if (isNamed || m.Language != C8QL) && isAssigned && sameLeaves(withField(whole[key], field, back, false), withField(after, field, back, false)) {
				keys = append(keys, key)
			}
		case !addsOrChanges(whole[key], after) && (!row.lostMember() || sameLeaves(whole[key], after)):
		case isNamed:
			keys = append(keys, key)
		default:
			unnamed = append(unnamed, key)
		}
	}
	if len(unnamed) == 0 || err != nil {
		return keys, err
	}
	// The code may use a row as a whole. A time or a random value differs without any change.
	varied, err := t.runWithout(ctx, field, true)
	again, againErr := t.runWithout(ctx, field, false)
	for _, key := range unnamed {
		if addsOrChanges(fresh[key], varied[key]) && sameLeaves(fresh[key], again[key]) {
			keys = append(keys, key)
		}
	}
	return keys, cmp.Or(err, againErr)
}

// addsOrChanges reports whether after has a value that before lacks.
func addsOrChanges(before, after value.Value) bool {
	was := fabric.Leaves(before)
	for field, v := range fabric.Leaves(after) {
		if !value.Identical(was[field], v) && v.Kind() != value.KindObject && field != "_rev" {
			return true
		}
	}
	return false
}

func sameLeaves(a, b value.Value) bool { return !addsOrChanges(a, b) && !addsOrChanges(b, a) }

// runWithout returns what the migration makes of the rows without a field, and optionally without their changed fields. It leaves out the
// rows on which the migration fails.
func (t *inputCheck) runWithout(ctx context.Context, field value.Path, dropsChanged bool) (map[string]value.Value, error) {
	results := map[string]value.Value{}
	for parts := [][]string{slices.Sorted(maps.Keys(t.rows))}; len(parts) > 0 && len(t.rows) > 0; parts = parts[1:] {
		keys := parts[0]
		ok, err := t.trial(ctx, func(tx Tx) (err error) {
			tx.Storage().WriteAs(schema.Replay, schema.Author{})
			for _, key := range keys {
				doc := t.rows[key].doc
				if field != nil {
					doc = withField(doc, field, value.Null(), false)
				}
				for i := 0; dropsChanged && i < len(t.rows[key].changed); i++ {
					doc = withField(doc, t.rows[key].changed[i], value.Null(), false)
				}
				if _, err := tx.Storage().Write(fabric.NewWrite(fabric.Replace, t.collection, key, doc)); err != nil {
					return err
				}
			}
			err = t.link.Migration.runSelected(tx, Selection{Over: t.link.Over, loops: t.link.loops, keys: map[string][]string{t.collection: keys}})
			for i := 0; err == nil && i < len(keys); i++ {
				results[keys[i]], _, err = readRow(tx.Storage(), t.collection, keys[i])
			}
			return err
		})
		if err != nil {
			return nil, err
		} else if !ok && len(keys) > 1 {
			parts = append(parts, keys[:len(keys)/2], keys[len(keys)/2:])
		}
	}
	return results, nil
}

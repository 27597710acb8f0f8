package migration

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// marking closes one gap: it gives the rows the markers that their writes lack. Each transaction stores how far it has got.
type marking struct {
	*Runner
	history
	name string // of the collection
}

// closeGap also carries out a schema.Deferral.
func (r *Runner) closeGap(ctx context.Context, coll *fabric.Collection, g gap) error {
	m := &marking{Runner: r, history: history{gap: g, markers: fabric.LateWrites{Of: coll}}, name: coll.Name}
	v := r.Fabric.View()
	err := m.advance(r.Fabric, v)
	if err == nil {
		err = m.findKeys(v)
	}
	if err = cmp.Or(err, v.Close()); err != nil {
		return err
	}
	if g.sweep {
		return m.markAll(ctx)
	}
	for pending := m.pending(); len(pending) > 0; {
		n := 1 // a transaction has one level
		for n < min(len(pending), selectionRows) && m.rows[pending[n]].level == m.rows[pending[0]].level {
			n++
		}
		if err := m.markSome(ctx, pending[:n], true); err != nil {
			return err
		}
		pending = pending[n:]
	}
	return m.step(ctx, g.Lowest, func(tx *fabric.Tx) (err error) {
		for reason, applies := range map[string]bool{truncated: m.truncated, logLost: m.trimmed} {
			if applies {
				err = cmp.Or(err, m.reportGap(tx, reason))
			}
		}
		_, removeErr := tx.Write(fabric.Write{Op: fabric.Remove, Collection: fabric.LateWritesCollection, Key: g.id, IgnoreAbsent: true})
		return cmp.Or(err, removeErr)
	})
}

// findKeys completes the rows of which the logs have only the markers.
func (m *marking) findKeys(v *fabric.View) error {
	if m.sweep || !slices.ContainsFunc(m.pending(), func(prefix string) bool { return m.rows[prefix].key == "" }) {
		return nil
	}
	return v.Each(m.name, "", false, func(d fabric.Document) bool {
		if row := m.rows[m.markers.RowPrefix(d.Key)]; row != nil {
			row.key = strings.Clone(d.Key)
		}
		return true
	})
}

// step runs a transaction with the history of its view.
func (m *marking) step(ctx context.Context, level int, do func(*fabric.Tx) error) error {
	return m.transact(ctx, func(tx Tx) error {
		t := tx.Storage()
		coll, exists := t.View().Collection(m.name)
		if !exists || coll.Key() != m.markers.Of.Key() {
			return errcode.Fail(errcode.Overloaded, "the collection %s was replaced", m.name)
		}
		m.markers.Of = coll
		// An apply and the background task may close the same gap. The slower one would mark rows that are migrated already.
		if open, err := openGaps(t.View(), coll, m.Fabric.Scope.Region); err != nil {
			return err
		} else if !slices.ContainsFunc(open, func(g gap) bool { return g.id == m.id }) {
			return errcode.Fail(errcode.Overloaded, "another task has listed the late rows of %s", m.name).WithCause(ErrNotYet)
		}
		t.WriteAs(schema.Replay, schema.Author{Level: level, Repeats: true})
		if err := m.advance(m.Fabric, t.View()); err != nil {
			return err
		}
		return do(t)
	})
}

// markSome tries each half after a failure. A constraint may refuse a restored value, whose row is then reported later.
func (m *marking) markSome(ctx context.Context, prefixes []string, restores bool) error {
	err := m.step(ctx, m.rows[prefixes[0]].level, func(tx *fabric.Tx) error {
		for _, prefix := range prefixes {
			if err := m.markRow(tx, m.rows[prefix], restores); err != nil {
				return err
			}
		}
		next := m.gap
		next.After = prefixes[len(prefixes)-1]
		return putRecord(tx, m.id, next)
	})
	switch {
	case err == nil || !restores || ctx.Err() != nil || isRepeatable(err):
		return err
	case len(prefixes) == 1:
		return m.markSome(ctx, prefixes, false)
	}
	if err := m.markSome(ctx, prefixes[:len(prefixes)/2], true); err != nil {
		return err
	}
	return m.markSome(ctx, prefixes[len(prefixes)/2:], true)
}

func (m *marking) markRow(tx *fabric.Tx, h *rowHistory, restores bool) error {
	if h.key == "" { // it was removed
		return nil
	}
	row, found, err := readRow(tx, m.name, h.key)
	if err != nil {
		return err
	}
	marker := fabric.Marker{Key: h.key, Inserted: h.inserted, Removed: h.removed, Level: h.level}
	switch {
	case !found || !restores:
	case h.isRemoved(): // the migration has brought it back
		_, err = tx.Write(fabric.Write{Op: fabric.Remove, Collection: m.name, Key: h.key})
	default:
		var restored value.Value
		if restored, marker.Fields = h.restore(m.markers.Of, row); !value.Identical(restored, row) {
			_, err = tx.Write(fabric.NewWrite(fabric.Replace, m.name, h.key, restored))
		}
		if err == nil && h.isSuperseded(m.markers.Of) {
			err = m.reportRow(tx, m.markers.Of, h.key, superseded)
		}
	}
	return cmp.Or(err, m.putMarker(tx, marker))
}

// putMarker replaces the markers that the gap's location has written for the row since it knows of the transition.
func (m *marking) putMarker(tx *fabric.Tx, marker fabric.Marker) error {
	existing, err := m.markers.Markers(tx.View(), marker.Key)
	for _, old := range existing {
		switch {
		case old.Inserted && (m.sweep || old.Level < marker.Level):
			if marker.Inserted { // it will get these migrations too
				return err
			}
		case !old.Inserted && (m.sweep || old.Level == marker.Level && old.Stamp.Origin == m.Origin):
			_, removeErr := tx.Write(fabric.Write{Op: fabric.Remove, Collection: m.markers.Collection(), Key: old.ID})
			err = cmp.Or(err, removeErr)
		}
	}
	return cmp.Or(err, m.writeMarker(tx, m.markers, marker))
}

func (r *Runner) writeMarker(tx *fabric.Tx, markers fabric.LateWrites, marker fabric.Marker) error {
	self, _ := r.Fabric.Membership()
	id, content := markers.Encode(marker, self)
	_, err := tx.Write(fabric.NewWrite(fabric.Upsert, markers.Collection(), id, content))
	return err
}

// markAll marks all rows as inserted, but those that a later version has inserted.
func (m *marking) markAll(ctx context.Context) error {
	progressID := "sweeping:" + m.id
	for done := false; !done; {
		err := m.step(ctx, m.Lowest, func(tx *fabric.Tx) error {
			var progress sweepState
			stored, began, err := tx.View().Get(fabric.LateWritesCollection, progressID)
			if began {
				err = loadRecord(stored.Text, &progress)
			}
			if err != nil {
				return err
			}
			rows, err := tx.View().Scan(m.name, progress.Key, selectionRows, false)
			for _, d := range rows {
				progress.Key, err = d.Key, cmp.Or(err, m.markStored(tx, d))
			}
			if done = len(rows) < selectionRows; !done || err != nil {
				return cmp.Or(err, putRecord(tx, progressID, progress))
			}
			_, err = tx.Write(fabric.Write{Op: fabric.Remove, Collection: fabric.LateWritesCollection, Key: progressID, IgnoreAbsent: true})
			return cmp.Or(err, putRecord(tx, m.id, sweepState{}))
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *marking) markStored(tx *fabric.Tx, d fabric.Document) error {
	h := cmp.Or(m.rows[m.markers.RowPrefix(d.Key)], &rowHistory{})
	row, err := d.Value()
	if err != nil || slices.ContainsFunc(h.newer, func(w write) bool { return insertsRow(w.Op) }) {
		return err
	}
	_, fields := h.restore(m.markers.Of, row)
	return m.putMarker(tx, fabric.Marker{Key: d.Key, Inserted: true, Level: m.Lowest, Fields: fields})
}

// reportGap reports a reason that concerns no particular row. The writes also lack the migrations of the location's later gaps, so it
// names the last of all those that has the name of the collection.
func (m *marking) reportGap(tx *fabric.Tx, reason string) error {
	gaps, err := openGaps(tx.View(), m.markers.Of, m.Fabric.Scope.Region)
	below := m.Below
	for _, g := range gaps {
		if g.Origin == m.Origin {
			below = max(below, g.Below)
		}
	}
	var stored Migration
	for level := below - 1; err == nil && level >= m.Lowest && !stored.Names(m.name); level-- {
		stored, err = StoredMigration(m.parent, level)
	}
	if err != nil {
		return err
	}
	return putReport(tx, m.markers.Of, "", below, Skip{stored.Name, m.name, reason})
}

func readRow(tx *fabric.Tx, collection, key string) (row value.Value, found bool, err error) {
	d, found, err := tx.View().Get(collection, key)
	if found && err == nil {
		row, err = d.Value()
	}
	return row, found, err
}

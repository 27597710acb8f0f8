package migration

import (
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A batch and a write of the old version at another location can cross, and the batch wins if it is later. The write has a marker, and its
// value is in a conflict record. The catch-up puts it back before it migrates the row, as if the write had followed the batch.
// It cannot wait for the batch's location, which does the same in the background; see restoration.go.

// lostWrites has the conflicts of a collection that migrations have won, by key.
type lostWrites map[string][]fabric.ConflictRecord

// lostWritesOf reads them once in a pass, which has the batches and the writes of all its markers.
func (c *catchUp) lostWritesOf(coll *fabric.Collection) (lostWrites, error) {
	if lost, known := c.lost[coll.Name]; known {
		return lost, nil
	}
	lost, byMigration := lostWrites{}, map[clock.Stamp]bool{}
	err := eachConflict(c.Fabric, coll.Name, func(r fabric.ConflictRecord) (err error) {
		if _, known := byMigration[r.Kept.Stamp]; !known {
			byMigration[r.Kept.Stamp], err = isMigration(c.Fabric, r.Kept.Stamp)
		}
		if byMigration[r.Kept.Stamp] {
			lost[r.Key] = append(lost[r.Key], r)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	if c.lost == nil {
		c.lost = map[string]lostWrites{}
	}
	c.lost[coll.Name] = lost
	return lost, nil
}

// eachConflict visits the records of concurrent writes to a collection, or to all if its name is empty.
func eachConflict(f *fabric.Fabric, collection string, visit func(fabric.ConflictRecord) error) error {
	const pageSize = 1000
	for since := ""; ; {
		page, next, err := f.Core().Conflicts(collection, since, pageSize)
		for _, r := range page {
			if err == nil && r.Reason == "concurrent" {
				err = visit(r)
			}
		}
		if since = next; err != nil || next == "" {
			return err
		}
	}
}

// isMigration reports whether the log has an entry with a stamp, and a migration has written it.
func isMigration(f *fabric.Fabric, stamp clock.Stamp) (is bool, _ error) {
	end := errors.New("end")
	_, err := f.Core().EachEntry(stamp.Origin, stamp.Time-1, func(at clock.Stamp, changes []codec.Change) error {
		is = at == stamp && fabric.AuthorshipOf(changes).Writer != schema.ActiveVersion
		return end
	})
	if errors.Is(err, end) {
		err = nil
	}
	return is, err
}

func (l lostWrites) concern(rows []lateRow) bool {
	return slices.ContainsFunc(rows, func(row lateRow) bool { return len(l[row.key]) > 0 })
}

// restore returns a document with the values of its markers that have lost to the values that it has.
func (l lostWrites) restore(row *lateRow, doc value.Value) value.Value {
	_, changed, _ := row.fields(doc)
	restored := doc
	for _, r := range slices.Backward(l[row.key]) { // the latest write first
		path, err := value.ParsePath(r.Path)
		if now, present := restored.At(path); err != nil || len(path) == 0 || present != r.Kept.Present || present && !value.Identical(now, r.Kept.Value) {
			continue
		}
		next := withField(restored, path, r.Lost.Value, r.Lost.Present)
		if _, more, _ := row.fields(next); len(more) > len(changed) {
			restored, changed = next, more
		}
	}
	return restored
}

// removeRevived removes a row again that a batch has brought back, unless it was written since.
func (l lostWrites) removeRevived(tx *fabric.Tx, coll *fabric.Collection, row *lateRow) (removes bool, err error) {
	d, _, err := tx.View().Get(coll.Name, row.key)
	removes = slices.ContainsFunc(l[row.key], func(r fabric.ConflictRecord) bool {
		return r.Path == value.Path{}.String() && !r.Lost.Present && r.Kept.Stamp == d.Stamp
	})
	if removes && err == nil {
		tx.MarkRepeated()
		_, err = tx.Write(fabric.Write{Op: fabric.Remove, Collection: coll.Name, Key: row.key})
	}
	return removes, err
}

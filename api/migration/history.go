package migration

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// The logs say what a location has written in a gap, and which other writes have met it. This file reads them.

// write is the last operation of some writers at a path.
type write struct {
	crdt.Op
	stamp clock.Stamp
}

// writes keeps one write for each path, in the order of their entries.
type writes []write

func (w *writes) add(ops []crdt.Op, stamp clock.Stamp, withValues bool) {
	for _, op := range ops {
		if op.Kind == crdt.OpGive || slices.ContainsFunc(*w, func(old write) bool { return old.Path.Equal(op.Path) && stamp.Less(old.stamp) }) {
			continue
		}
		kept := write{crdt.Op{Kind: op.Kind, Path: clonePath(op.Path)}, stamp}
		if withValues {
			kept.Value = op.Value.Clone()
		}
		*w = append(slices.DeleteFunc(*w, func(old write) bool { return old.Path.Equal(op.Path) }), kept)
	}
}

func clonePath(p value.Path) (clone value.Path) {
	for _, name := range p {
		clone = append(clone, strings.Clone(name))
	}
	return clone
}

// last returns the newest write that concerns a field. Of one entry it is the last.
func (w writes) last(path value.Path) (last write, found bool) {
	for _, one := range w {
		if (path.HasPrefix(one.Path) || one.Path.HasPrefix(path)) && (!found || !one.stamp.Less(last.stamp)) {
			last, found = one, true
		}
	}
	return last, found
}

// rowHistory is the writes of one row.
type rowHistory struct {
	key      string // empty if only its marker was written
	level    int    // of late
	inserted bool
	removed  bool   // see fabric.Marker
	late     writes // those of the gap
	// others has those of all other clients, newer those of them that later versions have made, and migrated those of migrations.
	others, newer, migrated writes
}

// history is what the logs say about the rows of a gap.
type history struct {
	gap
	markers   fabric.LateWrites
	rows      map[string]*rowHistory // by the prefix of their markers
	read      clock.Vector
	truncated bool // the gap has a truncation
	trimmed   bool // a part of the gap's log is gone
}

// advance reads the entries that a view has, and that no earlier call has read.
func (h *history) advance(f *fabric.Fabric, v *fabric.View) error {
	_, members := f.Membership()
	if h.rows == nil && !h.sweep {
		h.rows = map[string]*rowHistory{}
		_, _, err := f.Core().ReadLog(h.Origin, h.From, 1)
		h.trimmed = errors.Is(err, fabric.ErrTrimmed)
		if err := h.readLog(f, h.Origin, logEnd(v, members, h.Origin), h.noteOwn); err != nil {
			return err
		}
	} else if h.rows == nil {
		h.rows = map[string]*rowHistory{}
	}
	for _, m := range members.Members() {
		if err := h.readLog(f, m.Origin, logEnd(v, members, m.Origin), h.noteOther); err != nil {
			return err
		}
	}
	return nil
}

func (h *history) readLog(f *fabric.Fabric, origin clock.Origin, upTo clock.Time, note func(clock.Stamp, []codec.Change)) error {
	after, end := max(h.read.At(origin), h.From), errors.New("end")
	if after >= upTo {
		return nil
	}
	_, err := f.Core().EachEntry(origin, after, func(stamp clock.Stamp, changes []codec.Change) error {
		if stamp.Time > upTo {
			return end
		}
		note(stamp, changes)
		return nil
	})
	if h.read.Raise(origin, upTo); errors.Is(err, end) {
		return nil
	}
	return err
}

func (h *history) concerns(ch *codec.Change) bool {
	return ch.Collection == h.markers.Of.StoredName() && ch.Generation == h.markers.Of.Generation
}

// noteOwn takes an entry of the gap's location.
func (h *history) noteOwn(stamp clock.Stamp, changes []codec.Change) {
	by := fabric.AuthorshipOf(changes)
	level := max(by.Level, h.markers.Of.Versions.Base)
	isLate := by.Writer != schema.NewVersion && level >= h.Lowest && level < h.Below
	if by.Writer != schema.ActiveVersion {
		h.noteCaughtUp(changes, level, isLate)
	}
	if !isLate {
		h.noteOther(stamp, changes)
		return
	}
	for i := range changes {
		ch := &changes[i]
		if h.truncated = h.truncated || h.concerns(ch) && ch.Kind == codec.Truncate; !h.concerns(ch) || ch.Kind != codec.Document {
			continue
		}
		prefix := h.markers.RowPrefix(ch.Key)
		if h.rows[prefix] == nil {
			h.rows[prefix] = &rowHistory{level: level}
		}
		row := h.rows[prefix]
		row.removed = row.removed || !row.inserted && slices.ContainsFunc(ch.Ops, removesRow)
		row.key, row.level, row.inserted = strings.Clone(ch.Key), min(row.level, level), row.inserted || slices.ContainsFunc(ch.Ops, insertsRow)
		row.late.add(ch.Ops, stamp, true)
	}
}

func insertsRow(op crdt.Op) bool { return op.Kind == crdt.OpInsert && len(op.Path) == 0 }

func removesRow(op crdt.Op) bool { return op.Kind == crdt.OpUnset && len(op.Path) == 0 }

// noteCaughtUp forgets the earlier writes of the rows whose markers an entry removes. Migrations have not seen that removal, and so have
// skipped the inserted rows, which now count as inserted at the entry's level.
func (h *history) noteCaughtUp(changes []codec.Change, level int, isLate bool) {
	inserted, length := map[string]bool{}, len(h.markers.RowPrefix(""))
	for i := range changes {
		ch := &changes[i]
		if ch.Kind == codec.Document && ch.Collection == fabric.LateWritesCollection && len(ch.Key) > length && strings.HasPrefix(ch.Key, h.markers.Prefix()) {
			prefix := strings.Clone(ch.Key[:length])
			removes := len(ch.Ops) > 0 && removesRow(ch.Ops[0])
			if removes || fabric.IsInsertMarker(ch.Key) {
				inserted[prefix] = inserted[prefix] || fabric.IsInsertMarker(ch.Key)
			}
		}
	}
	for prefix, wasInserted := range inserted {
		if delete(h.rows, prefix); wasInserted && isLate {
			h.rows[prefix] = &rowHistory{level: level, inserted: true}
		}
	}
}

// noteOther takes an entry that is no part of the gap.
func (h *history) noteOther(stamp clock.Stamp, changes []codec.Change) {
	by := fabric.AuthorshipOf(changes)
	isNewer := max(by.Level, h.markers.Of.Versions.Base) >= h.Below
	for i := range changes {
		ch := &changes[i]
		if !h.concerns(ch) || ch.Kind != codec.Document {
			continue
		}
		prefix := h.markers.RowPrefix(ch.Key)
		if h.rows[prefix] == nil && h.sweep && isNewer {
			h.rows[prefix] = &rowHistory{}
		}
		switch row := h.rows[prefix]; {
		case row == nil:
		case by.Writer != schema.ActiveVersion && !h.sweep:
			row.migrated.add(ch.Ops, stamp, false)
		case isNewer:
			row.newer.add(ch.Ops, stamp, false)
			fallthrough
		default:
			row.others.add(ch.Ops, stamp, false)
		}
	}
}

// pending returns the prefixes of the rows that have no markers yet, in order.
func (h *history) pending() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(h.rows)), func(prefix string) bool { return prefix <= h.After })
}

// isRemoved reports whether the gap has removed the row, and no client has written it since.
func (r *rowHistory) isRemoved() bool {
	last, found := r.late.last(nil)
	other, _ := r.others.last(nil)
	return found && last.Kind == crdt.OpUnset && len(last.Path) == 0 && other.stamp.Less(last.stamp)
}

// isSuperseded reports whether a client may have built on a wrong value: on a row that the gap has removed and a migration has brought
// back, or on a migrated field that the gap has written too. A later assignment looks the same, and counts as well.
func (r *rowHistory) isSuperseded(coll *fabric.Collection) bool {
	if r.removed && !r.inserted && len(r.migrated) > 0 {
		return !r.isRemoved()
	}
	wasPaused := r.level < coll.Versions.MinLevel // the migration may have left out this row, and may change any field in place
	return slices.ContainsFunc(r.late, func(w write) bool {
		_, isMigrated := r.migrated.last(w.Path)
		newer, _ := r.newer.last(w.Path)
		return len(w.Path) > 0 && (isMigrated || wasPaused) && w.stamp.Less(newer.stamp)
	})
}

// restore returns the row with the values of the gap that have lost to a migration, and describes it. Of two concurrent writes the later one
// wins, so a migration overwrites what a location has written before it. fields is nil if a value has lost to an unknown write.
func (r *rowHistory) restore(coll *fabric.Collection, row value.Value) (_ value.Value, fields *fabric.LateFields) {
	own := value.Object()
	for _, w := range r.late {
		own = withField(own, w.Path, w.Value, w.Kind == crdt.OpInsert || w.Kind == crdt.OpAssign)
	}
	paths := fabric.Leaves(row)
	maps.Copy(paths, fabric.Leaves(own))
	for _, w := range slices.Concat(r.late, r.newer) {
		if w.Kind == crdt.OpUnset && len(w.Path) > 0 {
			paths[w.Path.String()] = value.Null()
		}
	}
	fields, isKnown := &fabric.LateFields{}, true
	var since []string
	for _, field := range slices.Sorted(maps.Keys(paths)) {
		path, _ := value.ParsePath(field) // Leaves has printed it
		mine, isMine := r.late.last(path)
		other, _ := r.others.last(path)
		want, present := own.At(path)
		have, has := row.At(path)
		_, isMigrated := r.migrated.last(path)
		switch newer, isNewer := r.newer.last(path); {
		case isNewer && mine.stamp.Less(newer.stamp), isMine && mine.stamp.Less(other.stamp):
			since = append(since, field)
		case !isMine:
		case coll.CRDT.Below(path):
			fields.Modified = append(fields.Modified, field)
		case isMigrated || has == present && value.Identical(have, want):
			row, fields.Assigned = withField(row, path, want, present), append(fields.Assigned, field)
		case present || len(mine.Path) == len(path): // otherwise it is a concurrent member of an object that the gap has inserted
			isKnown = false
		}
	}
	fields.Hashes = fabric.FieldHashes(row)
	for _, field := range since {
		fields.Hashes[field] = fabric.WrittenSince
	}
	if !isKnown && !r.inserted {
		return row, nil
	}
	return row, fields
}

// withField returns a document with a value at a path, or without one.
func withField(doc value.Value, path value.Path, v value.Value, present bool) value.Value {
	inner, has := value.Null(), false
	if len(path) > 0 {
		inner, has = doc.Get(path[0])
	}
	switch {
	case len(path) == 0 && present:
		return v
	case len(path) == 0:
		return value.Object()
	case len(path) == 1 && present:
		return doc.With(path[0], v)
	case len(path) == 1:
		return doc.Without(path[0])
	case has && inner.Kind() == value.KindObject:
		return doc.With(path[0], withField(inner, path[1:], v, present))
	case present:
		return doc.With(path[0], withField(value.Object(), path[1:], v, present))
	}
	return doc
}

package fabric

import (
	"maps"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/truncation"
)

// truncationMerge applies the truncation in a log entry, of this location or another. It merges a removal into the documents, so
// concurrent writes are resolved as for an ordinary removal. Deferring that (package truncation) gives the same documents, so each location decides alone.
type truncationMerge struct {
	*merging
	coll     *schema.Collection
	fields   []string // of unique keys, which it clears
	mayDefer bool     // false in the entries of earlier versions, which rewrite all records at once
	deferred bool
	removal  truncation.Removal
	unseen   map[string]bool // the store keys of the documents that concurrent entries have written
	after    truncation.State
}

// truncate removes every document of a collection that has no later stamp. Documents that arrive later with an earlier stamp are
// removed on arrival.
func (m *merging) truncate(coll *schema.Collection, data []byte) error {
	fields, err := truncation.DecodeChange(data)
	if err != nil {
		return err
	}
	t := truncationMerge{merging: m, coll: coll, fields: fields, mayDefer: len(data) > 0}
	ts := &m.core.truncations
	before := ts.state(coll.Number)
	t.after, t.removal = before.With(m.entry.Stamp, fields), truncation.State{}.With(m.entry.Stamp, fields).Latest()
	for _, k := range allKinds {
		if err := k.truncate(&t); err != nil {
			return err
		}
	}
	m.undone = append(m.undone, func() { ts.set(coll.Number, before) })
	ts.set(coll.Number, t.after)
	m.out.Puts = append(m.out.Puts, ts.record(coll.Number))
	return t.releaseParents()
}

// mergeTruncations gives a document that the entry writes the truncations that it lacks: it was not stored when they arrived, or they
// spared its tombstone.
func (m *merging) mergeTruncations(d *writing, doc *crdt.Document) error {
	if _, truncated := m.core.truncated[d.collection.Number]; !truncated {
		return nil
	}
	state := m.core.truncations.state(d.collection.Number)
	var err error
	if d.old == nil {
		err = truncation.Removal{Stamp: state.Stamp}.MergeInto(doc)
	} else if !m.seen.Covers(state.Stamp) {
		err = state.Latest().MergeInto(doc)
	}
	if err != nil {
		return err
	}
	return state.ClearFields(doc, m.entry.Stamp)
}

// findConcurrent sets t.unseen and the floor of the removal. The entries of earlier versions spare no tombstone, so their floor stays zero.
func (t *truncationMerge) findConcurrent() error {
	if !t.mayDefer {
		return nil
	}
	t.unseen, t.removal.Floor = map[string]bool{}, t.entry.Stamp
	space := string(t.core.keys.DocumentSpace(t.coll.Number))
	return t.eachUnseen(t.coll, func(ch *codec.Change, stamp clock.Stamp) error {
		if ch.Kind == codec.Document {
			t.unseen[space+ch.Key] = true
		} else if ch.Kind == codec.Truncate && stamp.Less(t.removal.Floor) {
			t.removal.Floor = stamp
		}
		return nil
	})
}

// removeDocuments rewrites all records of a small collection, and of a large one only those of concurrent writes.
func (t *truncationMerge) removeDocuments() error {
	if err := t.findConcurrent(); err != nil {
		return err
	}
	c, large := t.core, false
	if t.mayDefer && canMask(t.coll, t.fields) {
		var err error
		if large, err = c.truncations.isLarge(t.coll); err != nil {
			return err
		}
	}
	switch state := c.truncations.state(t.coll.Number); {
	case large && state.Stamp.Less(t.entry.Stamp):
		t.deferRemovals()
	case large && state.Supersedes(t.entry.Stamp, t.fields): // only its conflicts are left, and tombstones that the later one has spared
		t.after = t.after.Defer(truncation.Removal{Stamp: state.Stamp, Floor: t.removal.Floor, Fields: state.Fields})
	default:
		return c.eachRecord(t.coll.Number, t.remove)
	}
	keys := t.unmaskableKeys()
	if err := t.addLinkedKeys(keys); err != nil {
		return err
	}
	for _, dkey := range sortedKeys(keys) {
		record, err := c.current([]byte(dkey))
		if err == nil && record != nil {
			err = t.remove([]byte(dkey), record)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// deferRemovals deletes all that is derived from the documents: index entries, expiry entries and the count.
func (t *truncationMerge) deferRemovals() {
	c, number := t.core, t.coll.Number
	t.deferred, t.after = true, t.after.Defer(t.removal)
	var spaces [][]byte
	if t.coll.Expiring() {
		spaces = [][]byte{layout.Number(c.keys.Space(nil, layout.Expiring), number), layout.Number(c.keys.Space(nil, layout.Expired), number)}
	}
	for i := range t.coll.Indexes {
		spaces = append(spaces, c.keys.IndexSpace(nil, t.coll.Indexes[i].Number))
		if x := &t.coll.Indexes[i]; x.IsSearch() {
			c.search.invalidate(x.Number)
		}
	}
	if hasRedisKeys(c.schema) {
		spaces, t.out.Keys = append(spaces, c.keys.RedisSpace(number)), append(t.out.Keys, keyindex.Change{Collection: number})
	}
	for _, space := range spaces {
		t.cleared = append(t.cleared, [2][]byte{space, layout.End(space)})
	}
	t.out.Emptied = append(append(t.out.Emptied, c.keys.DocumentSpace(number)), spaces...)
	t.out.Counts = append(t.out.Counts, sequencer.Count{Collection: number, Delta: -c.seq.Count(number)})
	marker := changelog.Change{Type: changelog.Drop, Collection: number, Name: t.coll.Name, Key: truncatedKey, Stamp: c.truncated[number]}
	if len(t.fields) == 0 { // with unique keys, readers expect messages of the size that transactions give them
		marker.Hash = uint32(c.limits.TruncateBytes)
	}
	t.out.Changes = append(t.out.Changes, marker)
}

// unmaskableKeys returns the store keys of the documents that the open group has written, or entries that the truncation has not seen.
func (t *truncationMerge) unmaskableKeys() map[string]bool {
	keys, space := maps.Clone(t.unseen), string(t.core.keys.DocumentSpace(t.coll.Number))
	for dkey := range t.core.overlay {
		if strings.HasPrefix(dkey, space) {
			keys[dkey] = true
		}
	}
	return keys
}

// remove merges the truncation into one record.
func (t *truncationMerge) remove(dkey, record []byte) error {
	c := t.core
	d := &writing{collection: t.coll, key: string(dkey[documentKeyOffset:]), dkey: dkey}
	if err := d.before(record); err != nil {
		return err
	}
	if t.deferred {
		d.stored = false // a document that survives is counted and indexed again
	}
	spared := !t.unseen[string(dkey)] && t.removal.Spares(record)
	rewrites := !spared || t.deferred && codec.RecordRetained(record)
	_, written := c.overlay[string(dkey)]
	if state := c.truncations.unfinished[t.coll.Number]; (rewrites || written) && (t.deferred || state.Sweeping()) {
		c.truncations.noteMerged(dkey, state)
	}
	if !rewrites {
		return nil
	}
	doc, err := c.decode(record, t.coll, &c.pub)
	if err != nil {
		return corrupt(dkey, err)
	}
	if spared {
		return t.store(d, doc)
	}
	losses, err := doc.Merge(t.entry.Stamp, t.seen, crdt.Op{Kind: crdt.OpUnset}, nil)
	if err != nil {
		return err
	}
	t.losses(d, doc, losses)
	d.freesUnique = len(t.fields) > 0
	for _, name := range t.fields {
		if losses, err = (truncation.Field{Name: name, Stamp: t.entry.Stamp}).Clear(doc, t.seen); err != nil {
			return err
		}
		t.losses(d, doc, losses)
	}
	if err := t.after.Latest().MergeInto(doc); err != nil { // a later truncation may have spared the tombstone
		return err
	}
	return t.store(d, doc)
}

// eachUnseen visits the changes of a collection that this location has applied and the entry had not seen. They are read from the
// logs, which hold everything that some location may not have seen.
func (m *merging) eachUnseen(coll *schema.Collection, visit func(*codec.Change, clock.Stamp) error) error {
	c := m.core
	saw := m.seen.With(m.entry.Stamp.Origin, m.entry.Stamp.Time)
	for _, row := range withClosed(c.seq.Vector(), c.members, true).Clone() {
		if row.Time <= saw.At(row.Origin) {
			continue
		}
		err := c.eachBody(row.Origin, saw.At(row.Origin), row.Time, func(at clock.Time, body []byte) error {
			changes, err := codec.DecodeChanges(body)
			if err != nil {
				return corrupt(c.keys.LogRecord(nil, row.Origin, at), err)
			}
			for i := 0; i < len(changes) && err == nil; i++ {
				if ch := &changes[i]; ch.Collection == coll.StoredName() && ch.Generation == coll.Generation {
					err = visit(ch, clock.Stamp{Time: at, Origin: row.Origin})
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

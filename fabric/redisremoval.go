package fabric

import (
	"bytes"
	"errors"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/crdt/rediskey"
	"github.com/selvedge-db/selvedge/fabric/keyindex"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// A large Redis key, or all keys of a collection, are removed by the prefix of their documents. The log has one change for that, and each
// location applies it to the documents that it has.

// removeByPrefix logs one removal, and applies it to the stored documents that the transaction does not write itself in the given keys.
func (t *KeyTx) removeByPrefix(prefix string, keys ...*redisKey) error {
	c, p := t.core, t.prepared
	change := codec.Change{Kind: codec.KeyRemoval, Collection: t.coll.StoredName(), Generation: t.coll.Generation, Key: prefix}
	if t.coll.Local {
		p.Local = codec.AppendChange(p.Local, change)
	} else {
		p.Body = codec.AppendChange(p.Body, change)
	}
	written := map[string]bool{}
	for _, k := range keys {
		for _, d := range k.changed {
			written[string(d.storeKey)] = true
		}
	}
	members, err := storedMembers(t.index, prefix)
	if err != nil {
		return err
	}
	reserveRemovals(&p.Prepared, members+len(written))
	purge := keyPurge{core: c, coll: t.coll, state: p.seen, out: &p.Prepared}
	lower := c.keys.Document(nil, t.coll.Number, prefix)
	if members > rangeDeletionFactor*c.limits.TruncateDocs {
		p.Cleared = append(p.Cleared, sequencer.Cleared{Prefix: lower, Keys: make([]string, 0, members)})
		purge.cleared = &p.Cleared[len(p.Cleared)-1]
	} else {
		p.Deletes = slices.Grow(p.Deletes, members)
	}
	return each(t.index.Reader, lower, layout.End(lower), func(storeKey, record []byte) error {
		switch {
		case written[string(storeKey)]:
			return nil
		case !purge.applies(record):
			return t.removeStored(&purge.document, bytes.Clone(storeKey), record)
		case purge.cleared == nil:
			storeKey = bytes.Clone(storeKey)
		}
		return purge.remove(storeKey, bytes.Clone(record))
	})
}

// rangeDeletionFactor times Limits.TruncateDocs is the number of members above which the store deletes their range. That walks the whole
// cache of records, so it is too slow for few.
const rangeDeletionFactor = 32

// removeStored merges the removal into one document. It overwrites w.
func (t *KeyTx) removeStored(w *writing, storeKey, record []byte) (err error) {
	d := &keyDocument{storeKey: storeKey, change: rediskey.Removal()}
	if !codec.RecordHidden(record) {
		d.record = bytes.Clone(record)
	} else if d.record, _, err = t.index.Reader.Get(storeKey); err != nil { // a scan abridges the records that a truncation masks
		return err
	}
	*w = t.writingOf(d)
	w.redis = redisWrite{change: &d.change, byPrefix: true}
	t.prepared.Puts = roomByDoubling(t.prepared.Puts)
	if err := t.core.finish(t.prepared, w); err != nil {
		return err
	}
	if t.coll.EventStream != nil || t.coll.Transition != nil {
		w.redis.finished = true
		t.prepared.docs = append(t.prepared.docs, new(*w))
	}
	return nil
}

// roomByDoubling makes room for a few more elements. append grows a long list in small steps, which copies it many times.
func roomByDoubling[T any](list []T) []T {
	if cap(list)-len(list) < 2 {
		return slices.Grow(list, len(list))
	}
	return list
}

// removeKeys merges a removal by prefix.
func (m *merging) removeKeys(ch *codec.Change) error {
	coll, ok := m.core.schema.Identified(schema.Identity{Name: ch.Collection, Generation: ch.Generation})
	if !ok {
		return nil
	}
	if !rediskey.IsKey(ch.Key) {
		return errors.New("a removal of Redis keys names other documents")
	}
	if len(ch.Key) == rediskey.KeyChars {
		if err := m.reportRestartByPrefix(coll, ch.Key); err != nil {
			return err
		}
	}
	removal := rediskey.Removal()
	one := codec.Change{Kind: codec.Document, Collection: ch.Collection, Generation: ch.Generation, Ops: []crdt.Op{crdt.KeyOp(&removal)}}
	space := m.core.keys.Document(nil, coll.Number, ch.Key)
	members, err := storedMembers(keyindex.Index{Reader: m.core.db, Keys: m.core.keys, Collection: coll.Number}, ch.Key)
	if err != nil {
		return err
	}
	reserveRemovals(&m.out, members)
	m.out.Deletes = slices.Grow(m.out.Deletes, members)
	m.core.overlay = growOverlay(m.core.overlay, members)
	purge := keyPurge{core: m.core, coll: coll, state: &m.core.pub, out: &m.out, stamp: m.entry.Stamp}
	defer func() { m.out.Counts = sumCounts(m.out.Counts) }()
	return m.core.eachRecordFrom(space, m.keysInOpenGroup(space), func(dkey, record []byte) error {
		if purge.applies(record) {
			m.core.counters.Merged++
			m.overlay(dkey, nil)
			return purge.remove(dkey, record)
		}
		one.Key = string(dkey[documentKeyOffset:])
		return m.key(&one, &writing{collection: coll, key: one.Key, dkey: dkey, redis: redisWrite{byPrefix: true}}, record)
	})
}

// keysInOpenGroup returns the records of the open group that have a prefix. The removals of an entry come first in it and do not
// overlap, so one pass serves them all.
func (m *merging) keysInOpenGroup(space []byte) map[string][]byte {
	const length = documentKeyOffset + rediskey.KeyChars
	if len(space) != length {
		return m.core.inOpenGroup(space)
	}
	if m.openKeys == nil {
		m.openKeys = map[string]map[string][]byte{}
		for dkey, record := range m.core.overlay {
			if len(dkey) < length {
				continue
			}
			if m.openKeys[dkey[:length]] == nil {
				m.openKeys[dkey[:length]] = map[string][]byte{}
			}
			m.openKeys[dkey[:length]][dkey] = record
		}
	}
	return m.openKeys[string(space)]
}

// storedMembers estimates how many documents a prefix has.
func storedMembers(index keyindex.Index, prefix string) (int, error) {
	id, ok := rediskey.ParseID(prefix)
	if !ok {
		keys, err := index.Count()
		return int(keys), err
	}
	head, err := index.Head(id.Key)
	members := 1
	for _, size := range head.Sizes {
		members += int(size)
	}
	return members, err
}

// reserveRemovals makes room at once, because growing these lists step by step takes longer than filling them.
func reserveRemovals(p *sequencer.Prepared, documents int) {
	p.Changes, p.Counts = slices.Grow(p.Changes, documents), slices.Grow(p.Counts, documents)
}

// keyPurge removes the documents that every location has seen whole. Nothing of them can survive, so it need not decode and merge them.
type keyPurge struct {
	core     *Core
	coll     *schema.Collection
	state    *published
	out      *sequencer.Prepared
	stamp    clock.Stamp        // of a merged entry; zero for a local commit
	cleared  *sequencer.Cleared // nil if the store deletes each document by itself
	document writing
}

func (p *keyPurge) applies(record []byte) bool {
	written, _ := codec.RecordRev(record)
	return codec.RecordQuiet(record) && p.state.foldable(p.coll).Covers(written) &&
		!p.coll.Linked() && p.coll.EventStream == nil && p.coll.Transition == nil
}

// remove keeps the record, and also the key unless the store deletes a range.
func (p *keyPurge) remove(dkey, record []byte) error {
	d, key := &p.document, string(dkey)
	*d = writing{collection: p.coll, key: key[documentKeyOffset:], dkey: dkey, hash: removedKeyHash(),
		redis: redisWrite{byPrefix: true, purged: true, cleared: p.cleared != nil}}
	if p.cleared != nil {
		p.cleared.Keys = append(p.cleared.Keys, key)
	}
	if err := d.before(record); err != nil {
		return err
	}
	change := d.change(0)
	change.Stamp = p.stamp
	p.out.Changes = append(p.out.Changes, change)
	return p.core.effects(p.out, d, nil, 0)
}

func removedKeyHash() uint32 { return codec.ContentHash([]byte("{}")) }

// addRemovedMember is keyEffects for a member that a removal by prefix has taken.
func addRemovedMember(p *sequencer.Prepared, d *writing, id rediskey.ID) {
	if !d.stored {
		return
	}
	last := len(p.Keys) - 1
	if last < 0 || p.Keys[last].Removed == nil || p.Keys[last].Collection != d.collection.Number || p.Keys[last].Key != id.Key || p.Keys[last].Type != id.Type {
		p.Keys, last = append(p.Keys, keyindex.Change{Collection: d.collection.Number, Key: id.Key, Type: id.Type}), last+1
	}
	p.Keys[last].Removed = append(roomByDoubling(p.Keys[last].Removed), codec.RecordText(d.old))
}

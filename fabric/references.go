package fabric

import (
	"bytes"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// A reference, or link, is a foreign key from a child document to its parent. A collection at either end of one is linked. A
// location checks references at each commit, and refuses a write that would violate one in its own state. Violations by
// concurrent commits at different locations are repaired during the merge (visibility.go): either the removed parent stays
// visible, if its collection Retains such documents, or the child is hidden as an orphan.

// groupLinks holds the references of the open group commit, which the stored indexes do not show yet.
type groupLinks struct {
	referring map[string][]string // maps the store key of a parent to those of its referrers
	filled    map[uint32]bool     // indexes that were filled in this group
}

// add records the references of a written document. A reader rechecks them against the document's current state.
func (l *groupLinks) add(c *Core, d *writing) {
	for _, f := range d.collection.References {
		if key, ok := f.Target(d.value); ok {
			if l.referring == nil {
				l.referring = map[string][]string{}
			}
			parent := string(c.keys.Document(nil, f.To.Number, key))
			l.referring[parent] = append(l.referring[parent], string(d.dkey))
		}
	}
}

// maxCountedReferences limits how many references an error message counts.
const maxCountedReferences = 100

// enforceReferences checks the references of the changed documents and adds the consequences: a removed document that references kept
// visible disappears with the last of them, and orphans (documents hidden because their parent is gone) reappear with their parent.
func (p *Prepared) enforceReferences(c *Core) error {
	if !p.linked { // the transaction writes no collection at either end of a reference
		return nil
	}
	v := newVisibility(c, func(dkey []byte) ([]byte, error) { return c.get(p, dkey) },
		func(hash uint64) { p.Reads = append(p.Reads, hash) }, p.inOrder)
	// Check the transaction's own writes: a document that exists needs its parents, and a removed one must have no referrers.
	for _, d := range p.docs {
		if d.changed && d.collection.Linked() {
			v.add(d, nil)
		}
	}
	for _, n := range v.open {
		var err error
		if n.exists {
			err = v.checkParents(n)
		} else if n.stored { // the transaction removes it
			err = v.checkUnreferenced(p, n)
		}
		if err != nil {
			return n.failed(err)
		}
	}
	if err := v.decide(); err != nil {
		return err
	}
	for _, n := range v.open {
		// If references now show or hide a document that the transaction did not write (shown differs from stored), write its record,
		// index entries and count, and report it in the changelog.
		if n.written || n.shown == n.stored {
			continue
		}
		n.flipVisibility()
		if err := c.effects(&p.Prepared, n.writing, nil, p.wallMs); err != nil {
			return err
		}
		p.Changes = append(p.Changes, n.changelogEntry(p.judgedMs))
		p.derived = append(p.derived, n.writing)
	}
	return nil
}

// checkParents refuses a new reference to a document that does not exist here.
func (v *visibility) checkParents(n *visibilityNode) error {
	for _, f := range n.collection.References {
		field := f.Value(n.value)
		if field.IsNull() || n.existed && value.Identical(field, f.Value(n.oldValue)) {
			continue
		}
		key, ok := f.Target(n.value)
		if !ok {
			return failure(ReferenceMissing, "%s is %.100s: want the _key or _id of a document of %s, or null", f.Name(), field, f.To.Name).in(n.collection.Name, n.key)
		}
		parent, err := v.node(f.To, key)
		if err != nil {
			return err
		}
		if !parent.shown {
			return failure(ReferenceMissing, "%s refers to %s/%s, which does not exist: insert that document first, or in the same transaction", f.Name(), f.To.Name, key).
				in(n.collection.Name, n.key)
		}
	}
	return nil
}

// checkUnreferenced refuses the removal of a document that others refer to.
func (v *visibility) checkUnreferenced(p *Prepared, n *visibilityNode) error {
	for _, f := range n.collection.ReferencedBy {
		if f.Unindexed {
			return unindexedReferenceError(f).in(n.collection.Name, n.key)
		}
		first, count := "", 0
		if err := v.eachReferrer(f, n.key, layout.Indexes, func(child *visibilityNode) bool {
			if child.written && !child.exists {
				return true
			}
			// A child that has expired at the transaction's time does not block the removal.
			if f.From.Expiring() {
				if at := index.ExpiresAt(f.From, child.value); at <= p.judgedMs {
					p.ExpiredSince = max(p.ExpiredSince, at) // the commit's timestamp must not precede that expiry
					return true
				}
			}
			if count++; first == "" {
				first = child.key
			}
			return count < maxCountedReferences
		}); err != nil {
			return err
		}
		if count > 0 {
			return stillReferencedError(f, first, count).in(n.collection.Name, n.key)
		}
	}
	return nil
}

func stillReferencedError(f *schema.ForeignKey, first string, count int) *Error {
	others := ""
	switch {
	case count == maxCountedReferences:
		others = " and at least 99 others"
	case count > 1:
		others = " and others, " + value.Int(int64(count)).Digits() + " in all"
	}
	return failure(StillReferenced, "%s/%s%s refer to it by %s: remove or change what refers to it first, or in the same transaction", f.From.Name, first, others, f.Name())
}

// unindexedReferenceError is the error for any removal from the parent collection of a foreign key without an index. A scan for referrers
// would not make the removal safe: the merge needs the index to find a concurrent reference, and must decide as older locations do.
func unindexedReferenceError(f *schema.ForeignKey) *Error {
	return failure(StillReferenced, "no document of %s can be removed while the reference %s has no index: the reference on %s has taken the name %s. "+
		"Drop one of the two references; to keep it, first copy its field to another name and declare it there", f.To.Name, f.Name(), f.Index.Fields[0], f.Index.Name)
}

// flipVisibility flips the visibility of the record and leaves its CRDT state unchanged.
func (n *visibilityNode) flipVisibility() {
	n.record = append([]byte(nil), n.old...)
	codec.Overrule(n.record)
	n.exists, n.changed = n.shown, true
	n.text = codec.RecordText(n.record)
	_, n.hash = codec.RecordRev(n.record)
}

// changelogEntry returns the change as the changelog stores it.
func (n *writing) changelogEntry(nowMs int64) changelog.Change {
	change := n.change(nowMs)
	change.Stamp, _ = codec.RecordRev(n.record)
	return change
}

// linkEffects adds to p the reference bookkeeping for a written document. It updates the index entries of orphans, which have
// their own key space. If a removed document reappears, it deletes the version vector that canFoldRemoved has stored for it.
func linkEffects(c *Core, p *sequencer.Prepared, d *writing) error {
	if d.collection.Retains() && d.old != nil && !d.stored && d.exists {
		p.Deletes = append(p.Deletes, sequencer.Put{Key: c.keys.Hidden(d.collection.Number, d.key)})
	}
	wasOrphan, isOrphan := codec.RecordOrphaned(d.old), codec.RecordOrphaned(d.record)
	if wasOrphan == isOrphan && bytes.Equal(codec.RecordText(d.old), codec.RecordText(d.record)) {
		return nil
	}
	entries := func(record []byte, visit func(sequencer.Put)) error {
		doc, err := value.Parse(codec.RecordText(record), storedLimits)
		if err != nil {
			return corrupt(d.dkey, err)
		}
		for _, f := range d.collection.References {
			for _, entry := range index.Entries(f.Index, doc, d.key) {
				key := append(c.keys.OrphanSpace(f.Index.Number), entry...)
				visit(sequencer.Put{Key: key, Guard: entryGuard(f.Index, key)})
			}
		}
		return nil
	}
	if wasOrphan {
		if err := entries(d.old, func(put sequencer.Put) { p.Deletes = append(p.Deletes, put) }); err != nil {
			return err
		}
	}
	if isOrphan {
		return entries(d.record, func(put sequencer.Put) { p.Puts = append(p.Puts, put) })
	}
	return nil
}

// entryGuard returns the guard (the hash for conflict detection) of an index entry. All references to one document share a guard, so that
// its removal conflicts with a transaction that adds the first reference.
func entryGuard(x *schema.Index, key []byte) uint64 {
	switch {
	case x.Unique:
		return guard(key)
	case x.Reference:
		// Hash only up to the end of the indexed value, which follows the kind of key (1 byte) and the index number (4).
		if rest, err := value.SkipKey(key[layout.PrefixLen+5:]); err == nil {
			return guard(key[:len(key)-len(rest)])
		}
	}
	return 0
}

// resolveReferences decides visibility and stores the linked documents that an entry changed, directly or through references.
func (m *merging) resolveReferences() error {
	v := m.visibility
	if v == nil {
		return nil
	}
	m.visibility = nil
	if err := v.decide(); err != nil {
		return err
	}
	for _, n := range v.open {
		switch {
		case n.written:
			if err := m.write(n.writing, n.doc, n.shown); err != nil {
				return err
			}
		case n.shown != n.stored:
			n.flipVisibility()
			if err := m.finish(n.writing); err != nil {
				return err
			}
		}
	}
	return nil
}

// merged returns the state of a document that the current entry has already changed, or nil.
func (m *merging) merged(dkey []byte) *crdt.Document {
	if m.visibility == nil || m.visibility.nodes[string(dkey)] == nil {
		return nil
	}
	return m.visibility.nodes[string(dkey)].doc
}

// canFoldRemoved reports whether a removed document of a referenced collection may lose its tombstone. If references keep a
// removed parent visible (the parent rule; see visibility), everything that this location had applied when the document was
// hidden must have reached all members, or a reference that retains it could still arrive. If a removal hides the children (the
// child rule), those orphans must be gone, because the tombstone names the location that removes them.
func canFoldRemoved(c *Core, d *writing, doc *crdt.Document) (bool, error) {
	stable := c.pub.foldable(d.collection) // the version vector of what all members have applied
	if !doc.Stable(stable) {
		return false, nil
	}
	if !d.collection.Retains() {
		return hasNoOrphans(c, d)
	}
	hkey := c.keys.Hidden(d.collection.Number, d.key)
	data, found, err := c.db.Get(hkey)
	if err != nil {
		return false, err
	}
	if found {
		applied, err := codec.DecodeVector(data)
		if err != nil {
			return false, corrupt(hkey, err)
		}
		return stable.Dominates(applied), nil
	}
	// No vector is stored for the document yet. Take the current one and, unless all members have reached it, store it without a log
	// entry for the next call. It is later than the one at the time of hiding, so the tombstone stays slightly longer than necessary.
	applied := c.seq.Vector()
	if stable.Dominates(applied) {
		return true, nil
	}
	return false, c.quietly(&sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number(), Puts: []sequencer.Put{{Key: hkey, Value: codec.AppendVector(nil, applied)}}})
}

func hasNoOrphans(c *Core, d *writing) (bool, error) {
	for _, f := range d.collection.ReferencedBy {
		for _, form := range f.ReferenceValues(d.key) {
			prefix := value.AppendKey(c.keys.OrphanSpace(f.Index.Number), form)
			if found, err := c.take(prefix, layout.End(prefix), 1); len(found) > 0 || err != nil { // scans for one key
				return false, err
			}
		}
	}
	return true, nil
}

// inspectReferences adds to out a check for each of the collection's references that is named in promises, a set of
// constraints. The check reports whether a document's parent is missing.
func (ps *Promises) inspectReferences(coll *schema.Collection, promises map[string]uint64, out map[string]inspection) {
	for _, f := range coll.References {
		name := schema.NameOf(schema.Referring, f.Field)
		if _, wanted := promises[name]; !wanted {
			continue
		}
		out[name] = func(_ string, doc value.Value) (bool, error) {
			if f.Value(doc).IsNull() {
				return false, nil
			}
			key, ok := f.Target(doc)
			if !ok {
				return true, nil
			}
			parent, found, err := ps.core.db.Get(ps.core.keys.Document(nil, f.To.Number, key))
			return !found || codec.RecordHidden(parent), err
		}
	}
}

// noteLinks remembers the references of a sequenced transaction until the store shows them.
func (p *Prepared) noteLinks(c *Core) {
	if !p.linked {
		return
	}
	for _, list := range [...][]*writing{p.docs, p.derived} {
		for _, d := range list {
			if d.changed {
				c.links.add(c, d)
			}
		}
	}
}

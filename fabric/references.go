package fabric

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/spanning"
	"github.com/selvedge-db/selvedge/value"
)

// This file enforces foreign keys, called references or links: say from an order (the child) to a customer (the parent). A local commit
// that would violate one is refused, as in SQL (enforceReferences). But one location can remove a customer while another adds an order,
// and both commits succeed. Each location repairs that when it merges the other's write (resolveReferences), by the rule that the foreign
// key declares: either the removed customer is retained, which means that it stays visible, or the order is hidden as an orphan.
//
// Both paths use the type visibility. They add the written documents and call decide. Then v.open lists the documents that may be
// affected, each with its visibility before (stored) and after (shown).

// groupLinks holds the references written in the open group commit: the batch of transactions that are already ordered, but not yet in the
// store. The stored indexes do not show them yet.
type groupLinks struct {
	referring map[string][]string // maps the store key of a parent to those of its referrers
	filled    map[uint32]bool     // indexes that were filled in this group
	truncated []uint32            // collections whose stored index entries a deferred truncation in this group deletes
}

// add records the references of a written document. A reader rechecks them against the document's current state.
func (l *groupLinks) add(c *Core, d *writing) {
	for _, fk := range d.collection.References {
		if key, ok := fk.Target(d.value); ok {
			if l.referring == nil {
				l.referring = map[string][]string{}
			}
			parent := string(c.keys.Document(nil, fk.To.Number, key))
			l.referring[parent] = append(l.referring[parent], string(d.dkey))
		}
	}
}

// maxCountedReferences limits how many references an error message counts.
const maxCountedReferences = 100

// enforceReferences checks the references of the documents that the transaction p changes, and adds the consequences to it: a retained
// parent disappears with its last child, and orphans reappear with their parent.
func (p *Prepared) enforceReferences(c *Core) error {
	if !p.linked { // the transaction writes no collection at either end of a reference
		return nil
	}
	getRecord := func(storeKey []byte) ([]byte, error) { return c.get(p, storeKey) }
	addToReadSet := func(hash uint64) { p.Reads = append(p.Reads, hash) }
	v := newVisibility(c, getRecord, addToReadSet, p.inOrder)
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
		freed, err := n.freedValues(p.wallMs) // while a reference is being built, a local write can be the first to find a child
		if err != nil {
			return err
		}
		for i := range freed {
			p.putConflict(c, &freed[i])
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

// checkParents refuses a new reference to a document that belongs to this scope, and does not exist here.
func (v *visibility) checkParents(n *visibilityNode) error {
	for _, fk := range n.collection.References {
		if _, remote := fk.RemoteTarget(n.value, v.core.region); remote || !n.setsReference(fk) {
			continue
		}
		key, ok := fk.Target(n.value)
		if !ok {
			return malformedReferenceError(fk, n.writing)
		}
		parent, err := v.node(fk.To, key)
		if err != nil {
			return err
		}
		if !parent.shown {
			return referenceError(fk, key, missingParentReason(fk, n.value, v.core.region)).in(n.collection.Name, n.key)
		}
	}
	return nil
}

// setsReference reports whether the transaction gives a foreign key a new value other than null.
func (d *writing) setsReference(fk *schema.ForeignKey) bool {
	field := fk.Value(d.value)
	return !field.IsNull() && !(d.existed && value.Identical(field, fk.Value(d.oldValue)))
}

func malformedReferenceError(fk *schema.ForeignKey, d *writing) *Error {
	return failure(ReferenceMissing, "%s is %.100s: want the _key or _id of a document of %s, or null", fk.Name(), fk.Value(d.value), fk.To.Name).in(d.collection.Name, d.key)
}

func referenceError(fk *schema.ForeignKey, key, reason string) *Error {
	return failure(ReferenceMissing, "%s refers to %s/%s, %s", fk.Name(), fk.To.Name, key, reason)
}

const childRuleHelp = "a reference with onConflict child holds within one shard or region: store both documents in one, or leave out onConflict"

// missingParentReason says that a parent does not exist only if this scope can know that.
func missingParentReason(fk *schema.ForeignKey, child value.Value, scope string) string {
	if placement := fk.To.Placement; placement != nil {
		key, _ := fk.Target(child)
		switch home, err := placement.RegionOfKey(key); {
		case placement.IsBare(key):
			return spanning.UnknownShard
		case err == nil && home != scope:
			return "which belongs to " + home + ", and " + childRuleHelp
		case fk.OmitsShard(child):
			return "which does not exist in this shard: insert that document first or, if it has another value of " + placement.ShardBy + ", use the key that its insert returned"
		}
	}
	return spanning.NoSuchParent + ", or in the same transaction"
}

// checkUnreferenced refuses the removal of a document that others refer to.
func (v *visibility) checkUnreferenced(p *Prepared, n *visibilityNode) error {
	for _, fk := range n.collection.ReferencedBy {
		if n.lapsed && fk.Since == schema.Suspended { // the copy of a ttl index's drop must not fail
			continue
		}
		if fk.Unindexed {
			return unindexedReferenceError(fk).in(n.collection.Name, n.key)
		}
		if isBuilding(fk) {
			return referenceBuildingError(fk).in(n.collection.Name, n.key)
		}
		first, count := "", 0
		var early *Error
		if err := v.eachReferrer(fk, n.key, layout.Indexes, func(child *visibilityNode) bool {
			if removedToo := child.written && !child.exists; removedToo {
				return true
			}
			// A child that has expired at the transaction's time does not block the removal, unless the merge would retain the parent for it.
			if fk.HideChild && fk.From.Expiring() {
				if at := index.ExpiresAt(fk.From, child.value); at <= p.judgedMs {
					p.ExpiredSince = max(p.ExpiredSince, at) // the commit's timestamp must not precede that expiry
					early = v.core.refuseEarlyExpiry(p, at, fk.From.Name, child.key)
					return early == nil
				}
			}
			if count++; first == "" {
				first = child.key
			}
			return count < maxCountedReferences
		}); err != nil {
			return err
		}
		if early != nil {
			return early
		}
		if count > 0 {
			return stillReferencedError(fk, first, count).in(n.collection.Name, n.key)
		}
	}
	return nil
}

func stillReferencedError(fk *schema.ForeignKey, first string, count int) *Error {
	others := ""
	switch {
	case count == maxCountedReferences:
		others = " and at least 99 others"
	case count > 1:
		others = " and others, " + value.Int(int64(count)).Digits() + " in all"
	}
	return failure(StillReferenced, "%s/%s%s refer to it by %s: remove or change what refers to it first, or in the same transaction",
		fk.From.Name, first, others, fk.Name())
}

// unindexedReferenceError refuses any removal from the parent collection of a foreign key without an index. Older releases accept two
// foreign keys whose index names clash, which leaves one without. A scan for children would not make the removal safe: the merge needs the
// index to find a concurrent reference, and must decide as locations with those releases do.
func unindexedReferenceError(fk *schema.ForeignKey) *Error {
	return failure(StillReferenced, "no document of %s can be removed while the reference %s has no index: the reference on %s has taken the name %s. "+
		"Wait until all locations are connected, which gives it an index, or drop one of the two references",
		fk.To.Name, fk.Name(), fk.Index.Fields[0], fk.Index.Name)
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

// linkEffects adds to p the reference bookkeeping for a written document. Orphans are indexed in a key space of their own, where a parent
// that reappears finds them. If a removed document reappears, the version vector that canFoldRemoved has stored for it is deleted.
func linkEffects(c *Core, p *sequencer.Prepared, d *writing) error {
	if isOverruled(d.record) {
		c.promises.overruled.add(d.collection.Number, d.dkey)
	}
	reappears := d.old != nil && !d.stored && d.exists
	if d.collection.RetainsReferenced() && reappears {
		p.Deletes = append(p.Deletes, sequencer.Put{Key: c.keys.Hidden(d.collection.Number, d.key)})
	}
	wasOrphan, isOrphan := codec.RecordOrphaned(d.old), codec.RecordOrphaned(d.record)
	if wasOrphan == isOrphan && bytes.Equal(codec.RecordText(d.old), codec.RecordText(d.record)) {
		return nil
	}
	eachOrphanEntry := func(record []byte, visit func(sequencer.Put)) error {
		doc, err := value.Parse(codec.RecordText(record), storedLimits)
		if err != nil {
			return corrupt(d.dkey, err)
		}
		for _, fk := range d.collection.References {
			for _, entry := range index.Entries(fk.Index, doc, d.key) {
				key := append(c.keys.OrphanSpace(fk.Index.Number), entry...)
				visit(sequencer.Put{Key: key, Guard: entryGuard(fk.Index, key)})
			}
		}
		return nil
	}
	if wasOrphan {
		if err := eachOrphanEntry(d.old, func(put sequencer.Put) { p.Deletes = append(p.Deletes, put) }); err != nil {
			return err
		}
	}
	if isOrphan {
		return eachOrphanEntry(d.record, func(put sequencer.Put) { p.Puts = append(p.Puts, put) })
	}
	return nil
}

// entryGuard returns the hash that stands for an index entry in optimistic conflict detection, or 0 if it needs none. All entries that
// refer to one parent share a hash, so that the parent's removal conflicts with a transaction that adds its first child.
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

// resolveReferences ends the merge of a replicated log entry. It decides visibility, and stores the parents and children that the entry
// changed, directly or through references.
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
		if err := m.reportRetained(n); err != nil {
			return err
		}
		switch {
		case n.written:
			if err := m.write(n.writing, n.doc, n.shown); err != nil {
				return err
			}
		case n.shown != n.stored:
			freed, err := n.freedValues(m.wallMs)
			if err != nil {
				return err
			}
			m.reportFreedValues(freed)
			n.flipVisibility()
			if err := m.finish(n.writing); err != nil {
				return err
			}
		}
	}
	return nil
}

// merged returns the state of a document that the log entry being merged has already changed, or nil.
func (m *merging) merged(dkey []byte) *crdt.Document {
	if m.visibility == nil || m.visibility.nodes[string(dkey)] == nil {
		return nil
	}
	return m.visibility.nodes[string(dkey)].doc
}

// canFoldRemoved reports whether the tombstone of a removed parent may be garbage-collected (folded). All locations must have applied the
// removal. The other condition depends on the rule of the foreign keys.
//
// If they hide children, the orphans must be gone, because the tombstone names the location that has to remove them.
//
// If they retain parents, all locations must have everything that this one had applied when it hid the parent. Until then another location
// may still see the parent and add a child, which would make it visible here again.
func canFoldRemoved(c *Core, d *writing, doc *crdt.Document) (bool, error) {
	stable := c.pub.foldable(d.collection) // the version vector of what all locations have applied
	if !doc.Stable(stable) || c.upkeep.references.building(c.schema) {
		return false, nil
	}
	if !d.collection.RetainsReferenced() {
		return hasNoOrphans(c, d)
	}
	vectorKey := c.keys.Hidden(d.collection.Number, d.key)
	data, found, err := c.db.Get(vectorKey)
	if err != nil {
		return false, err
	}
	if found {
		applied, err := codec.DecodeVector(data)
		if err != nil {
			return false, corrupt(vectorKey, err)
		}
		return stable.Dominates(applied), nil
	}
	// No vector is stored for the document yet. Take the current one and, unless all locations have reached it, store it without a log
	// entry for the next call. It is later than the one at the time of hiding, so the tombstone stays slightly longer than necessary.
	applied := c.seq.Vector()
	if stable.Dominates(applied) {
		return true, nil
	}
	put := sequencer.Put{Key: vectorKey, Value: codec.AppendVector(nil, applied)}
	return false, c.quietly(&sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number(), Puts: []sequencer.Put{put}})
}

// decidesVisibility reports whether the documents of a collection can show or hide others. Only concurrent declarations let such ones
// expire. They must then stay stored: each location purges in its own time, and would decide differently about the others. So must
// documents that the build of a reference may yet hide.
func decidesVisibility(coll *schema.Collection) bool {
	return len(coll.ReferencedBy) > 0 || slices.ContainsFunc(coll.References, func(fk *schema.ForeignKey) bool { return !fk.HideChild || isBuilding(fk) })
}

func hasNoOrphans(c *Core, d *writing) (bool, error) {
	for _, fk := range d.collection.ReferencedBy {
		for _, form := range fk.ReferenceValues(d.key) {
			prefix := value.AppendKey(c.keys.OrphanSpace(fk.Index.Number), form)
			if found, err := c.take(prefix, layout.End(prefix), 1); len(found) > 0 || err != nil { // scans for one key
				return false, err
			}
		}
	}
	return true, nil
}

// inspectReferences adds to out a check for each of the collection's references whose name is a key of constraints. The check reports
// whether a document's parent is missing from this scope. Crossings.checkStored asks the others.
func (ps *Promises) inspectReferences(coll *schema.Collection, constraints map[string]uint64, out map[string]inspection) {
	for _, fk := range coll.ForeignKeys() {
		name := fk.PromiseName()
		if _, wanted := constraints[name]; !wanted {
			continue
		}
		out[name] = func(_ string, doc value.Value) (bool, error) {
			if _, remote := fk.RemoteTarget(doc, ps.core.region); remote || fk.Value(doc).IsNull() {
				return false, nil
			}
			key, ok := fk.Target(doc)
			if !ok {
				return true, nil
			}
			parent, found, err := ps.core.db.Get(ps.core.keys.Document(nil, fk.To.Number, key))
			return !found || codec.RecordHidden(parent), err
		}
	}
}

// noteLinks records in groupLinks the references of a transaction that has joined the open group commit.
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

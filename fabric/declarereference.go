package fabric

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/changelog"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// This file handles schema changes that involve foreign keys, called references: say from orders (the children) to customers (the
// parents). If one location removes a customer while another adds an order, the merge either hides the order (HideChild) or keeps the
// removed customer visible. Adding or dropping a reference can therefore change which documents are visible.
//
// The location that makes the change validates it (declareReferences). Each location that applies it then indexes the referring field
// (fillReferences) and updates the documents (recomputeVisibility). Both steps run in the open group commit: the batch of transactions
// that are already ordered, but not yet written to the store. For a large collection, upkeep does both (referencebuild.go).

// documentKeyOffset is where a document's key begins in its store key: after the fabric's prefix, the kind of key and the collection number.
const documentKeyOffset = layout.PrefixLen + 1 + 4

// referenceDeclaration validates a write of a schema document, the stored definition of a collection, against the references.
type referenceDeclaration struct {
	core  *Core
	tx    *Prepared // the transaction that contains write
	write *Write
	coll  *schema.Collection // the existing collection, or the one that the write creates
}

// declareReferences validates w, a write of a schema document. It also rewrites the constraints in w (schema.Promises), so that each new
// reference of an existing collection has the time of its declaration in Since. Parents that were removed before then stay removed.
func (ps *Promises) declareReferences(p *Prepared, w *Write) error {
	d := referenceDeclaration{core: ps.core, tx: p, write: w}
	if w.Op == Insert {
		d.coll = &schema.Collection{CollectionSpec: schema.CollectionSpec{Name: stringField(w.Document, "name"), Local: w.Collection == schema.Private}}
		d.coll.Expires = boolField(w.Document, "expires")
	} else {
		d.coll, _ = p.schema.Described(w.Collection, w.Key)
	}
	if d.coll == nil {
		return nil
	}
	if boolField(w.Document, "dropped") {
		if err := d.checkDrop(); err != nil || p.inOrder || p.orphanChecks == nil {
			return err
		}
		return ps.scanForDrop(p.orphanChecks.ctx, d.coll)
	}
	if err := d.checkExpiry(); err != nil {
		return err
	}
	extra, _ := w.Document.Get("extra")
	text, declares := extra.Get(schema.ExtraPromises)
	if !declares {
		return nil
	}
	constraints := schema.PromisesOf(map[string]string{schema.ExtraPromises: text.Str()})
	// A strong collection is linearizable: only one location at a time may write each document.
	if constraints.Strong() && !d.coll.Promises.Strong() && len(d.coll.ReferencedBy) > 0 {
		return d.refuse("%s refers to it, and references to strong documents are not possible yet", d.coll.ReferencedBy[0].Name())
	}
	if !p.inOrder && p.orphanChecks != nil {
		if err := ps.scanForWithdrawal(p.orphanChecks.ctx, d.coll, constraints.Reference); err != nil {
			return err
		}
	}
	if err := d.setSince(&constraints); err != nil {
		return err
	}
	w.Document = withMember(w.Document, "extra", withMember(extra, schema.ExtraPromises, value.String(constraints.Text())))
	return nil
}

func stringField(doc value.Value, name string) string {
	v, _ := doc.Get(name)
	return v.Str()
}

func boolField(doc value.Value, name string) bool {
	v, _ := doc.Get(name)
	return v.Kind() == value.KindBool && v.Bool()
}

// withMember returns a copy of an object with one member replaced.
func withMember(object value.Value, name string, v value.Value) value.Value {
	return value.Object(append(slices.Clone(object.Without(name).Members()), value.Member{Name: name, Value: v})...)
}

func (d *referenceDeclaration) refuse(format string, args ...any) error {
	return failure(BadArgument, format, args...).in(d.coll.Name, "")
}

// checkDrop refuses to drop a collection that others refer to.
func (d *referenceDeclaration) checkDrop() error {
	for _, fk := range d.coll.ReferencedBy {
		if fk.From != d.coll {
			return failure(StillReferenced, "%s refers to this collection: drop %s first, or take the reference out of its invariants",
				fk.Name(), fk.From.Name).in(d.coll.Name, "")
		}
	}
	return nil
}

// checkExpiry refuses a ttl index on a collection whose references forbid expiry.
func (d *referenceDeclaration) checkExpiry() error {
	indexes, _ := d.write.Document.Get("indexes")
	for _, m := range indexes.Members() {
		if parts := m.Value.Items(); len(parts) == 0 || parts[0].Str() != schema.TTL {
			continue
		}
		for _, fk := range slices.Concat(d.coll.ReferencedBy, d.coll.References) {
			if fk.To == d.coll || !fk.HideChild {
				return d.refuse("documents cannot expire here, because of the reference %s: %s", fk.Name(), expiryHelp)
			}
		}
	}
	return nil
}

const expiryHelp = "referenced documents must not expire, and referring documents may expire only with onConflict child"

// setSince validates the new references and sets the time since which they hold.
func (d *referenceDeclaration) setSince(constraints *schema.Promises) error {
	var hidingKeys []*schema.ForeignKey
	for i := range constraints.Reference {
		r := &constraints.Reference[i]
		if at := slices.IndexFunc(d.coll.Promises.Reference, r.Same); at >= 0 {
			r.Since = d.coll.Promises.Reference[at].Since
			continue
		}
		fk, err := d.checkParent(r)
		if err == nil {
			err = d.checkScopes(fk)
		}
		if err != nil {
			return err
		}
		if x, taken := d.coll.IndexNamed(schema.ReferenceIndex(r.Field)); taken && !x.Reference {
			return d.refuse("the index %s has the name reserved for the index of the reference %s: drop it first", x.Name, r.Field)
		}
		if at := slices.IndexFunc(constraints.Reference, r.Clashes); at >= 0 {
			return d.refuse("invariants.reference: %s and %s both need an index named %s: rename one of the fields, or declare only one of the references",
				r.Field, constraints.Reference[at].Field, schema.ReferenceIndex(r.Field))
		}
		if d.write.Op == Insert {
			continue // a new collection has no earlier references
		}
		if err := d.checkTTLDropStable(fk); err != nil {
			return err
		}
		if err := d.checkOlderMembers(fk); err != nil {
			return err
		}
		// Since must be later than all commits before the declaration. So make this commit conflict with every concurrent one (alone), and
		// do not go below the closed timestamp, up to which this location has told the others that its log is complete.
		d.tx.alone = true
		closedTimestamp := clock.Time(d.core.vouched.Load())
		r.Since = max(d.tx.seen.now, closedTimestamp)
		if r.HideChild {
			hidingKeys = append(hidingKeys, fk)
		}
	}
	for _, fk := range hidingKeys {
		if err := d.checkExisting(fk); err != nil {
			return err
		}
	}
	return nil
}

// checkParent resolves r to a foreign key. It refuses a parent collection that is strong or has a TTL, and a child collection with a TTL
// unless r.HideChild is set. A missing parent collection is left to checkReferences.
func (d *referenceDeclaration) checkParent(r *schema.Reference) (*schema.ForeignKey, error) {
	to, ok := d.tx.schema.Collection(r.Collection)
	if r.Collection == d.coll.Name || !ok {
		to = d.coll
	}
	switch {
	case to.Promises.Strong():
		return nil, d.refuse("invariants.reference: %s refers to %s, whose documents are strong: that is not possible yet", r.Field, to.Name)
	case to.Expiring() || !r.HideChild && d.coll.Expiring():
		return nil, d.refuse("invariants.reference: %s: %s", r.Field, expiryHelp)
	}
	return r.ForeignKey(d.coll, to)
}

// checkExisting refuses a reference that would hide existing documents whose parents are missing.
func (d *referenceDeclaration) checkExisting(fk *schema.ForeignKey) error {
	if checks := d.tx.orphanChecks; checks != nil {
		return checks.run(d.core, fk, d.tx.inOrder)
	}
	get := func(dkey []byte) ([]byte, error) { return d.core.get(d.tx, dkey) }
	visit := func(dkey, record []byte) error { return requireParent(d.core, fk, dkey, record, get) }
	if d.tx.inOrder { // the transaction holds the lock that orders commits, so scan the open group commit too
		return d.core.eachRecord(d.coll.Number, visit)
	}
	space := d.core.keys.DocumentSpace(d.coll.Number)
	return each(d.core.db, space, layout.End(space), visit)
}

// checkTruncatable refuses to empty a collection while documents of other collections refer to it.
func checkTruncatable(c *Core, coll *schema.Collection) error {
	v := newVisibility(c, c.current, nil, true)
	for _, fk := range coll.ReferencedBy {
		if fk.Unindexed {
			return unindexedReferenceError(fk).in(coll.Name, "")
		}
		if fk.From.Number == coll.Number {
			continue
		}
		if isBuilding(fk) {
			return referenceBuildingError(fk).in(coll.Name, "")
		}
		// Look for one referring document: in the reference's index, and then among the writes of the open group commit, which
		// the index does not show yet.
		first := ""
		check := func(child string) (bool, error) {
			n, err := v.node(fk.From, child)
			if err != nil {
				return false, err
			}
			if _, refers := fk.Target(n.value); n.stored && refers {
				first = child
			}
			return first == "", nil
		}
		if err := v.scan(fk, c.keys.IndexSpace(nil, fk.Index.Number), check); err != nil {
			return err
		}
		for parent, children := range c.links.referring {
			if first == "" && bytes.HasPrefix([]byte(parent), c.keys.DocumentSpace(coll.Number)) {
				for _, child := range children {
					if _, err := check(child[documentKeyOffset:]); err != nil {
						return err
					}
				}
			}
		}
		if first != "" {
			return failure(StillReferenced, "%s/%s refers to a document of this collection by %s: empty %s first",
				fk.From.Name, first, fk.Name(), fk.From.Name).in(coll.Name, "")
		}
	}
	return nil
}

// fillReferences fills the indexes of newly declared references in the open group commit, unless they are left to upkeep.
func (ps *Promises) fillReferences(touched []*schema.Collection) error {
	c := ps.core
	for _, coll := range touched {
		for _, fk := range coll.References {
			if fk.Index.Ready || c.outdated(coll, fk.Index) { // entries in an older format must be deleted first
				continue
			}
			if later, err := ps.buildsInBackground(fk); err != nil {
				return err
			} else if later {
				continue
			}
			work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()} // Quiet: local, with no entry in the replication log
			if err := c.eachRecord(coll.Number, newIndexBuild(c, coll, fk.Index, &work).add); err != nil {
				return err
			}
			// Mark the index as complete. Its entries can be read only once the group is stored, so list it in links.filled, which
			// makes lookups scan the documents until then.
			c.numbers.setIndex(indexID(coll.Identity(), fk.Index.Name), indexNumber{fk.Index.Number, index.Version(fk.Index.Type)})
			fk.Index.Ready = true
			if c.links.filled == nil {
				c.links.filled = map[uint32]bool{}
			}
			c.links.filled[fk.Index.Number] = true
			if err := c.quietly(&work); err != nil {
				return err
			}
		}
	}
	return nil
}

// recomputeVisibility decides again which documents are visible after a schema change has added or removed references. touched
// lists the collections that the change affects, and old is the schema before it.
func (ps *Promises) recomputeVisibility(old *schema.Schema, touched []*schema.Collection) error {
	c := ps.core
	v := newVisibility(c, c.current, nil, true)
	for _, after := range touched {
		before, ok := old.Identified(after.Identity())
		restartSweeps(c, after)
		if (!ok || !before.Linked()) && after.Linked() {
			ps.overruled.markComplete(after.Number)
		}
		if ok && !sameExpiry(before, after) {
			if err := v.markRetainedBy(before, after); err != nil {
				return err
			}
		}
		if !ok || isSubset(before.ReferencedBy, after.ReferencedBy) && isSubset(before.References, after.References) && isSubset(after.References, before.References) {
			continue // a new incoming reference changes no document by itself
		}
		// If no reference keeps removed parents visible any more, delete the version vectors that delay the collection of their
		// tombstones.
		if !after.RetainsReferenced() {
			c.deleteSpace(layout.Number(c.keys.Space(nil, layout.Hidden), after.Number))
		}
		var err error
		switch {
		case gainsBuiltReference(c, before, after):
			err = v.markAffected(after)
		case losesOverrulingReference(before, after):
			err = v.markOverruled(after)
		}
		if err != nil {
			return err
		}
	}
	changes, err := v.store()
	c.seq.Amend(changes) // adds them to the changelog of the last transaction
	return err
}

// gainsBuiltReference reports whether a collection has a new or changed reference for which no sweep will run.
func gainsBuiltReference(c *Core, before, after *schema.Collection) bool {
	built := slices.DeleteFunc(slices.Clone(after.References), func(fk *schema.ForeignKey) bool { return isBuilding(fk) && !c.outdated(after, fk.Index) })
	return !isSubset(built, before.References)
}

// losesOverrulingReference reports whether a reference that could hide or retain documents of a collection has ended or changed.
func losesOverrulingReference(before, after *schema.Collection) bool {
	hides := slices.ContainsFunc(before.References, func(fk *schema.ForeignKey) bool { return fk.HideChild })
	return hides && !isSubset(before.References, after.References) || before.RetainsReferenced() && !isSubset(before.ReferencedBy, after.ReferencedBy)
}

// isOverruled reports whether a reference keeps a removed document visible, or hides an existing one.
func isOverruled(record []byte) bool {
	return codec.RecordRetained(record) || codec.RecordOrphaned(record)
}

// markOverruled queues in v.open the documents of a collection that references hide or retain.
func (v *visibility) markOverruled(coll *schema.Collection) error {
	return v.core.promises.eachOverruled(coll, func(storeKey []byte) error {
		n, err := v.node(coll, string(storeKey[documentKeyOffset:]))
		if err == nil {
			v.openNode(n)
		}
		return err
	})
}

// store decides the visibility of the documents in v.open. It stores that through the code that merges remote writes, but without a log
// entry, and returns the changes for the changelog.
func (v *visibility) store() ([]changelog.Change, error) {
	if len(v.open) == 0 {
		return nil, nil
	}
	c := v.core
	m := merging{core: c, wallMs: c.seq.Clock().Now().Millis(), visibility: v}
	m.out.Quiet, m.out.Snapshot = true, c.seq.Number()
	if err := m.resolveReferences(); err != nil {
		return nil, err
	}
	_, err := c.seq.Sequence(&m.out, 0)
	return m.out.Changes, err
}

// isSubset reports whether every foreign key in the first list is also in the second.
func isSubset(subset, all []*schema.ForeignKey) bool {
	return !slices.ContainsFunc(subset, func(fk *schema.ForeignKey) bool {
		return !slices.ContainsFunc(all, func(g *schema.ForeignKey) bool {
			return fk.Field == g.Field && fk.From.Number == g.From.Number && fk.To.Number == g.To.Number &&
				fk.HideChild == g.HideChild && fk.Since == g.Since && fk.Unindexed == g.Unindexed
		})
	})
}

// markAffected queues in v.open the documents of a collection whose visibility may depend on references: those that a reference now hides
// or keeps visible, and those with a parent that is not visible, together with that parent. It evicts the other documents that it reads
// from the cache v.nodes, to bound memory.
func (v *visibility) markAffected(coll *schema.Collection) error {
	return v.core.eachRecord(coll.Number, func(storeKey, record []byte) error {
		affected := isOverruled(record)
		if !affected && (codec.RecordHidden(record) || len(coll.References) == 0) {
			return nil
		}
		n, err := v.node(coll, string(storeKey[documentKeyOffset:]))
		if err != nil {
			return err
		}
		for _, fk := range coll.References {
			key, ok := fk.Target(n.value)
			if !ok {
				continue
			}
			parent, err := v.node(fk.To, key)
			if err != nil {
				return err
			}
			if !parent.shown {
				affected = true
				v.openNode(parent)
			} else if !parent.opened && parent != n { // a second node of n would count its change twice
				delete(v.nodes, string(parent.dkey))
			}
		}
		if affected {
			v.openNode(n)
		} else {
			delete(v.nodes, string(storeKey))
		}
		return nil
	})
}

package fabric

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/value"
)

// A reference is a foreign key from a child document to its parent. If one location removes a parent while another adds a child, the merge
// hides the child or keeps showing the parent (schema.Reference.HideChild). References therefore decide the visibility of documents.

// referenceDeclaration validates a write of a schema document, the stored definition of a collection, against the references.
type referenceDeclaration struct {
	core  *Core
	p     *Prepared
	write *Write
	coll  *schema.Collection // the existing collection, or the one that the write creates
}

// declareReferences runs a referenceDeclaration for w. References are stored among the collection's constraints (promises).
// declareReferences sets Since in new references to the time of their declaration: parents that were removed before then stay
// removed.
func (ps *Promises) declareReferences(p *Prepared, w *Write) error {
	d := referenceDeclaration{core: ps.core, p: p, write: w}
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
		return d.checkDrop()
	}
	if err := d.checkExpiry(); err != nil {
		return err
	}
	extra, _ := w.Document.Get("extra")
	text, declares := extra.Get(schema.ExtraPromises)
	if !declares {
		return nil
	}
	promises := schema.PromisesOf(map[string]string{schema.ExtraPromises: text.Str()})
	if promises.Strong() && len(d.coll.ReferencedBy) > 0 { // strong documents are linearizable: only one location at a time may write each
		return d.refuse("%s refers to it, and references to strong documents are not possible yet", d.coll.ReferencedBy[0].Name())
	}
	if err := d.setSince(&promises); err != nil {
		return err
	}
	w.Document = withMember(w.Document, "extra", withMember(extra, schema.ExtraPromises, value.String(promises.Text())))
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
	for _, f := range d.coll.ReferencedBy {
		if f.From != d.coll {
			return failure(StillReferenced, "%s refers to this collection: drop %s first, or take the reference out of its invariants", f.Name(), f.From.Name).in(d.coll.Name, "")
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
		for _, f := range slices.Concat(d.coll.ReferencedBy, d.coll.References) {
			if f.To == d.coll || !f.HideChild {
				return d.refuse("documents cannot expire here, because of the reference %s: %s", f.Name(), expiryHelp)
			}
		}
	}
	return nil
}

const expiryHelp = "those that others refer to must not expire, and those that refer to others may do so only with onConflict child"

// setSince validates the new references and sets the time since which they hold.
func (d *referenceDeclaration) setSince(promises *schema.Promises) error {
	var newKeys []*schema.ForeignKey
	for i := range promises.Reference {
		r := &promises.Reference[i]
		if at := slices.IndexFunc(d.coll.Promises.Reference, r.Same); at >= 0 {
			r.Since = d.coll.Promises.Reference[at].Since
			continue
		}
		f, err := d.checkParent(r)
		if err != nil {
			return err
		}
		if x, taken := d.coll.IndexNamed(schema.ReferenceIndex(r.Field)); taken && !x.Reference {
			return d.refuse("the index %s has the name that the index of the reference %s gets: drop it first", x.Name, r.Field)
		}
		if at := slices.IndexFunc(promises.Reference, r.Clashes); at >= 0 {
			return d.refuse("invariants.reference: %s and %s both need an index named %s: rename one of the fields, or declare only one of the references",
				r.Field, promises.Reference[at].Field, schema.ReferenceIndex(r.Field))
		}
		if d.write.Op == Insert {
			continue // a new collection has no earlier references
		}
		// Since must be later than all commits before the declaration. So make this commit conflict with every concurrent one, and
		// take the later of the clock and the time up to which this location has declared its log complete.
		d.p.alone = true
		r.Since = max(d.p.seen.now, clock.Time(d.core.vouched.Load()))
		if r.HideChild {
			newKeys = append(newKeys, f)
		}
	}
	if len(newKeys) == 0 {
		return nil
	}
	return d.checkExisting(newKeys)
}

// checkParent checks the conditions on both collections of a reference that checkReferences does not cover.
func (d *referenceDeclaration) checkParent(r *schema.Reference) (*schema.ForeignKey, error) {
	to, ok := d.p.schema.Collection(r.Collection)
	if r.Collection == d.coll.Name || !ok {
		to = d.coll
	}
	switch {
	case to.Promises.Strong():
		return nil, d.refuse("invariants.reference: %s refers to %s, whose documents are strong: that is not possible yet", r.Field, to.Name)
	case to.Expiring() || !r.HideChild && d.coll.Expiring():
		return nil, d.refuse("invariants.reference: %s: %s", r.Field, expiryHelp)
	}
	return r.Between(d.coll, to)
}

// checkExisting refuses references that would hide existing documents whose parents are missing.
func (d *referenceDeclaration) checkExisting(newKeys []*schema.ForeignKey) error {
	visit := func(dkey, record []byte) error {
		if codec.RecordHidden(record) {
			return nil
		}
		doc, err := value.Parse(codec.RecordText(record), storedLimits)
		if err != nil {
			return corrupt(dkey, err)
		}
		for _, f := range newKeys {
			if f.Value(doc).IsNull() {
				continue
			}
			var parent []byte
			key, ok := f.Target(doc)
			if ok {
				if parent, err = d.core.get(d.p, d.core.keys.Document(nil, f.To.Number, key)); err != nil {
					return err
				}
			}
			if parent == nil || codec.RecordHidden(parent) {
				return failure(ReferenceMissing, "%s is %.100s here, and %s has no such document: change this document first, then declare the reference again", f.Name(), f.Value(doc), f.To.Name).
					in(d.coll.Name, string(dkey[layout.PrefixLen+5:])) // 5: the byte of the key space and the collection's number
			}
		}
		return nil
	}
	if d.p.inOrder { // under the sequencer's lock, the scan includes the open group commit
		return d.core.eachRecord(d.coll.Number, visit)
	}
	space := d.core.keys.DocumentSpace(d.coll.Number)
	return each(d.core.db, space, layout.End(space), visit)
}

// checkTruncatable refuses to empty a collection while documents of other collections refer to it.
func checkTruncatable(c *Core, coll *schema.Collection) error {
	v := newVisibility(c, c.current, nil, true)
	for _, f := range coll.ReferencedBy {
		if f.Unindexed {
			return unindexedReferenceError(f).in(coll.Name, "")
		}
		if f.From.Number == coll.Number {
			continue
		}
		// Look for one referring document: in the reference's index, and then among the writes of the open group commit, which
		// the index does not show yet.
		first := ""
		check := func(child string) (bool, error) {
			n, err := v.node(f.From, child)
			if err != nil {
				return false, err
			}
			if _, refers := f.Target(n.value); n.stored && refers {
				first = child
			}
			return first == "", nil
		}
		if err := v.scan(f, c.keys.IndexSpace(nil, f.Index.Number), check); err != nil {
			return err
		}
		for parent, children := range c.links.referring {
			if first == "" && bytes.HasPrefix([]byte(parent), c.keys.DocumentSpace(coll.Number)) {
				for _, child := range children {
					if _, err := check(child[layout.PrefixLen+5:]); err != nil {
						return err
					}
				}
			}
		}
		if first != "" {
			return failure(StillReferenced, "%s/%s refers to a document of this collection by %s: empty %s first", f.From.Name, first, f.Name(), f.From.Name).in(coll.Name, "")
		}
	}
	return nil
}

// fillReferences fills the indexes of newly declared references in the open group commit, because the next commit needs them
// to decide visibility.
func (ps *Promises) fillReferences(touched []*schema.Collection) error {
	c := ps.core
	for _, coll := range touched {
		for _, f := range coll.References {
			if f.Index.Ready || c.outdated(coll, f.Index) { // entries in an older format must be deleted first
				continue
			}
			work := sequencer.Prepared{Quiet: true, Snapshot: c.seq.Number()} // Quiet: the commit makes no log entry
			if err := c.eachRecord(coll.Number, indexBuild{c, f.Index, &work}.add); err != nil {
				return err
			}
			// Mark the index as complete. Its entries can be read only once the group is stored, so list it in links.filled, which
			// makes lookups scan the documents until then.
			c.numbers.setIndex(indexID(coll.Identity(), f.Index.Name), indexNumber{f.Index.Number, index.Version(f.Index.Type)})
			f.Index.Ready = true
			if c.links.filled == nil {
				c.links.filled = map[uint32]bool{}
			}
			c.links.filled[f.Index.Number] = true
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
	var v *visibility
	for _, after := range touched {
		before, ok := old.Identified(after.Identity())
		if !ok || isSubset(before.ReferencedBy, after.ReferencedBy) && isSubset(before.References, after.References) && isSubset(after.References, before.References) {
			continue // a new incoming reference changes no document by itself
		}
		if !after.Retains() { // references do not keep its removed documents visible
			c.deleteSpace(layout.Number(c.keys.Space(nil, layout.Hidden), after.Number))
		}
		if v == nil {
			v = newVisibility(c, c.current, nil, true)
		}
		if err := v.markAffected(after); err != nil {
			return err
		}
	}
	if v == nil || len(v.open) == 0 { // v.open lists the documents whose visibility must be recomputed
		return nil
	}
	// Store the new visibility through the code that merges remote writes, but without a log entry.
	m := merging{core: c, wallMs: c.seq.Clock().Now().Millis(), visibility: v}
	m.out.Quiet, m.out.Snapshot = true, c.seq.Number()
	if err := m.resolveReferences(); err != nil {
		return err
	}
	changes := m.out.Changes
	if _, err := c.seq.Sequence(&m.out, 0); err != nil {
		return err
	}
	c.seq.Amend(changes) // adds them to the changelog of the last transaction
	return nil
}

// isSubset reports whether every foreign key in the first list is also in the second.
func isSubset(subset, all []*schema.ForeignKey) bool {
	return !slices.ContainsFunc(subset, func(f *schema.ForeignKey) bool {
		return !slices.ContainsFunc(all, func(g *schema.ForeignKey) bool {
			return f.Field == g.Field && f.From.Number == g.From.Number && f.To.Number == g.To.Number && f.HideChild == g.HideChild && f.Since == g.Since
		})
	})
}

// markAffected queues for recomputation (openNode) the documents of a collection whose visibility may depend on references:
// those that a reference now hides or keeps visible, and those with a parent that is not visible, together with that parent.
// It evicts the other documents that it reads from the cache v.nodes, to bound memory.
func (v *visibility) markAffected(coll *schema.Collection) error {
	return v.core.eachRecord(coll.Number, func(dkey, record []byte) error {
		overruled := codec.RecordRetained(record) || codec.RecordOrphaned(record) // a reference keeps it visible or hides it
		if !overruled && (codec.RecordHidden(record) || len(coll.References) == 0) {
			return nil
		}
		n, err := v.node(coll, string(dkey[layout.PrefixLen+5:]))
		if err != nil {
			return err
		}
		for _, f := range coll.References {
			key, ok := f.Target(n.value)
			if !ok {
				continue
			}
			parent, err := v.node(f.To, key)
			if err != nil {
				return err
			}
			if !parent.shown {
				overruled = true
				v.openNode(parent)
			} else if !parent.opened {
				delete(v.nodes, string(parent.dkey))
			}
		}
		if overruled {
			v.openNode(n)
		} else {
			delete(v.nodes, string(dkey))
		}
		return nil
	})
}

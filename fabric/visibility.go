package fabric

import (
	"bytes"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/index"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// visibility keeps foreign keys intact when one location removes a document while another adds a reference to it. It does so by
// deciding which documents are visible. The result depends only on the merged documents, so it is the same at every location.
//
// A child, such as an order, refers to a parent, such as its customer. ForeignKey.HideChild selects one of two rules.
//
// Parent rule: a removed document stays visible ("retained") while a visible document refers to it. Removed documents in a
// cycle do not retain each other.
//
// Child rule: a document whose parent is hidden is hidden too ("orphaned"). Documents in a cycle stay visible.
//
// The caller adds the written documents and calls decide, which follows references only from documents whose visibility
// changes.
type visibility struct {
	core       *Core
	get        func(dkey []byte) ([]byte, error) // the present record of a document
	recordRead func(hash uint64)                 // adds to the read set for conflict detection; nil where no commit can intervene
	inOrder    bool                              // reads include the pending group commit (writes not yet in the store)
	nodes      map[string]*visibilityNode
	// open lists the nodes whose visibility may change. referring indexes the same nodes by the store key of their parents.
	open      []*visibilityNode
	referring map[string][]*visibilityNode
}

// visibilityNode is a document under evaluation. From the embedded struct it uses dkey (the store key), old (the stored record),
// value (the content, visible or not) and stored (whether the document was visible before).
type visibilityNode struct {
	*writing
	doc            *crdt.Document  // the merged state; nil if the record is up to date
	written        bool            // it was added, not reached through a reference
	alive          bool            // it exists according to its own merged writes, before the rules apply
	shown          bool            // it is visible under the rules
	opened         bool            // it is in visibility.open
	childRuleDone  bool            // the child rule was applied to its referrers
	parentRuleDone bool            // the parent rule was applied to it
	retainedBy     *visibilityNode // a visible referrer, if the parent rule shows it
}

func newVisibility(c *Core, get func([]byte) ([]byte, error), recordRead func(uint64), inOrder bool) *visibility {
	return &visibility{core: c, get: get, recordRead: recordRead, inOrder: inOrder, nodes: map[string]*visibilityNode{}, referring: map[string][]*visibilityNode{}}
}

// add adds a document that was written. doc may be nil if d already holds the new state.
func (v *visibility) add(d *writing, doc *crdt.Document) {
	n := v.nodes[string(d.dkey)]
	if n == nil {
		n = &visibilityNode{writing: d, written: true}
		v.nodes[string(d.dkey)] = n
		v.open = append(v.open, n)
	}
	if n.doc, n.alive = doc, d.exists; doc != nil {
		n.alive, n.value = doc.Exists(), doc.HiddenView(d.collection.CRDT)
	}
	v.indexReferences(n)
}

// openNode adds a node to v.open, so that its visibility is decided again.
func (v *visibility) openNode(n *visibilityNode) {
	if !n.opened {
		v.open = append(v.open, n)
		v.indexReferences(n)
	}
}

// indexReferences records the references of an open node, and assumes that it is visible if it exists.
func (v *visibility) indexReferences(n *visibilityNode) {
	n.opened, n.shown = true, n.alive
	for _, f := range n.collection.References {
		if key, ok := f.Target(n.value); ok {
			parent := string(v.core.keys.Document(nil, f.To.Number, key))
			v.referring[parent] = append(v.referring[parent], n)
		}
	}
}

// node returns the node of a document, and reads the document on first use.
func (v *visibility) node(coll *schema.Collection, key string) (*visibilityNode, error) {
	dkey := v.core.keys.Document(nil, coll.Number, key)
	if n := v.nodes[string(dkey)]; n != nil {
		return n, nil
	}
	record, err := v.get(dkey)
	if err != nil {
		return nil, err
	}
	if v.recordRead != nil {
		v.recordRead(guard(dkey)) // guard hashes the key for conflict detection
	}
	n := &visibilityNode{writing: &writing{collection: coll, key: key, dkey: dkey}}
	if err := n.before(record); err != nil { // loads the stored state
		return nil, err
	}
	n.shown = n.stored
	n.alive = n.stored && !codec.RecordRetained(record) || codec.RecordOrphaned(record)
	if n.value = n.oldValue; record != nil && !n.stored {
		if n.value, err = value.Parse(codec.RecordText(record), storedLimits); err != nil {
			return nil, corrupt(dkey, err)
		}
	}
	v.nodes[string(dkey)] = n
	return n, nil
}

// decide applies the rules. Afterwards the field shown is valid in every open node.
func (v *visibility) decide() error {
	if err := v.applyChildRule(); err != nil {
		return err
	}
	return v.applyParentRule()
}

// applyChildRule first assumes that every candidate is visible, then hides those without a parent until nothing changes.
func (v *visibility) applyChildRule() error {
	// A document that appears may bring back its orphaned children, so they become candidates too.
	for i := 0; i < len(v.open); i++ {
		if n := v.open[i]; n.alive && !n.stored {
			if err := v.eachChild(n, layout.Orphans, v.openNode); err != nil {
				return err
			}
		}
	}
	queue := append([]*visibilityNode(nil), v.open...)
	requeue := func(n *visibilityNode) {
		v.openNode(n)
		queue = append(queue, n)
	}
	for len(queue) > 0 {
		n := queue[len(queue)-1]
		queue = queue[:len(queue)-1]
		if n.shown {
			allShown, err := v.parentsShown(n)
			if err != nil {
				return err
			}
			if allShown {
				continue
			}
			n.shown = false
		}
		if !n.childRuleDone {
			n.childRuleDone = true
			if err := v.eachChild(n, layout.Indexes, requeue); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachChild visits the existing documents that refer to n under the child rule. space is as in eachReferrer.
func (v *visibility) eachChild(n *visibilityNode, space byte, visit func(*visibilityNode)) error {
	for _, f := range n.collection.ReferencedBy {
		if !f.Hides() {
			continue
		}
		if err := v.eachReferrer(f, n.key, space, func(child *visibilityNode) bool {
			if child.alive {
				visit(child)
			}
			return true
		}); err != nil {
			return err
		}
	}
	return nil
}

// parentsShown reports whether all parents that a document needs under the child rule are visible.
func (v *visibility) parentsShown(n *visibilityNode) (bool, error) {
	for _, f := range n.collection.References {
		key, ok := f.Target(n.value)
		if !f.Hides() || !ok {
			continue
		}
		if n.stored && v.nodes[string(v.core.keys.Document(nil, f.To.Number, key))] == nil && value.Identical(f.Value(n.oldValue), f.Value(n.value)) {
			continue // it was visible with this parent, which has not changed
		}
		parent, err := v.node(f.To, key)
		if err != nil || !parent.shown {
			return false, err
		}
	}
	return true, nil
}

// applyParentRule first assumes that every removed candidate is hidden, then shows those with a visible referrer until nothing
// changes.
func (v *visibility) applyParentRule() error {
	var queue []*visibilityNode
	for i := 0; i < len(v.open); i++ { // the loop also covers nodes that it opens
		n := v.open[i]
		if !n.alive && !n.parentRuleDone && n.collection.RetainsReferenced() {
			n.parentRuleDone, n.shown = true, false
			queue = append(queue, n)
		}
		if err := v.eachParent(n, func(parent *visibilityNode) {
			if !parent.alive && parent.old != nil {
				v.openNode(parent)
			}
		}); err != nil {
			return err
		}
	}
	for len(queue) > 0 {
		n := queue[len(queue)-1]
		queue = queue[:len(queue)-1]
		if n.shown {
			continue
		}
		var err error
		if n.shown, err = v.isRetained(n); err != nil {
			return err
		}
		if !n.shown {
			continue
		}
		if err := v.eachParent(n, func(parent *visibilityNode) {
			if parent.parentRuleDone && !parent.shown {
				queue = append(queue, parent)
			}
		}); err != nil {
			return err
		}
	}
	return nil
}

// eachParent visits the documents that n refers to, or referred to before, under the parent rule.
func (v *visibility) eachParent(n *visibilityNode, visit func(*visibilityNode)) error {
	for _, f := range n.collection.References {
		if f.HideChild {
			continue
		}
		newParent, refers := f.Target(n.value)
		oldParent, referred := f.Target(n.oldValue)
		referred = referred && n.stored
		if n.alive && n.shown && referred && refers && newParent == oldParent && !f.From.Expiring() {
			continue // nothing changes for its parent
		}
		for _, side := range [...]struct {
			key string
			ok  bool
		}{{newParent, refers}, {oldParent, referred && (!refers || oldParent != newParent)}} {
			if !side.ok {
				continue
			}
			parent, err := v.node(f.To, side.key)
			if err != nil {
				return err
			}
			visit(parent)
		}
	}
	return nil
}

// isRetained reports whether a visible document refers to the removed n, through a foreign key that was declared before the removal.
// A document that had expired by then does not count, because some locations may have purged it.
func (v *visibility) isRetained(n *visibilityNode) (held bool, err error) {
	removed, err := n.removalStamp()
	for _, f := range n.collection.ReferencedBy {
		if err != nil || held {
			return held, err
		}
		if f.HideChild || removed.Time <= f.Since {
			continue
		}
		err = v.eachReferrer(f, n.key, layout.Indexes, func(child *visibilityNode) bool {
			if held = child.shown && !child.hasExpiredBy(removed); held {
				n.retainedBy = child
			}
			return !held
		})
	}
	return held, err
}

// removalStamp returns the stamp of the document's removal, or zero if that has been discarded.
func (n *visibilityNode) removalStamp() (clock.Stamp, error) {
	doc := n.doc
	if doc == nil {
		if n.old == nil {
			return clock.Stamp{}, nil
		}
		var err error
		if doc, err = codec.DecodeDocument(n.old); err != nil {
			return clock.Stamp{}, corrupt(n.dkey, err)
		}
	}
	return doc.RemovedAt(), nil
}

// eachReferrer visits the documents that refer to a key through a foreign key, until visit returns false. It covers the nodes
// in v.open and the stored entries of one key space: Indexes for visible documents, or Orphans for orphaned ones.
func (v *visibility) eachReferrer(f *schema.ForeignKey, key string, space byte, visit func(*visibilityNode) bool) error {
	parent := v.core.keys.Document(nil, f.To.Number, key)
	refers := func(n *visibilityNode) bool {
		to, ok := f.Target(n.value)
		return ok && to == key && n.collection.Number == f.From.Number
	}
	for i := 0; i < len(v.referring[string(parent)]); i++ {
		if n := v.referring[string(parent)][i]; refers(n) && !visit(n) {
			return nil
		}
	}
	more := true
	visitChild := func(child string) error {
		n, err := v.node(f.From, child)
		if err == nil && !n.opened && refers(n) && n.stored == (space == layout.Indexes) {
			more = visit(n)
		}
		return err
	}
	// The stored indexes lack the references that the pending group commit has written, so those come from memory (core.links).
	if v.inOrder {
		for _, dkey := range v.core.links.referring[string(parent)] {
			if child := []byte(dkey); more && bytes.HasPrefix(child, v.core.keys.DocumentSpace(f.From.Number)) {
				// The document's key follows the fabric's prefix, 1 byte for the key space and 4 for the collection.
				if err := visitChild(string(child[layout.PrefixLen+5:])); err != nil {
					return err
				}
			}
		}
		if more && v.core.links.filled[f.Index.Number] { // the pending group commit has built this index, so scan the documents instead
			return v.core.eachRecord(f.From.Number, func(dkey, _ []byte) error {
				if !more {
					return nil
				}
				return visitChild(string(dkey[layout.PrefixLen+5:]))
			})
		}
	}
	for _, form := range f.ReferenceValues(key) { // a reference holds the parent's key or its id
		prefix := value.AppendKey(layout.Number(v.core.keys.Space(nil, space), f.Index.Number), form)
		if v.recordRead != nil {
			v.recordRead(guard(prefix))
		}
		if !more {
			return nil
		}
		if err := v.scan(f, prefix, func(child string) (bool, error) {
			err := visitChild(child)
			return more, err
		}); err != nil {
			return err
		}
	}
	return nil
}

// scan visits the document keys of the index entries that begin with a prefix.
func (v *visibility) scan(f *schema.ForeignKey, prefix []byte, visit func(key string) (more bool, err error)) error {
	if v.inOrder && slices.Contains(v.core.links.truncated, f.From.Number) {
		return nil
	}
	it, err := v.core.db.Scan(prefix, layout.End(prefix))
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	for it.Next() {
		key, err := index.Key(f.Index, it.Key()[layout.PrefixLen+5:])
		if err != nil {
			return corrupt(it.Key(), err)
		}
		if more, err := visit(key); !more || err != nil {
			return err
		}
	}
	return it.Err()
}

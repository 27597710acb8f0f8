package fabric

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// A removal that one location has acknowledged alone can be undone by what another did concurrently: an update, a new child, or the
// declaration of a reference. No register loses a write then, so the merge of the document finds no conflict. This file records them.

// The values of ConflictRecord.Reason.
const (
	reasonReferenced = "referenced" // a removal has no effect while a document refers to the removed one
	reasonRevived    = "revived"    // a document is back without a unique value, which its removal had freed
)

func removesDocument(op crdt.Op) bool { return op.Kind == crdt.OpUnset && len(op.Path) == 0 }

// reportRetained records the removal of a document that a reference begins to retain. The kept side has the stamp of a referrer.
func (m *merging) reportRetained(n *visibilityNode) error {
	if !n.shown || n.retainedBy == nil || codec.RecordRetained(n.old) {
		return nil
	}
	removed, err := n.removalStamp()
	if err != nil {
		return err
	}
	kept := ConflictSide{Value: n.value, Present: true}
	if child := n.retainedBy; child.doc != nil {
		kept.Stamp = child.doc.Touched()
	} else {
		kept.Stamp, _ = codec.RecordRev(child.old)
	}
	m.conflict(ConflictRecord{Collection: n.collection.Name, Key: n.key, Reason: reasonReferenced, At: m.wallMs, Kept: kept, Lost: ConflictSide{Stamp: removed}})
	return nil
}

// keepFreedValues has a document remember the fields that the operations unset before they remove it, which are its unique values.
// It reports whether there are such operations.
func keepFreedValues(doc *crdt.Document, ops []crdt.Op) bool {
	if len(ops) < 2 || !slices.ContainsFunc(ops, removesDocument) {
		return false
	}
	for _, op := range ops {
		if op.Kind == crdt.OpUnset && len(op.Path) > 0 {
			doc.KeepFreed(op.Path)
		}
	}
	return true
}

// freedValues returns the records of the unique values that a visible document has lost to a removal. It cannot get them back, because
// another document may have them by now. A record belongs at the stamp of its kept side, the removal: the value may be weeks old, and a
// reader of the feed would not go back that far.
func freedValues(d *writing, doc *crdt.Document, wallMs int64) (records []ConflictRecord) {
	freed, written := doc.Freed()
	for _, field := range freed {
		path, err := value.ParsePath(field.Name)
		if err != nil || !valueAt(d.value, path).IsNull() {
			continue
		}
		removed := cmp.Or(registerStamp(doc.Root(), path), doc.Touched())
		records = append(records, ConflictRecord{Collection: d.collection.Name, Key: d.key, Path: field.Name, Reason: reasonRevived, At: wallMs,
			Kept: ConflictSide{Stamp: removed}, Lost: ConflictSide{Value: field.Value, Present: true, Stamp: cmp.Or(written, removed)}})
	}
	return records
}

// freedValues returns those records for a stored document whose visibility references have just flipped.
func (n *visibilityNode) freedValues(wallMs int64) ([]ConflictRecord, error) {
	if !n.shown || n.alive {
		return nil, nil
	}
	doc, err := codec.DecodeDocument(n.old)
	if err != nil {
		return nil, corrupt(n.dkey, err)
	}
	return freedValues(n.writing, doc, wallMs), nil
}

// reportFreedValues stores records of freedValues.
func (m *merging) reportFreedValues(records []ConflictRecord) {
	for _, r := range records {
		m.conflictAt(r.Kept.Stamp, r)
	}
}

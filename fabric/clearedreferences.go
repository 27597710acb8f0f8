package fabric

import (
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// A truncation sets references to null where no order of removals satisfies them. An interruption can leave those documents behind, so
// the transaction that clears a reference keeps its value in a conflict record. Like the document's history, the record belongs to the
// data subject of that document.

const reasonTruncated = "truncated"

// clearedReference returns the record for a reference that a truncation sets to null.
func clearedReference(fk *schema.ForeignKey, child Document) ConflictRecord {
	path, _, _ := schema.FieldPath(fk.Field) // the declaration has checked it
	was, _ := value.Lazy(child.Text).At(path)
	return ConflictRecord{Collection: fk.From.Name, Key: child.Key, Path: path.String(), Reason: reasonTruncated,
		Kept: ConflictSide{Value: value.Null(), Present: true}, Lost: ConflictSide{Value: value.Lazy(value.AppendJSON(nil, was)), Present: true, Stamp: child.Stamp}}
}

// sharesClearedReferences reports whether the records go into the log. Otherwise only the location that clears the references has them.
func sharesClearedReferences(c *Core, coll *Collection) bool {
	return !coll.Local && c.promises.fabric != nil
}

// clearedFilter finds the records of cleared references whose document is gone or has a value again. Listings skip those, or a finished
// truncation would bury the other conflicts.
type clearedFilter struct {
	core *Core
	view *View // nil until a record needs it
}

func (f *clearedFilter) close() {
	if f.view != nil {
		_ = f.view.Close() // it was only read
	}
}

func (f *clearedFilter) isObsolete(r *ConflictRecord) (bool, error) {
	if r.Reason != reasonTruncated {
		return false, nil
	}
	if f.view == nil {
		f.view = f.core.NewView(r.At)
	}
	path, err := value.ParsePath(r.Path)
	if _, exists := f.view.Collection(r.Collection); !exists || err != nil {
		return true, err
	}
	doc, found, err := f.view.Get(r.Collection, r.Key)
	if !found || err != nil {
		return true, err
	}
	now, has := value.Lazy(doc.Text).At(path)
	return !has || !now.IsNull(), nil
}

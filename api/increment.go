package api

import (
	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/value"
)

func misplacedIncrement() error {
	return Fail(BadParameter, "overwriteMode=increment is an option of inserts: insert the amounts with the _key of their document")
}

// incrementRestricted turns an increment into an update or insert, because row and field rules judge the resulting document. The sums
// come from what the caller sees: the insert fails on a hidden document, and the update on a hidden field.
func (j *joined) incrementRestricted(w fabric.Write) (WriteReply, error) {
	coll, ok := j.state.Tx().View().Collection(w.Collection)
	if !ok {
		return WriteReply{}, Fail(CollectionNotFound, "%s", quote(w.Collection))
	}
	current := value.Null()
	if w.Key != "" && j.rights.Collection(w.Collection).Right().Has(policy.Read) {
		j.state.Tx().Target(w.Collection, w.Key)
		doc, found, err := j.get(w.Collection, w.Key)
		if err != nil {
			return WriteReply{}, err
		}
		if found {
			current = value.Lazy(doc.Text)
		}
	}
	if err := w.ResolveIncrement(coll, current); err != nil {
		return WriteReply{}, err
	}
	if current.IsNull() {
		if w.IfRev != "" {
			return WriteReply{}, Fail(RevisionConflict, "document %s does not exist, so it does not have revision %s", quote(w.Key), quote(w.IfRev))
		}
		w.Op, w.Document = fabric.Insert, value.MergePatch(value.Object(), w.Document, w.KeepNull, true)
	} else {
		w.Op = fabric.Update
	}
	return j.writeRestricted(&w)
}

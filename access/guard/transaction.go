package guard

import (
	"context"
	"errors"
	"fmt"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/value"
)

// transaction is one as a caller sees it.
type transaction struct {
	snapshot
	inner rows.Transaction
}

func begun(inner rows.Transaction, r *policy.Rights) *transaction {
	return &transaction{snapshot: snapshot{inner: inner, rights: r}, inner: inner}
}

// Unwrap is the transaction that is shown.
func (t *transaction) Unwrap() rows.Transaction { return t.inner }

// Commit implements rows.Transaction.
func (t *transaction) Commit(ctx context.Context, c rows.CommitOptions) error {
	return t.told(t.inner.Commit(ctx, c))
}

// Revise implements rows.Transaction.
func (t *transaction) Revise(text []byte) []byte { return t.inner.Revise(text) }

// Again implements rows.Transaction.
func (t *transaction) Again(ctx context.Context) (rows.Transaction, error) {
	inner, err := t.inner.Again(ctx)
	if err != nil {
		return nil, err
	}
	return begun(inner, t.rights), nil
}

// Write implements rows.Transaction.
func (t *transaction) Write(w rows.Write) (rows.Written, error) {
	p := t.of(w.Collection.Name)
	if !p.Right().Has(policy.Write) {
		return rows.Written{}, policy.Missing(policy.Write, w.Collection.Name)
	}
	if p.Whole() || w.Collection.Stream && p.WritesAll() {
		done, err := t.inner.Write(w)
		return done, t.told(err)
	}
	if w.Collection.Stream {
		return rows.Written{}, &policy.Denied{Missing: policy.Write, Text: "publishing needs the right to write all of the stream " + w.Collection.Name}
	}
	w, err := t.allowed(p, w)
	if err != nil {
		return rows.Written{}, about(err, w.Collection)
	}
	done, err := t.inner.Write(w)
	if err != nil || w.Untold {
		return rows.Written{Key: done.Key}, t.told(err)
	}
	return rows.Written{Key: done.Key, Old: shown(p, done.Old), New: shown(p, done.New)}, nil
}

// shown is what a reply has of a document: of one that the caller does not see, what it is called.
func shown(p *policy.Collection, doc value.Value) value.Value {
	if doc.IsNull() {
		return doc
	}
	if seen, ok := p.Show(doc); ok && p.Right().Has(policy.Read) {
		return seen
	}
	out := value.Object()
	for _, name := range []string{"_id", "_key", "_rev"} {
		if v, ok := doc.Get(name); ok {
			out = out.With(name, v)
		}
	}
	return out
}

// about names the collection in an error of the rights.
func about(err error, c *rows.Collection) error {
	var d *policy.Denied
	if errors.As(err, &d) {
		return &policy.Denied{Missing: d.Missing, Text: d.Text + " (collection " + c.Name + ")"}
	}
	return err
}

// allowed checks a write and gives the one to do: the whole document that is to be there, so that this is what was checked.
func (t *transaction) allowed(p *policy.Collection, w rows.Write) (rows.Write, error) {
	key := w.Key
	if key == "" {
		named, _ := w.Document.Get("_key")
		key = named.Str()
	}
	if w.Op == rows.Insert || key == "" {
		return w, p.Change(value.Null(), identified(w.Document, w.Collection, key))
	}
	upsert := w.Op == rows.Overwrite || w.Op == rows.Merge
	if !upsert && !p.Right().Has(policy.Read) {
		return w, &policy.Denied{Missing: policy.Read, Text: "without the right to read, documents can only be inserted"}
	}
	t.inner.Target(w.Collection, key)
	row, found, err := t.inner.Get(w.Collection, key)
	if err != nil {
		return w, err
	}
	if !found && upsert {
		return w, p.Change(value.Null(), identified(w.Document, w.Collection, key))
	}
	seen := row
	if found {
		found = false
		if p.Right().Has(policy.Read) {
			seen, found = p.ShowStored(&row)
		}
		if !found && upsert {
			return w, &fabric.Error{Code: fabric.KeyExists, Index: -1, Collection: w.Collection.Name, Key: key, Message: fmt.Sprintf("a document with key %q exists already", key)}
		}
	}
	if !found {
		return w, &fabric.Error{Code: fabric.NotFound, Index: -1, Collection: w.Collection.Name, Key: key, Message: fmt.Sprintf("document %q does not exist", key)}
	}
	if w.IfRev != "" {
		if rev := rows.FormatRev(seen.Stamp, seen.Hash); rev != w.IfRev {
			return w, &fabric.Error{Code: fabric.RevConflict, Index: -1, Collection: w.Collection.Name, Key: key, Rev: rev,
				Message: fmt.Sprintf("the document has revision %s, not %s", rev, w.IfRev)}
		}
		w.IfRev = "" // the transaction notes what it has read
	}
	w.Key = key
	return replaced(p, w, &row, &seen)
}

// replaced checks a write of a document that is there and seen.
func replaced(p *policy.Collection, w rows.Write, row, seen *rows.Row) (rows.Write, error) {
	old := identified(value.Lazy(row.Text), w.Collection, w.Key)
	if w.Op == rows.Remove {
		return w, p.Change(old, value.Null())
	}
	next := w.Document.Without("_id").Without("_key").Without("_rev")
	if w.Op == rows.Update || w.Op == rows.Merge {
		next = value.MergePatch(value.Lazy(seen.Text), next, w.KeepNull, w.MergeObjects)
	}
	next, err := p.Keep(old, next)
	if err != nil {
		return w, err
	}
	w.Op, w.Document = rows.Replace, next
	return w, p.Change(old, identified(next, w.Collection, w.Key))
}

// identified is a document with its _id and _key, where it has one.
func identified(doc value.Value, c *rows.Collection, key string) value.Value {
	if key == "" {
		return doc
	}
	return doc.With("_key", value.String(key)).With("_id", value.String(c.Name+"/"+key))
}

// told is an error of the store without what it says of documents that the caller may not see.
func (t *transaction) told(err error) error {
	if err == nil {
		return nil
	}
	for _, c := range t.inner.Collections() {
		if !t.rights.Collection(c.Name).SeesAll() {
			return Untold(err)
		}
	}
	return err
}

// Untold is an error of a fabric without what it says of documents and declarations.
func Untold(err error) error {
	var e *fabric.Error
	if !errors.As(err, &e) {
		return err
	}
	if e.Code == fabric.RightsUnreachable { // the copy keeps the cause, which says whether an outage is known
		out := *e
		out.Message = "nothing was written: a location that decides about a counter did not answer"
		return &out
	}
	text := map[fabric.Code]string{
		fabric.UniqueViolated:   "another document has the same value in a unique index",
		fabric.ReferenceMissing: "it refers to a document that does not exist",
		fabric.StillReferenced:  "other documents refer to it: remove or change them first, or in the same transaction",
		fabric.SchemaViolated:   "the document does not fit the schema of the collection",
		fabric.SchemaInvalid:    "the document does not fit the schema of the collection",
		fabric.InvariantBroken:  "the document would break an invariant of the collection",
		fabric.OutOfBounds:      "a counter would leave its bounds",
		fabric.Conflict:         "what the transaction read was changed by another one",
	}[e.Code]
	switch {
	case text == "":
		return err
	case e.Code == fabric.Conflict: // it would name what was read, which may be a document that the caller does not see
		return &fabric.Error{Code: e.Code, Message: text, Index: e.Index}
	}
	return &fabric.Error{Code: e.Code, Message: text, Index: e.Index, Collection: e.Collection, Key: e.Key}
}

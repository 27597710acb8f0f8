package fabric

import (
	"slices"

	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/schema"
	"github.com/selvedge-db/selvedge/value"
)

// increments is what a transaction remembers of its increments of one document.
type increments struct {
	incremented []value.Path // the counters
	blindWrites []Write      // all writes of an interactive transaction to the document, if each is blind
}

// ResolveIncrement turns an Increment into the UpsertPatch that has the same effect on current, which is null for an absent document.
func (w *Write) ResolveIncrement(coll *Collection, current value.Value) *Error {
	if w.Key == "" {
		return failure(BadKey, "an increment needs the _key of its document").in(coll.Name, "")
	}
	w.Op, w.Incremented = UpsertPatch, nil
	patch, err := w.addAmounts(coll, nil, current, w.Document)
	if err != nil {
		return err.in(coll.Name, w.Key)
	}
	if w.Document = patch; len(w.Incremented) == 0 {
		return failure(BadDocument, "the increment names no counter: give an amount for a field that the collection declares as a counter").in(coll.Name, w.Key)
	}
	return nil
}

// addAmounts returns the part of the patch at path with sums in place of its amounts, and lists their paths in w.Incremented.
func (w *Write) addAmounts(coll *Collection, path value.Path, current, patch value.Value) (value.Value, *Error) {
	switch decl := coll.CRDT.At(path); {
	case decl.Type == crdt.Counter && !decl.Disputed:
		sum, err := crdt.Sum(path, current, patch, decl)
		if err != nil {
			return sum, failure(NotExpressible, "%v", err).from(err)
		}
		w.Incremented = append(w.Incremented, path)
		return sum, nil
	case decl.Type != crdt.Register && !decl.Disputed:
		return patch, nil
	case patch.Kind() == value.KindNumber && !placesOrExpires(coll, path.String()):
		// Setting the field would hide a missing declaration.
		return patch, failure(BadDocument, "%q is not a counter: declare it as one, or set it with an update", path.String())
	case patch.Kind() != value.KindObject:
		return patch, nil
	}
	members := slices.Clone(patch.Members())
	for i, m := range members {
		below, _ := current.Get(m.Name)
		var err *Error
		if members[i].Value, err = w.addAmounts(coll, path.With(m.Name), below, m.Value); err != nil {
			return patch, err
		}
	}
	return value.Object(members...), nil
}

// placesOrExpires reports whether a field decides where a document is stored or when it expires.
func placesOrExpires(coll *Collection, field string) bool {
	return field == "expireAt" || coll.Placement != nil && coll.Placement.Field() == field ||
		slices.ContainsFunc(coll.Indexes, func(x schema.Index) bool { return x.Type == schema.TTL && slices.Contains(x.Fields, field) })
}

// resolveIncrement returns the content that a write assigns to d, which for an Increment has the sums, and notes the counters.
func (d *writing) resolveIncrement(w *Write, content value.Value, generated bool) (value.Value, *Error) {
	if w.Op == Increment {
		current := value.Null()
		if d.exists {
			current = d.value
		}
		if w.Document = content; !generated {
			w.Key = d.key
		}
		if err := w.ResolveIncrement(d.collection, current); err != nil {
			return content, err
		}
		content = w.Document
	}
	for _, path := range w.Incremented {
		if !slices.ContainsFunc(d.incremented, path.Equal) {
			d.incremented = append(d.incremented, path)
		}
	}
	return content, nil
}

// difference returns the operations that turn the stored document into the new one.
func (d *writing) difference() ([]crdt.Op, error) {
	rules := d.mergeRules()
	ops, err := crdt.Difference(d.oldValue, d.existed, d.value, d.exists, rules)
	for _, path := range d.incremented {
		ops = crdt.CountFromZero(ops, path, rules.At(path))
	}
	return ops, err
}

// isBlind reports whether a write tells an interactive transaction nothing about its document. The document then stays out of the read
// set, and the commit repeats the write on the latest state. Until then the transaction sees the write's effect on its snapshot, but
// looking at that is a read like any other.
func (w *Write) isBlind(coll *Collection) bool {
	return w.Op == Increment && w.Silent && !w.ReturnOld && !w.ReturnNew && w.IfRev == "" && !coll.Promises.Strong()
}

// documentFor loads the document of a write into the transaction, and adds it to the read set unless the write is blind.
func (t *Tx) documentFor(w *Write, coll *Collection, key string, generated bool) (*writing, error) {
	t.state.reader = t.reader.Unnoted()
	if t.bulk != nil {
		t.state.reader = t.bulk // a document that is not loaded yet has no changes of the transaction
	}
	d, err := t.core.document(&t.state, coll, key, generated)
	t.state.reader = t.reader
	if err == nil && !w.isBlind(coll) {
		t.reader.Note(d.dkey)
	}
	return d, err
}

// noteIndexedIncrements adds blindly written documents to the read set if the transaction has read an index of their collection,
// because their entries there were computed from the snapshot.
func (t *Tx) noteIndexedIncrements() {
	var read *txEnding
	for _, d := range t.state.docs {
		if len(d.blindWrites) == 0 || len(d.collection.Indexes) == 0 {
			continue
		}
		if read == nil {
			read = &txEnding{scanned: t.readSet()}
		}
		if slices.ContainsFunc(d.collection.Indexes, func(x schema.Index) bool { return read.reads(t.core.keys.IndexSpace(nil, x.Number)) }) {
			t.reader.Note(d.dkey)
		}
	}
}

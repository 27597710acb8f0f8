package guard

import (
	"errors"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/rows"
)

// Region is the name of a region: a child fabric for the rows that only some locations may store. It is empty for other fabrics.
type Region string

// Store is like the function Store, but checks each write under its stored key, which has the region's prefix.
func (name Region) Store(inner rows.Store, r *policy.Rights) rows.Store {
	guarded := Store(inner, r)
	if s, ok := guarded.(*store); ok {
		s.region = name
	}
	return guarded
}

// Transaction is like the function Transaction, but checks each write under its stored key, which has the region's prefix.
func (name Region) Transaction(inner rows.Transaction, r *policy.Rights) rows.Transaction {
	guarded := Transaction(inner, r)
	if t, ok := guarded.(*transaction); ok {
		t.region = name
	}
	return guarded
}

// withStoredKey gives an insert or upsert the region-prefixed key under which the fabric stores the document. Otherwise the rules would be
// checked against one document while a different one is overwritten.
func (name Region) withStoredKey(w rows.Write, key string) (rows.Write, error) {
	placement := w.Collection.Placement
	storedKey, err := placement.Key(string(name), key, w.Document)
	if keyField, ok := w.Document.Get("_key"); ok && keyField.Str() != key {
		err = errors.New("the document's _key differs from the key of the write")
	}
	if err == nil {
		_, err = placement.RegionOfKey(storedKey)
	}
	if err != nil {
		return w, &fabric.Error{Code: fabric.BadDocument, Index: -1, Collection: w.Collection.Name, Message: err.Error()}
	}
	w.Key, w.Document = storedKey, w.Document.Without("_key")
	return w, nil
}

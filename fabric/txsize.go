package fabric

import (
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/fabric/blob"
	"github.com/selvedge-db/selvedge/value"
)

// A query can write a value that shares its elements, so that its JSON is far larger than its memory. The checks here refuse
// such a value before it is encoded. They measure only values whose expanded size is above the limit, and leave the others
// to the checks after the encoding.

// checkExpandedDocument refuses a document whose text would be longer than limit.
func checkExpandedDocument(d *writing, limit int) error {
	if !d.exists || d.value.Memory() <= limit || blob.IsCollection(d.collection.Name) {
		return nil
	}
	doc, atLeast := d.value, ""
	d.collection.CRDT.Visit(func(path value.Path, _ crdt.Declaration) { // a declared field can shrink, as a set does with duplicates
		doc, atLeast = doc.Without(path[0]), "at least "
	})
	if size := jsonLen(doc, new([]byte)); size > limit {
		return failure(TooLarge, "the document has %s%d bytes, at most %d are allowed", atLeast, size, limit).in(d.collection.Name, d.key)
	}
	return nil
}

// checkExpandedMessage refuses the write of a message that would be longer than limit.
func checkExpandedMessage(w *Write, limit int) error {
	if w.Document.Memory() <= limit {
		return nil
	}
	if size := len(w.Key) + len(depthProperties(w.Depth)) + jsonLen(w.Document, new([]byte)); size > limit {
		return tooLarge(MessageLimit, "a message has %d bytes, at most %d are allowed", size, limit).in(w.Collection, "")
	}
	return nil
}

// jsonLen returns the length of a value's JSON. It encodes only one element at a time, into scratch.
func jsonLen(v value.Value, scratch *[]byte) int {
	if v.TextLen() > 0 || v.Len() == 0 { // it is a text or a scalar, and shares nothing
		*scratch = value.AppendJSON((*scratch)[:0], v)
		return len(*scratch)
	}
	size := len("[]") + v.Len() - 1 // with the commas
	for _, item := range v.Items() {
		size += jsonLen(item, scratch)
	}
	for _, m := range v.Members() {
		size += jsonLen(value.String(m.Name), scratch) + len(":") + jsonLen(m.Value, scratch)
	}
	return size
}

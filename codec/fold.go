package codec

import (
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
)

// FoldStamps folds a record without parsing its text, if its extension holds nothing but stable stamps, as after an ordinary update.
// The result is that of crdt.Document.Fold. For any other record it returns nil.
func FoldStamps(record []byte, stable clock.Vector) []byte {
	textAt := recordTextAt(record)
	if textAt < 0 || RecordOfKey(record) || record[0]&recordFlags != recordExtended {
		return nil
	}
	r := NewReader("document", record[recordFixed:textAt])
	r.Uvarint() // the length of the extension
	for range r.Count(StampSize) {
		if !stable.Covers(r.Stamp()) {
			return nil
		}
	}
	if !hasOnlyStamps(&r, 0) || r.Done() != nil {
		return nil
	}
	folded := slices.Concat(record[:recordFixed], record[textAt:])
	folded[0] &^= recordExtended
	return folded
}

// hasOnlyStamps reads a node, and reports whether the text shows all of it but its stamps.
func hasOnlyStamps(r *Reader, depth int) bool {
	flags, allowed := r.Byte(), byte(nodeState|nodeStamp)
	if crdt.State(flags&nodeState) == crdt.Object {
		allowed |= nodePlainStamp | nodeChildren
	}
	if flags&^allowed != 0 || flags&nodeState == nodeLoose || depth > maxNodeDepth {
		return false
	}
	if flags&nodeStamp != 0 {
		r.Uvarint()
	}
	if flags&nodePlainStamp != 0 {
		r.Uvarint()
	}
	if flags&nodeChildren != 0 {
		for range r.Count(2) {
			if r.Bytes(); !hasOnlyStamps(r, depth+1) {
				return false
			}
		}
	}
	return true
}

// RecordUniform reports whether a record has no flags, so that it decodes to crdt.Uniform of its text.
func RecordUniform(record []byte) bool {
	return len(record) >= recordFixed && record[0] == documentVersion<<4
}

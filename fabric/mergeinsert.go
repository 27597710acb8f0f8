package fabric

import (
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// insertsWhole reports whether the operations of a remote log entry only insert a new document, so that the CRDT merge can be
// skipped. d is the document that they write. Nothing may be stored under its key yet, and its collection must have no recorded
// truncation, no foreign keys from or to it, and no declared CRDT fields.
func (m *merging) insertsWhole(d *writing, ops []crdt.Op) bool {
	if d.old != nil || len(ops) != 1 || ops[0].Kind != crdt.OpInsert || len(ops[0].Path) > 0 || ops[0].Value.Kind() != value.KindObject {
		return false
	}
	_, truncated := m.core.truncated[d.collection.Number]
	return !truncated && !d.collection.Linked() && d.collection.CRDT.Empty()
}

// insertWhole stores a document without merge metadata, as a local insert would. The caller has checked insertsWhole.
func (m *merging) insertWhole(d *writing, ch *codec.Change) error {
	content, size := ch.Ops[0].Value, len(ch.Data)
	if size == 0 {
		size = textSize(content)
	}
	record, stampAt := codec.AppendUniformDocument(make([]byte, 0, 32+size), content)
	codec.PatchStamp(record, stampAt, m.entry.Stamp)
	d.record, d.text, d.value, d.exists = record, codec.RecordText(record), content, true
	_, d.hash = codec.RecordRev(record)
	m.core.counters.Merged++
	return m.finish(d)
}

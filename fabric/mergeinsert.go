package fabric

import (
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// insertsWhole reports whether the operations of a remote log entry create a document that has nothing to merge with: no
// record, no truncation and no references.
func (m *merging) insertsWhole(d *writing, ops []crdt.Op) bool {
	if d.old != nil || len(ops) != 1 || ops[0].Kind != crdt.OpInsert || len(ops[0].Path) > 0 || ops[0].Value.Kind() != value.KindObject {
		return false
	}
	_, truncated := m.core.truncated[d.collection.Number]
	return !truncated && !d.collection.Linked() && d.collection.CRDT.Empty()
}

// insertWhole stores a document without merge metadata, as a local insert would. The caller has checked insertsWhole.
func (m *merging) insertWhole(d *writing, content value.Value) error {
	record, stampAt := codec.AppendUniformDocument(make([]byte, 0, 32+textSize(content)), content)
	codec.PatchStamp(record, stampAt, m.entry.Stamp)
	d.record, d.text, d.value, d.exists = record, codec.RecordText(record), content, true
	_, d.hash = codec.RecordRev(record)
	m.core.counters.Merged++
	return m.finish(d)
}

package codec

import (
	"fmt"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
	"github.com/selvedge-db/selvedge/value"
)

// A bounded counter is a numeric field that must stay within limits, such as a stock that several locations sell from and that must not
// fall below zero. As in the escrow method, each replica holds rights: how far it may lower and raise the value without coordination.
// An origin is a replica's id, and a stamp is a commit's timestamp with its origin.
//
// The counters follow the tree of fields in a document's stored record.
// The flag recordCounters marks their presence, so the record of a document without them has no extra bytes.
//
//	counters: count | per counter the length of its path, the names in it, its value (varint), count of origins with rights
//	rights:   origin (uvarint), or 0 and a stamp for the pending transaction | rights down (varint) | rights up (varint)

func (w *documentWriter) counters(all []crdt.BoundedCounter) {
	w.out = AppendUvarint(w.out, uint64(len(all)))
	for i := range all {
		b := &all[i]
		w.out = AppendUvarint(w.out, uint64(len(b.Path)))
		for _, name := range b.Path {
			w.out = AppendBytes(w.out, name)
		}
		w.out = AppendVarint(w.out, b.Sum)
		withRights := 0
		for _, r := range b.Rights {
			if r != (crdt.Rights{Origin: r.Origin}) {
				withRights++
			}
		}
		w.out = AppendUvarint(w.out, uint64(withRights))
		for _, r := range b.Rights {
			if r == (crdt.Rights{Origin: r.Origin}) {
				continue
			}
			w.out = AppendUvarint(w.out, uint64(r.Origin))
			if r.Origin == crdt.Pending.Origin { // the record is encoded before its transaction has a stamp
				w.stamp(crdt.Pending) // a placeholder, which the commit overwrites with the real stamp
			}
			w.out = AppendVarint(AppendVarint(w.out, r.Down), r.Up)
		}
	}
}

func (d *documentReader) counters() []crdt.BoundedCounter {
	n := d.Count(4) // reads the length of a list whose items take at least 4 bytes each
	if n == 0 {
		d.Fail("the counters flag is set, but the list is empty")
	}
	all := make([]crdt.BoundedCounter, 0, n)
	for range n {
		names := d.Count(1)
		if names == 0 || names > crdt.MaxPath {
			d.Fail(fmt.Sprintf("a counter at a path of %d names", names))
			return nil
		}
		b := crdt.BoundedCounter{Path: make(value.Path, names)}
		for i := range b.Path {
			b.Path[i] = d.String()
		}
		b.Sum = d.Varint()
		for range d.Count(3) {
			r := crdt.Rights{Origin: clock.Origin(d.Uvarint32())}
			if r.Origin == crdt.Pending.Origin {
				r.Origin = d.stampIndex().Origin
			}
			r.Down, r.Up = d.Varint(), d.Varint()
			b.Rights = append(b.Rights, r)
		}
		all = append(all, b)
	}
	return all
}

// RecordCounts reports whether the document has bounded counters, which must outlive its removal.
func RecordCounts(record []byte) bool { return len(record) > 0 && record[0]&recordCounters != 0 }

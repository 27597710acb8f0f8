package codec

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/crdt"
)

// increasing encodes the CRDT state of an increase-only field: its candidates for the maximum (Raises) and its seals, which
// freeze the field against later writes. Each has the hybrid timestamp (stamp) of its write. Either list may be empty, but not
// both.
func (w *documentWriter) increasing(s *crdt.Slots) {
	w.out = AppendUvarint(w.out, uint64(len(s.Raises)))
	for _, c := range s.Raises {
		w.stamp(c.Stamp)
		w.text(c.Value)
	}
	w.out = AppendUvarint(w.out, uint64(len(s.Seals)))
	for _, x := range s.Seals {
		w.stamp(x.Stamp)
		if x.Stamp.IsZero() { // compaction has cleared the stamp, and only the time is left
			w.out = AppendUvarint(w.out, uint64(x.At))
		}
	}
}

func (d *documentReader) increasing(s *crdt.Slots) {
	for range d.Count(2) {
		stamp := d.stampIndex()
		s.Raises = append(s.Raises, crdt.Candidate{Stamp: stamp, Value: d.value()})
	}
	for range d.Count(1) {
		x := crdt.Seal{Stamp: d.stampIndex()}
		if x.At = x.Stamp.Time; x.Stamp.IsZero() {
			x.At = clock.Time(d.Uvarint())
		}
		s.Seals = append(s.Seals, x)
	}
	if len(s.Raises)+len(s.Seals) == 0 {
		d.Fail("an increasing field has neither candidates nor seals")
	}
}

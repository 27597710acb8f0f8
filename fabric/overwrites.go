package fabric

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// The write of an offline device follows all earlier writes in the log, although the device may not have seen them. No merge can
// find such a conflict, so the transaction reports it, and the record travels in its entry. The key of the record has the stamp of that
// entry, because the lost write may be weeks old.

// ReportOverwrite adds a value that the transaction overwrites unseen to the conflicts of every location. The commit sets the reason, the
// time and the stamp of the kept value.
func (t *Tx) ReportOverwrite(r ConflictRecord) {
	if r.Lost.Stamp == t.pending { // an earlier write of the transaction has changed the document
		coll, _ := t.view.Collection(r.Collection)
		if d, err := t.core.document(&t.state, coll, r.Key, false); err == nil {
			r.Lost.Stamp = t.present(d).stamp
		}
	}
	t.overwrites = append(t.overwrites, r)
}

func (p *Prepared) prepareOverwrites(c *Core, records []ConflictRecord) {
	for _, r := range slices.Backward(records) { // of two records for one field the first stays, which has the value of another writer
		coll, ok := p.schema.Collection(r.Collection)
		if !ok {
			continue
		}
		r.Reason, r.At = cmp.Or(r.Reason, "offline"), p.wallMs
		data := p.putConflict(c, &r)
		if r.Reason == reasonTruncated && !sharesClearedReferences(c, coll) {
			continue
		}
		p.Body = codec.AppendChange(p.Body, codec.Change{Kind: codec.Conflict, Collection: coll.StoredName(), Generation: coll.Generation, Key: r.Key, Data: data})
	}
}

// putConflict stores a conflict record at this location, with the stamp of the commit as that of its kept side. It returns the encoded record.
func (p *Prepared) putConflict(c *Core, r *ConflictRecord) []byte {
	data := appendConflict(nil, r)
	p.Puts = append(p.Puts, sequencer.Put{Key: p.conflictKeys.choose(c, clock.Stamp{}, r), KeyStamp: layout.PrefixLen + 1, Value: data, Stamps: []int{keptStampOffset(data)}})
	return data
}

// conflictKeys has the subjects of the conflict records of one transaction, by their store keys.
type conflictKeys map[string]string

// choose returns the store key of a record at the position of a stamp. Among the documents of a large transaction some have the same
// place, so a record whose place is taken moves on to the next.
func (keys *conflictKeys) choose(c *Core, stamp clock.Stamp, r *ConflictRecord) []byte {
	if *keys == nil {
		*keys = conflictKeys{}
	}
	subject := r.subject()
	for place := r.place(); ; place++ {
		key := c.keys.Conflict(stamp, place)
		if other, taken := (*keys)[string(key)]; !taken || other == subject {
			(*keys)[string(key)] = subject
			return key
		}
	}
}

func keptStampOffset(record []byte) int {
	_, r := openConflict(record)
	r.Uvarint()
	for range 4 { // collection, key, path and reason
		r.Bytes()
	}
	r.Byte()
	return len(record) - r.Len()
}

// overwrite stores the conflict record of another location's entry.
func (m *merging) overwrite(data []byte) error {
	r, err := decodeConflict(data)
	if err != nil {
		return err
	}
	r.At, r.Kept.Stamp = m.wallMs, m.entry.Stamp
	m.out.Puts = append(m.out.Puts, sequencer.Put{Key: m.conflictKeys.choose(m.core, m.entry.Stamp, &r), Value: appendConflict(nil, &r)})
	return nil
}

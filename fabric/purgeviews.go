package fabric

import (
	"bytes"
	"cmp"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
)

// PurgeViews returns a pass for a parent whose materialized views have applied the removal of some subjects of a region. It deletes
// tombstones and truncates the log. The parent knows no subjects, so the caller names the marks, and Done lists those names.
func PurgeViews(marks []string, now bool) *Purge {
	return &Purge{erasure: Erasure{Subjects: marks, Now: now}, sweep: sweep{final: true}, ofViews: true}
}

// Revisions returns the revision of each subject's record. It identifies a move or an erasure without telling anything of the person.
func (e Erasure) Revisions(v *View) (map[string]string, error) {
	out, records := map[string]string{}, subjectRecords{core: v.core, reader: v.reader, schema: v.state.schema}
	for _, subject := range e.Subjects {
		if record := records.get(subject); record != nil {
			changed, _ := codec.RecordRev(record)
			out[subject] = changed.String()
		}
	}
	return out, records.err
}

// beginViews is begin for PurgeViews.
func (p *Purge) beginViews(records *subjectRecords, wallMs int64) error {
	for _, name := range p.erasure.Subjects {
		due, err := p.advanceMark(records.viewMark, name, wallMs)
		if err != nil {
			return err
		}
		if due {
			p.due = append(p.due, name)
		}
	}
	p.scans = []*sweepScan{p.sweep.foldingScan()}
	return nil
}

// viewMark is purgeMark for PurgeViews.
func (r *subjectRecords) viewMark(name string, self clock.Origin) (m purgeMark, valid bool, err error) {
	data, found, err := r.reader.Get(purgeMarkKey(r.core.keys, name))
	if err == nil && found {
		m, err = decodePurgeMark(data, false)
	}
	return m, found && m.self == self && m.snapshotEpoch == r.core.line, cmp.Or(err, r.err)
}

// foldingScan drops the deleted rows of materialized views, whose keys name no subject. Ordinary garbage collection of CRDT metadata
// (foldOne) does that, so it runs on everything in its queue.
func (s *sweep) foldingScan() *sweepScan {
	return s.newRecordScan(s.core.keys.Space(nil, layout.Folding), func(key, _ []byte) error {
		_, err := s.core.foldOne(bytes.Clone(key))
		return err
	})
}

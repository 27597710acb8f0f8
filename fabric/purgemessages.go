package fabric

import (
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/messages"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
)

// MessageSelector decides whether a message of a parent must go. marks names the marks of PurgeViews that must then be set anew,
// because the message's log entry can lie after them.
type MessageSelector func(stamp clock.Stamp, m *codec.Message) (marks []string)

// PurgeMessages returns a pass that deletes messages from the streams of a parent, at this location only. streams has a selector for
// each stream's ID. A message stays unless its selector returns a mark.
func PurgeMessages(streams map[string]MessageSelector) *Purge { return &Purge{ofMessages: streams} }

// beginMessages is begin for PurgeMessages.
func (p *Purge) beginMessages() {
	for _, coll := range p.sweep.core.schema.All() {
		if selects := p.ofMessages[coll.ID()]; selects != nil {
			p.due = append(p.due, coll.Name)
			p.scans = append(p.scans, newSweepScan(logOf(p.sweep.core, coll).BatchSpace(), coll, func(scan *sweepScan) error {
				return p.sweep.eraseSelected(scan, selects)
			}))
		}
	}
}

func (s *sweep) eraseSelected(scan *sweepScan, selects MessageSelector) error {
	round, voided := messages.Compaction{Log: logOf(s.core, scan.coll), Reader: s.reader}, map[string]bool{}
	err := s.visitRound(scan, func(key, data []byte) error {
		b, err := messages.ReadBatch(key, data)
		if err != nil {
			return err
		}
		erased, err := round.Erase(&b, func(m *codec.Message) bool {
			marks := selects(b.Stamp, m)
			for _, name := range marks {
				if !voided[name] {
					voided[name] = true
					s.delete(purgeMarkKey(s.core.keys, name))
				}
			}
			return len(marks) > 0
		})
		if erased > 0 {
			s.work.Counts = append(s.work.Counts, sequencer.Count{Collection: scan.coll.Number, Delta: -int64(erased)})
		}
		return err
	})
	if err != nil {
		return err
	}
	return round.AddWrites(&s.work)
}

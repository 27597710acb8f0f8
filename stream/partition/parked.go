package partition

import (
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
)

// parkedTable returns the table with the parked messages of a partition: delayed or failed ones, stored until they are due.
func (s *Subscription) parkedTable(p Partition) stream.ParkedTable {
	return stream.ParkedTable{Log: s.Log, ID: fabric.SubscriptionTable(s.key, s.ID, fabric.ParkedTablePrefix+p.Name), Replicated: true}
}

// ReadOverdue sets Overdue if a parked message is due. The checkpoint advances past parked messages, so it does not show that
// they wait for a consumer.
func (s *Status) ReadOverdue(v *fabric.View, coll *fabric.Collection, table stream.ParkedTable, nowMs int64) error {
	parked, err := table.Summary(v, coll)
	if parked.Messages > 0 && parked.Due <= nowMs {
		s.Overdue = parked
	} else if parked.Messages > 0 {
		s.parkedDue = parked.Due
	}
	return err
}

// Skipped counts the messages that expired before they were handled: in the stream at this location, or while they were parked.
func (s *Subscription) Skipped(v *fabric.View, coll *fabric.Collection) (uint64, error) {
	skipped, err := v.Skipped(coll, s.ID)
	if err != nil {
		return 0, err
	}
	for _, p := range s.Partitions() {
		parked, err := s.parkedTable(p).Summary(v, coll)
		if err != nil {
			return 0, err
		}
		skipped += uint64(parked.Skipped)
	}
	return skipped, nil
}

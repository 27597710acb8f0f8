package partition

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/delivery"
)

// Readers is the progress of a stream's global subscriptions, and of the readers that store a position at this location.
type Readers struct {
	view   *fabric.View
	stream *fabric.Collection
	passed []func(*delivery.Message) bool // one for each reader
	parked []stream.ParkedTable
}

// ReadersOf reads the progress in a view, which must stay open while the result is used.
func ReadersOf(log stream.Log, v *fabric.View, coll *fabric.Collection) (Readers, error) {
	r := Readers{view: v, stream: coll}
	err := Each(log, func(s *Subscription) error {
		all := s.Partitions()
		checkpoints := make([]Checkpoint, len(all))
		for i, p := range all {
			record, _, err := s.readHeader(v, p)
			if err != nil {
				return err
			}
			checkpoints[i], r.parked = record.Checkpoint, append(r.parked, s.parkedTable(p))
		}
		r.passed = append(r.passed, func(m *delivery.Message) (passed bool) {
			if i := indexOf(all, m.Stamp.Origin, m.Key); i >= 0 {
				passed, _ = checkpoints[i].IsHandled(m.Stamp, m.ID.Index)
			}
			return passed
		})
		return nil
	})
	positionsErr := v.Positions(coll, func(p fabric.Position) bool {
		isIdle := false                                                         // the position of an idle subscription can be within its last batch
		if record, decodeErr := stream.DecodeRecord(p.Data); decodeErr == nil { // other readers have other formats
			backlog, _, backlogErr := log.Backlog(v, coll, &p, &record)
			isIdle, err = backlog == 0 && p.FirstNeeded != 0, cmp.Or(err, backlogErr)
		}
		r.passed = append(r.passed, func(m *delivery.Message) bool { return isIdle || m.ID.Number < p.FirstNeeded })
		r.parked = append(r.parked, stream.ParkedTable{Log: log, ID: fabric.PositionTable(coll, p.Name)})
		return true
	})
	return r, cmp.Or(err, positionsErr)
}

// HavePassed reports whether there are readers, and all have handled or parked a message.
func (r Readers) HavePassed(m *delivery.Message) bool {
	return len(r.passed) > 0 && !slices.ContainsFunc(r.passed, func(passed func(*delivery.Message) bool) bool { return !passed(m) })
}

// HaveParked reports whether a reader keeps a matching message for a later delivery.
func (r Readers) HaveParked(matches func(*delivery.Message) bool) (bool, error) {
	for _, table := range r.parked {
		if found, err := table.Has(r.view, r.stream, matches); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

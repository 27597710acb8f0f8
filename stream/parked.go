package stream

import (
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// A message that is delayed, or has failed and awaits a retry, would hold back the position (offset) of its subscription. So it can be
// parked: stored in a key-value table, from which it is recalled when it is due. Package parking has the logic, and this file connects
// it to storage. A subscription that is local to one location has one such table. One that locations share has a table for each of its
// partitions.

// ParkedTable is the table of parked messages of a local subscription or a partition.
type ParkedTable struct {
	Log        Log // the stream
	ID         fabric.TableID
	Replicated bool // the table belongs to a partition, so other locations have it too
}

// ReadParked implements parking.Source.
func (t ParkedTable) ReadParked(read func(*parking.View) error) error {
	snapshot, coll, err := t.Log.Open()
	if err != nil {
		return err
	}
	defer closeView(snapshot)
	view, err := t.OpenForWrite(snapshot, coll)
	if err != nil {
		return err
	}
	return read(view)
}

// OpenForWrite returns the table as of a read view, and sets whether it accepts more messages. coll is the stream's schema entry. Of
// t.Log, only the field Core needs to be set.
func (t ParkedTable) OpenForWrite(snapshot *fabric.View, coll *fabric.Collection) (*parking.View, error) {
	view, err := t.openForRead(snapshot, coll)
	if tables := t.Log.Core.Streams().Tables(); err == nil {
		view.Accepts = tables.MayGrow(view.Table.Bytes())
	}
	return view, err
}

// openForRead is OpenForWrite for readers. It leaves Accepts unset, because computing that can measure the tenant's storage again.
func (t ParkedTable) openForRead(snapshot *fabric.View, coll *fabric.Collection) (*parking.View, error) {
	if err := RefuseMissedErasure(snapshot, coll); err != nil {
		return nil, err
	}
	streams := t.Log.Core.Streams()
	table, err := streams.Tables().Open(snapshot, t.ID)
	if err != nil {
		return nil, err
	}
	view := &parking.View{Table: table, InGrace: copyInGrace}
	view.BatchOf = func(stamp clock.Stamp) (uint64, bool, error) { return snapshot.BatchOf(coll, stamp) }
	view.IsErased = func(data []byte) (bool, error) { return snapshot.IsErasedCopy(t.ID, data) }
	if coll.Stream.Compact == 0 { // a compacted stream may keep a message for ever
		view.RetentionMs = 2 * coll.Stream.EffectiveRetention().Milliseconds()
	}
	view.Truncated, err = streams.LastTruncation(snapshot, coll)
	return view, err
}

// Has reports whether the table has the copy of a matching message.
func (t ParkedTable) Has(snapshot *fabric.View, coll *fabric.Collection, matches func(*delivery.Message) bool) (found bool, _ error) {
	view, err := t.openForRead(snapshot, coll)
	if err != nil {
		return false, err
	}
	err = view.EachCopy(func(published clock.Stamp, data []byte) bool {
		m, damage := delivery.DecodeCopy(data)
		m.Stamp = published
		found = damage != nil || matches(&m)
		return !found
	})
	return found, err
}

func copyInGrace(published clock.Stamp, data []byte, nowMs int64) bool {
	m, err := delivery.DecodeCopy(data)
	return err == nil && fabric.InDelayedGrace(published, m.Due, nowMs)
}

// Summary describes the parked messages as of a read view.
func (t ParkedTable) Summary(snapshot *fabric.View, coll *fabric.Collection) (parking.Summary, error) {
	view, err := t.openForRead(snapshot, coll)
	if err != nil {
		return parking.Summary{}, err
	}
	return view.Summary()
}

// CountDelayed is parking.View.CountDelayed as of a read view.
func (t ParkedTable) CountDelayed(snapshot *fabric.View, coll *fabric.Collection, nowMs, limit int64) (int64, error) {
	view, err := t.openForRead(snapshot, coll)
	if err != nil {
		return 0, err
	}
	return view.CountDelayed(nowMs, limit)
}

// Writes returns a commit's changes to the table, which are stored together with the subscription's position.
func (t ParkedTable) Writes(c *parking.Commit) []fabric.CellsWrite {
	if c.Cells.Empty() && !c.Drop {
		return nil
	}
	return []fabric.CellsWrite{{Table: t.ID, Changes: c.Cells, Drop: c.Drop}}
}

// CountDelayed counts the messages of a local subscription that are not due yet, up to limit.
func (l Log) CountDelayed(snapshot *fabric.View, coll *fabric.Collection, subscription string, nowMs, limit int64) (int64, error) {
	return l.parkedTable(coll, subscription).CountDelayed(snapshot, coll, nowMs, limit)
}

func (l Log) parkedTable(coll *fabric.Collection, subscription string) ParkedTable {
	return ParkedTable{Log: l, ID: fabric.PositionTable(coll, subscription)}
}

// Backlog counts the messages that a local subscription has not acknowledged, and those that expired before it did.
func (l Log) Backlog(snapshot *fabric.View, coll *fabric.Collection, p *fabric.Position, r *Record) (backlog, skipped int64, err error) {
	parked, err := l.parkedTable(coll, p.Name).Summary(snapshot, coll)
	if err != nil {
		return 0, 0, err
	}
	left, err := l.countLeft(snapshot, coll, r.Position.Left)
	if err != nil {
		return 0, 0, err
	}
	backlog, err = CountAfter(snapshot, coll, r.Position.Upto)
	return backlog + left + parked.Messages, int64(p.Skipped) + parked.Skipped, err
}

// countLeft counts the unacknowledged messages that a stored position has passed, without those that a truncation has removed since.
// Messages are stored in batches, one for each transaction, and ID.Number is the number of the batch.
func (l Log) countLeft(snapshot *fabric.View, coll *fabric.Collection, left []subscription.Unacked) (n int64, err error) {
	if truncated, err := l.Core.Streams().LastTruncation(snapshot, coll); err != nil || truncated.IsZero() {
		return int64(len(left)), err
	}
	next := uint64(0) // the first remaining batch at or after the current message
	for _, m := range left {
		if next < m.ID.Number {
			next = math.MaxUint64
			if err := snapshot.Batches(coll, m.ID.Number, func(b fabric.Batch) bool { next = b.Number; return false }); err != nil {
				return 0, err
			}
		}
		if next == m.ID.Number {
			n++
		}
	}
	return n, nil
}

// ParseRef converts the ID that a client has for a message into the form that package parking uses.
func ParseRef(messageID string) (parking.Ref, error) {
	stamp, index, err := ParseMessageID(messageID)
	return parking.Ref{Stamp: stamp, Index: index}, err
}

// LocateFor converts the ID that a client has for a message into its offset at this location. k is the consumer that received it, or
// nil. It is asked first, because a message that was recalled from parking has a new offset, and may no longer be in the stream.
func (l Log) LocateFor(k *delivery.Consumer, messageID string) (subscription.ID, error) {
	if ref, err := ParseRef(messageID); err == nil && k != nil {
		if id, recalled := k.Recalled(ref); recalled {
			return id, nil
		}
	}
	return l.Locate(messageID)
}

package stream

import (
	"math"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/stream/delivery"
	"github.com/selvedge-db/selvedge/stream/parking"
	"github.com/selvedge-db/selvedge/stream/subscription"
)

// ParkedTable is the key-value state table with the parked messages of a local subscription or a partition. Parked messages are
// delayed or failed ones, stored separately so that the subscription's position can advance past them.
type ParkedTable struct {
	Log        Log
	ID         fabric.TableID
	Replicated bool // the table belongs to a partition, so other locations have it too
}

// ReadParked implements parking.Source.
func (t ParkedTable) ReadParked(read func(*parking.View) error) error {
	v, coll, err := t.Log.Open()
	if err != nil {
		return err
	}
	defer closeView(v)
	view, err := t.OpenForWrite(v, coll)
	if err != nil {
		return err
	}
	return read(view)
}

// OpenForWrite returns the table as of view v, and sets whether it accepts more messages. It uses only the Core of t.Log.
func (t ParkedTable) OpenForWrite(v *fabric.View, coll *fabric.Collection) (*parking.View, error) {
	view, err := t.openForRead(v, coll)
	if tables := t.Log.Core.Streams().Tables(); err == nil {
		view.Accepts = tables.MayGrow(view.Table.Bytes()) && (!t.Replicated || tables.Replicates())
	}
	return view, err
}

// openForRead is OpenForWrite for readers. It leaves Accepts unset, because computing that can measure the tenant's storage again.
func (t ParkedTable) openForRead(v *fabric.View, coll *fabric.Collection) (*parking.View, error) {
	streams := t.Log.Core.Streams()
	table, err := streams.Tables().Open(v, t.ID)
	if err != nil {
		return nil, err
	}
	view := &parking.View{Table: table}
	view.BatchOf = func(stamp clock.Stamp) (uint64, bool, error) { return v.BatchOf(coll, stamp) }
	if coll.Stream.Compact == 0 { // a compacted stream may keep a message for ever
		view.KeepMs = 2 * coll.Stream.EffectiveRetention().Milliseconds()
	}
	view.Truncated, err = streams.Truncated(v, coll)
	return view, err
}

// Summary describes the parked messages in a view.
func (t ParkedTable) Summary(v *fabric.View, coll *fabric.Collection) (parking.Summary, error) {
	view, err := t.openForRead(v, coll)
	if err != nil {
		return parking.Summary{}, err
	}
	return view.Summary()
}

// Writes returns a commit's changes to the table, which are stored together with its position.
func (t ParkedTable) Writes(c *parking.Commit) []fabric.CellsWrite {
	if c.Cells.Empty() && !c.Drop {
		return nil
	}
	return []fabric.CellsWrite{{Table: t.ID, Changes: c.Cells, Drop: c.Drop}}
}

func (l Log) parkedTable(coll *fabric.Collection, subscription string) ParkedTable {
	return ParkedTable{Log: l, ID: fabric.PositionTable(coll, subscription)}
}

// Backlog counts the messages that a local subscription has not acknowledged, and those that expired before it did.
func (l Log) Backlog(v *fabric.View, coll *fabric.Collection, p *fabric.Position, r *Record) (backlog, skipped int64, err error) {
	parked, err := l.parkedTable(coll, p.Name).Summary(v, coll)
	if err != nil {
		return 0, 0, err
	}
	left, err := l.countLeft(v, coll, r.Position.Left)
	if err != nil {
		return 0, 0, err
	}
	backlog, err = CountAfter(v, coll, r.Position.Upto)
	return backlog + left + parked.Messages, int64(p.Skipped) + parked.Skipped, err
}

// countLeft counts the unacknowledged messages of a stored position, without those that a truncation has removed since.
func (l Log) countLeft(v *fabric.View, coll *fabric.Collection, left []subscription.Unacked) (n int64, err error) {
	if truncated, err := l.Core.Streams().Truncated(v, coll); err != nil || truncated.IsZero() {
		return int64(len(left)), err
	}
	next := uint64(0) // the first remaining batch at or after the current message
	for _, m := range left {
		if next < m.ID.Number {
			next = math.MaxUint64
			if err := v.Batches(coll, m.ID.Number, func(b fabric.Batch) bool { next = b.Number; return false }); err != nil {
				return 0, err
			}
		}
		if next == m.ID.Number {
			n++
		}
	}
	return n, nil
}

// ParseRef is ParseMessageID for package parking.
func ParseRef(messageID string) (parking.Ref, error) {
	stamp, index, err := ParseMessageID(messageID)
	return parking.Ref{Stamp: stamp, Index: index}, err
}

// LocateFor is Locate for a message that consumer k has received; k may be nil. A message that was recalled from parking has a
// new ID, and may no longer be in the stream.
func (l Log) LocateFor(k *delivery.Consumer, messageID string) (subscription.ID, error) {
	if ref, err := ParseRef(messageID); err == nil && k != nil {
		if id, recalled := k.Recalled(ref); recalled {
			return id, nil
		}
	}
	return l.Locate(messageID)
}

package stream

import (
	"bytes"
	"context"
	"errors"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// maxTransferredBytes bounds the parked messages of a Transfer, which is one transaction.
const maxTransferredBytes = 4 << 20

// Transfer takes a local subscription of a replicated stream to another copy of the fabric, which numbers the batches differently.
type Transfer struct {
	Stream, StreamID, Name string
	Record                 []byte
	Parked                 []state.Cell
	// Restart is set if the parked messages were too many. The subscription then begins with the oldest message, so that it skips none.
	Restart bool
}

// ExportSubscription reads the subscription at a position.
func ExportSubscription(f *fabric.Fabric, v *fabric.View, coll *fabric.Collection, p fabric.Position) (Transfer, error) {
	t := Transfer{Stream: coll.Name, StreamID: coll.ID(), Name: p.Name, Record: p.Data}
	table, err := f.Streams().Tables().Open(v, fabric.PositionTable(coll, p.Name))
	if err != nil {
		return t, err
	}
	if t.Restart = table.Bytes() > maxTransferredBytes; !t.Restart {
		table.Scan(nil, nil, func(key, value []byte) bool {
			t.Parked = append(t.Parked, state.Cell{Key: bytes.Clone(key), Value: append([]byte{}, value...)})
			return true
		})
	}
	return t, table.Err()
}

// Import creates the subscription, unless the stream has one of its name. The caller must exclude its consumers.
func (t *Transfer) Import(ctx context.Context, f *fabric.Fabric) (created bool, err error) {
	c := NewLog(f, t.Stream, t.StreamID).Cursor(t.Name)
	if found, err := c.Load(); found || err != nil {
		return false, err
	}
	v, coll, err := c.Open()
	if err != nil {
		return false, err
	}
	defer closeView(v)
	if c.Record, err = DecodeRecord(t.Record); t.Restart {
		c.Record = Record{Spec: c.Spec}
	}
	if err := errors.Join(err, c.renumber(v, coll)); err != nil {
		return false, err
	}
	tx, err := c.Transaction()
	if err != nil {
		return false, err
	}
	if len(t.Parked) > 0 {
		changes := state.Changes{Cells: t.Parked}
		for _, cell := range t.Parked {
			changes.Bytes += int64(len(cell.Key) + len(cell.Value))
		}
		tx.Positions[0].Cells = []fabric.CellsWrite{{Table: c.parked.ID, Changes: changes}}
	}
	_, err = f.Commit(ctx, tx)
	return err == nil, err
}

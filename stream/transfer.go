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

// ErrRepeatedTransfer means that a subscription has arrived from its source before. It may have been deleted since.
var ErrRepeatedTransfer = errors.New("the subscription was transferred before")

// arrival returns the local record that makes a later transfer from the same source fail with ErrRepeatedTransfer.
func (t *Transfer) arrival(f *fabric.Fabric, source string) ([]fabric.RecordWrite, error) {
	v, key := f.View(), "\x01transferred/"+source+"/"+t.StreamID+"/"+t.Name
	defer closeView(v)
	_, found, err := f.Streams().Record(v, key)
	if found {
		err = ErrRepeatedTransfer
	}
	return []fabric.RecordWrite{{Key: key, Data: []byte{1}}}, err
}

// Decline takes the place of Import if the name is in use.
func (t *Transfer) Decline(ctx context.Context, f *fabric.Fabric, source string) error {
	arrival, err := t.arrival(f, source)
	if err == nil {
		_, err = f.Commit(ctx, fabric.Transaction{Records: arrival})
	}
	return err
}

// Import creates the subscription, unless the stream has one of its name. source identifies the lost fabric, of which there may be
// several copies. The caller must exclude the subscription's consumers.
func (t *Transfer) Import(ctx context.Context, f *fabric.Fabric, source string) (created bool, err error) {
	c := NewLog(f, t.Stream, t.StreamID).Cursor(t.Name)
	if found, err := c.Load(); err != nil {
		return false, err
	} else if found {
		return false, t.Decline(ctx, f, source)
	}
	arrival, err := t.arrival(f, source)
	if err != nil {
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
	tx.Records = append(tx.Records, arrival...)
	_, err = f.Commit(ctx, tx)
	return err == nil, err
}

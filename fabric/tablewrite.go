package fabric

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/codec"
	"github.com/selvedge-db/selvedge/fabric/layout"
	"github.com/selvedge-db/selvedge/fabric/sequencer"
	"github.com/selvedge-db/selvedge/fabric/state"
	"github.com/selvedge-db/selvedge/store/kv"
)

// CellsWrite changes the cells (key-value pairs) of a state table, such as the keyed state of a stream consumer, as part of a
// Transaction. A replicated table needs a PartitionWrite of its subscription in the same transaction. If the table's owner,
// such as its subscription or collection, is gone, even a write without changes fails, because the writer may have read a
// deleted table.
type CellsWrite struct {
	Table   TableID
	Changes state.Changes
	Drop    bool // delete the table before the changes are applied
}

// Write adds writes to the commit of an interactive transaction, which cannot read them.
func (ts *Tables) Write(tx *Tx, writes ...CellsWrite) {
	tx.streams.cells = append(tx.streams.cells, writes...)
}

// encode returns the data of a codec.Cells change.
func (w *CellsWrite) encode() []byte {
	head := codec.CellsHead{Table: w.Table.append(nil), Bytes: w.Changes.Bytes}
	if w.Drop {
		head.Ranges = []codec.CellRange{{}}
	}
	for _, r := range w.Changes.Ranges {
		head.Ranges = append(head.Ranges, codec.CellRange(r))
	}
	const lengthBytes = 4 // about what a cell takes beside its key and value
	size := 0
	for _, cell := range w.Changes.Cells {
		size += len(cell.Key) + len(cell.Value) + lengthBytes
	}
	data := slices.Grow(codec.AppendCellsHead(nil, head), size)
	var previous []byte
	for _, cell := range w.Changes.Cells {
		data, previous = codec.AppendCell(data, previous, cell.Key, cell.Value), cell.Key
	}
	return data
}

// prepare adds the cell writes of a transaction to p, including those that accompany an update of a consumer's position.
func (ts *Tables) prepare(p *Prepared, t *Transaction) *Error {
	writes := slices.Clip(t.Cells)
	for i := range t.Positions {
		writes = append(writes, t.Positions[i].Cells...)
	}
	for i := range writes {
		w := &writes[i]
		if err := ts.checkOwner(p, w); err != nil {
			return err
		}
		// Some tables hold copies of delayed or failed messages. In a region, leave out those about persons whose data was erased.
		if ts.core.region != "" && w.Table.parksMessages() {
			var bad *Error
			if w, bad = p.subjectRecords(ts.core).withoutErasedCopies(*w); bad != nil {
				return bad
			}
		}
		if w.Changes.Empty() && !w.Drop {
			continue
		}
		data := w.encode()
		change, err := codec.DecodeCells(data)
		if err != nil {
			return failure(BadArgument, "%v", err).from(err)
		}
		// A local table is written only to the store. The cells of a replicated one also go into the log entry, from which they are stripped
		// once every member has it, so their bytes count as short-lived.
		if !w.Table.isReplicated() {
			p.localCellBytes += len(data)
			p.Writers = append(p.Writers, &tableChange{ts, w.Table, change})
			continue
		}
		if err := ts.checkReplicated(t, w.Table); err != nil {
			return err
		}
		p.Body, p.Strippable = codec.AppendChange(p.Body, codec.Change{Kind: codec.Cells, Data: data}), true
		p.Writers, p.ShortLived = append(p.Writers, &tableChange{ts, w.Table, change}), p.ShortLived+len(data)
	}
	return nil
}

func (ts *Tables) checkOwner(p *Prepared, w *CellsWrite) *Error {
	if w.Table.scope == 0 {
		return failure(BadArgument, "the cells name no state table")
	}
	if w.Drop && w.Changes.Empty() {
		return nil
	}
	switch exists, err := ts.ownerExists(ts.core.db, p.schema, w.Table.owner); {
	case err != nil:
		return failure(Failed, "reading the owner of a state table failed").from(err)
	case !exists:
		return w.Table.owner.goneError()
	}
	return nil
}

// checkReplicated refuses a write that another location could not read, or that lacks a PartitionWrite of its subscription. The
// PartitionWrite fences off former owners of the partition, which error messages call a slice.
func (ts *Tables) checkReplicated(t *Transaction, id TableID) *Error {
	prefix := PartitionKey(id.owner.id, "")
	fences := func(w PositionWrite) bool { return w.Partition != nil && strings.HasPrefix(w.Partition.Key, prefix) }
	if !slices.ContainsFunc(t.Positions, fences) {
		return failure(BadArgument, "a replicated state table is written only with the position of a slice of its subscription")
	}
	if !ts.Replicates() {
		return failure(UpgradeNeeded, "a location is unreachable or runs a version that cannot read state tables: upgrade all locations")
	}
	return nil
}

// dropIfStored deletes a local table with a transaction. It checks first that the table exists, since each range deletion slows down reads for a while.
func (ts *Tables) dropIfStored(p *Prepared, id TableID) *Error {
	_, stored, err := ts.core.db.Get(id.recordKey(ts.core.keys))
	if err != nil {
		return failure(Failed, "reading a state table failed").from(err)
	}
	if stored || len(p.Writers) > 0 { // an earlier write of this transaction may create the table
		p.Writers = append(p.Writers, ts.deletion(id))
	}
	return nil
}

func (ts *Tables) deletion(id TableID) *tableChange {
	return &tableChange{ts, id, codec.CellsChange{CellsHead: codec.CellsHead{Ranges: []codec.CellRange{{}}}}}
}

// merge applies the cells of another location's log entry, even if their table's owner is gone here. Background maintenance then deletes them.
func (ts *Tables) merge(out *sequencer.Prepared, data []byte) error {
	change, err := codec.DecodeCells(data)
	if err != nil {
		return err
	}
	id, err := decodeTableID(change.Table)
	if err != nil {
		return err
	}
	if !id.isReplicated() || id.owner.kind != ownedBySubscription {
		return errors.New("the entry has cells of a state table that does not replicate")
	}
	out.Writers, out.ShortLived = append(out.Writers, &tableChange{ts, id, change}), out.ShortLived+len(data)
	return nil
}

// tableChange is a validated change of one table.
type tableChange struct {
	tables *Tables
	id     TableID
	codec.CellsChange
}

// Write implements sequencer.Writer.
func (t *tableChange) Write(batch kv.Batch, stamp clock.Stamp) {
	keys := t.tables.core.keys
	space, cleared := t.id.cellSpace(keys), false
	for _, r := range t.Ranges {
		batch.DeleteRange(cellBounds(nil, nil, space, r.From, r.To))
		cleared = cleared || len(r.From) == 0 && r.To == nil
	}
	t.Each(space, func(key, value []byte) {
		if value == nil {
			batch.Delete(key)
		} else {
			batch.Set(key, value)
		}
	})
	if cleared && t.Count == 0 {
		batch.Delete(t.id.recordKey(keys))
	} else {
		batch.Set(t.id.recordKey(keys), codec.AppendUvarint(nil, uint64(t.Bytes)))
	}
	if t.id.isReplicated() && !stamp.IsZero() {
		t.tables.queueForStripping(batch, stamp)
	}
}

// queueForStripping queues a log entry, so that its cells are removed from the log once every member has it. Such an entry also
// proves that every member has feature.Cells.
func (ts *Tables) queueForStripping(batch kv.Batch, stamp clock.Stamp) {
	key := codec.AppendStamp(ts.core.keys.Space(nil, layout.Stripping), stamp)
	batch.Set(key, nil)
	if ts.unstripped == nil || bytes.Compare(key, ts.unstripped) < 0 { // unstripped is a lower bound of the queue's keys
		ts.unstripped = key
	}
	ts.replicates.Store(true)
	ts.storeLevel()
}

// storeLevel records in the open group commit that every member has feature.Cells.
func (ts *Tables) storeLevel() {
	if !ts.levelStored {
		ts.core.seq.Set(ts.core.keys.State(layout.StateCells), nil)
		ts.levelStored = true
	}
}

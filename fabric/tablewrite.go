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

// A stream consumer that counts clicks per user must commit its counts together with its read position, or a crash would miscount. It
// keeps them in a state table: an ordered key-value map, whose pairs are called cells. This file adds such writes to a commit.
//
// A local table is written only to this location's store. A replicated table belongs to a consumer group (a subscription) whose
// partitions can move between locations, so its changes also go into the commit's replication log entry. Once every replica has that
// entry, the cells are stripped from it to save space.

// CellsWrite changes one state table as part of a Transaction. For a replicated table, the transaction must also store the position of a
// partition of its subscription (PartitionWrite).
//
// A table is deleted with its owner, such as a subscription or a collection. If the owner is gone, even a write without changes fails,
// because the writer may have read a deleted table. Only a bare Drop still succeeds.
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
		head.Ranges = []codec.CellRange{{}} // an unbounded range deletes all cells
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

// prepare validates the cell writes of t, including those attached to its consumer positions, and adds them to the pending commit p: to
// p.Writers for the store, and, if they replicate, to p.Body for the log entry.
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
		// Some tables hold copies of delayed or failed messages. A geo-partition (region) can erase a person's data, which such a copy
		// must not bring back.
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
		if !w.Table.isReplicated() {
			p.localCellBytes += len(data)
			p.Writers = append(p.Writers, &tableChange{ts, w.Table, change})
			continue
		}
		if err := ts.checkReplicated(t, w.Table); err != nil {
			return err
		}
		p.Body, p.Strippable = codec.AppendChange(p.Body, codec.Change{Kind: codec.Cells, Data: data}), true
		p.Writers = append(p.Writers, &tableChange{ts, w.Table, change})
		p.ShortLived += len(data) // bytes that will be stripped do not count toward the log's size
	}
	return nil
}

func (ts *Tables) checkOwner(p *Prepared, w *CellsWrite) *Error {
	if w.Table.scope == 0 { // the zero TableID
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

// checkReplicated refuses a write that lacks a PartitionWrite of its subscription. The
// PartitionWrite fences off former owners of the partition, which error messages call a slice.
func (ts *Tables) checkReplicated(t *Transaction, id TableID) *Error {
	prefix := PartitionKey(id.owner.id, "")
	fences := func(w PositionWrite) bool { return w.Partition != nil && strings.HasPrefix(w.Partition.Key, prefix) }
	if !slices.ContainsFunc(t.Positions, fences) {
		return failure(BadArgument, "a replicated state table is written only with the position of a slice of its subscription")
	}
	return nil
}

// dropIfStored adds the deletion of a local table to p. It checks first that the table exists, since each range deletion slows down
// reads for a while.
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
	prefix, cleared := t.id.cellSpace(keys), false
	for _, r := range t.Ranges {
		batch.DeleteRange(cellBounds(nil, nil, prefix, r.From, r.To))
		cleared = cleared || len(r.From) == 0 && r.To == nil
	}
	t.Each(prefix, func(key, value []byte) {
		if value == nil {
			batch.Delete(key)
		} else {
			batch.Set(key, value)
		}
	})
	// Update the catalog record, which lists the table and holds its size.
	if cleared && t.Count == 0 {
		batch.Delete(t.id.recordKey(keys))
	} else {
		batch.Set(t.id.recordKey(keys), codec.AppendUvarint(nil, uint64(t.Bytes)))
	}
	if t.id.isReplicated() && !stamp.IsZero() {
		t.tables.queueForStripping(batch, stamp)
	}
}

// queueForStripping queues the log entry with the given timestamp, so that its cells are removed once every replica has it. Such an
// entry also proves that all replicas run a version that supports replicated tables.
func (ts *Tables) queueForStripping(batch kv.Batch, stamp clock.Stamp) {
	key := codec.AppendStamp(ts.core.keys.Space(nil, layout.Stripping), stamp)
	batch.Set(key, nil)
	if ts.stripCursor == nil || bytes.Compare(key, ts.stripCursor) < 0 {
		ts.stripCursor = key
	}
}

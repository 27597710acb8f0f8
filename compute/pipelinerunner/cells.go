package pipelinerunner

import (
	"errors"

	"github.com/selvedge-db/selvedge/compute/pipeline/flow"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// A pipeline (a streaming SQL job) must keep its windows and aggregates across restarts. It usually reads its input through a subscription
// whose partitions can move between locations. A Processor runs one partition, and commits a checkpoint, called its record, with its output.
// A version 1 record has the whole state inline. A version 2 record names a key-value table, so that a commit writes only the changed
// entries (cells). Only earlier releases write version 1.

// StateTables is what a Processor needs of fabric.Tables. The simulator wraps it to vary the cache.
type StateTables interface {
	MaxBytes() int64
	Cache() *state.Cache
	Open(v *fabric.View, id fabric.TableID) (*state.Table, error)
	Reader(v *fabric.View, id fabric.TableID) state.Reader
}

// stateTable is the table of one partition.
type stateTable struct {
	tableInfo
	id    fabric.TableID
	table *state.Table
	// stale is true while the store has leftover cells under id that no record refers to. Reads ignore them, and the next commit drops them.
	stale bool
}

// open loads the state of the stored record, and discards uncommitted changes. It converts a version 1 record.
func (p *Processor) open(v *fabric.View) (err error) {
	err = p.openTableState(v)
	if err == nil && p.inherits { // this location stored the state under its previous replica id
		p.run.Inherit(p.part.Origin)
		p.needsCheckpoint = true
	}
	return err
}

// openTableState implements open. It starts with an empty state if the table is unreplicated
// and was written under another replica id. That includes an earlier id of this location, whose tables may reflect commits that the fabric
// has discarded. It also starts empty if the state fits neither the pipeline's current program nor a known earlier version.
func (p *Processor) openTableState(v *fabric.View) (err error) {
	info, header, isNewTable := p.stored.table, p.stored.flow, !p.stored.hasTable()
	lost := p.cursor != nil && info.localAt != 0 && info.localAt != p.cursor.Self // localAt is the only location that has an unreplicated table
	if isNewTable {
		info.name = p.part.Name
	}
	if lost || isNewTable && p.program.hasFixedPartitions() { // the pipeline keeps its state unreplicated
		info.localAt = p.cursor.Self
	}
	if lost {
		p.program.log.Warn("the windows and aggregates of a pipeline are reset: their state was local to a location that is gone", "pipeline", p.program.def.Name)
		info.lost, header = true, nil
	}
	if err := p.openTable(v, info, isNewTable || lost); err != nil {
		return err
	}
	if p.run, p.needsCheckpoint, err = p.program.resume(v, p.cells.table, header); errors.Is(err, flow.ErrState) {
		if err = p.openTable(v, info, true); err == nil {
			p.run, err = p.program.plan.Open(p.cells.table, nil)
		}
	}
	if err != nil {
		return err
	}
	if lost {
		p.run.Counts = flow.CountsIn(p.stored.flow) // the counters survive, because the record holds them
	}
	p.run.MaxBytes, p.needsCheckpoint = p.tables.MaxBytes(), p.needsCheckpoint || lost || isNewTable && len(header) > 0
	return nil
}

// openTable opens the table of the partition, with none of its cells in the cache. If empty is set, stored cells are ignored,
// and the next commit drops them.
func (p *Processor) openTable(v *fabric.View, info tableInfo, empty bool) (err error) {
	c := stateTable{tableInfo: info}
	switch {
	case p.cursor == nil:
		c.id = localTable(p.program.def.id)
	case info.localAt != 0:
		c.id = fabric.LocalSubscriptionTable(p.cursor.Declaration, p.cursor.SubscriptionID, info.storedName())
	default:
		c.id = fabric.SubscriptionTable(p.cursor.Declaration, p.cursor.SubscriptionID, info.name)
	}
	if c.table, err = p.tables.Open(v, c.id); err != nil {
		return err
	}
	if c.stale = empty && c.table.Bytes() > 0; c.stale {
		c.table = state.NewTable(p.tables.Cache(), 0)
	}
	p.cells = c
	p.cells.begin(p.tables, v)
	return nil
}

// begin points the table's reads at the snapshot v, which must include the table's last commit.
func (c *stateTable) begin(tables StateTables, v *fabric.View) {
	if c.stale {
		c.table.Begin(&state.Memory{})
	} else {
		c.table.Begin(tables.Reader(v, c.id))
	}
}

// size returns the bytes of the table, including uncommitted changes.
func (c *stateTable) size() int64 { return c.table.Bytes() }

func (c *stateTable) dirty() bool { return c.table.DirtyBytes() > 0 }

// checkpoint returns the table writes for a step (one transaction) to commit. A step that has only read cells also gets a
// write, which fails if the table was dropped during the step.
func (c *stateTable) checkpoint() (next tableInfo, writes []fabric.CellsWrite) {
	next = c.tableInfo
	if next.bytes, next.steps = c.table.Bytes(), c.steps+1; next.bytes > 0 || c.dirty() || c.stale {
		writes = []fabric.CellsWrite{{Table: c.id, Changes: c.table.Changes(), Drop: c.stale}}
	}
	return next, writes
}

// featureMarkerWrite returns a no-op write of replicated cells, to commit with the first version 2 record of a partition. Such a write lets a
// location of 0.4.0 write tables before it has heard from all others. A partition without replicated state would otherwise never make one.
func (c *Cursor) featureMarkerWrite() fabric.CellsWrite {
	return fabric.CellsWrite{Table: fabric.SubscriptionTable(c.Declaration, c.SubscriptionID, ""), Drop: true}
}

func (c *stateTable) markCommitted(next tableInfo) {
	c.table.Committed()
	c.tableInfo, c.stale = next, false
}

package circuitrunner

import (
	"context"

	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/fabric/state"
)

// Table is the key-value store for the state of an incremental query (a circuit); its entries are called cells. It opens a read
// view (fabric.View) when it has to read, and keeps it until Release or Commit.
type Table struct {
	*state.Table
	stored *storedCells
}

// OpenTable opens a local table for its only writer.
func OpenTable(f *fabric.Fabric, id fabric.TableID) (*Table, error) {
	stored := &storedCells{fabric: f, core: f.Core(), id: id}
	view, tables := f.View(), stored.core.Streams().Tables()
	defer func() { _ = view.Close() }() // it was only read
	size, err := tables.Bytes(view, id)
	if err != nil {
		return nil, err
	}
	t := &Table{state.NewTable(tables.Cache(), size), stored}
	t.Begin(stored)
	return t, nil
}

// DropTable deletes the cells of a table, which may then be opened again.
func DropTable(ctx context.Context, f *fabric.Fabric, id fabric.TableID) error {
	_, err := f.Commit(ctx, fabric.Transaction{Cells: []fabric.CellsWrite{{Table: id, Drop: true}}})
	return err
}

// Core returns the fabric's state machine at the time when the table was opened. Installing a snapshot (a full state transfer from
// another location) replaces it.
func (t *Table) Core() *fabric.Core { return t.stored.core }

// Err returns an error that invalidates earlier reads of the table, or nil. It is ErrRebuild if the fabric has installed a snapshot.
func (t *Table) Err() error {
	if t.stored.core != t.stored.fabric.Core() {
		return ErrRebuild
	}
	return t.Table.Err()
}

// Commit commits the dirty cells with writes to the rows of a materialized query. If the fabric refuses one of those, the caller
// may try again without it.
func (t *Table) Commit(ctx context.Context, writes []fabric.Write) error {
	if t.Release(); t.Err() != nil {
		return t.Err()
	}
	cells := []fabric.CellsWrite{{Table: t.stored.id, Changes: t.Changes()}}
	_, err := t.stored.fabric.Commit(ctx, fabric.Transaction{Writes: writes, Cells: cells, Derived: true})
	if err == nil {
		t.Committed()
	}
	return err
}

// Release closes the view and hands the clean cells to the cache. Dirty cells stay in memory.
func (t *Table) Release() {
	if t.stored.view != nil {
		_ = t.stored.view.Close() // it was only read
		t.stored.view = nil
	}
	t.Begin(t.stored)
}

// storedCells is the state.Reader of a Table.
type storedCells struct {
	fabric *fabric.Fabric
	core   *fabric.Core // the fabric gets a new Core when it installs a snapshot
	id     fabric.TableID
	view   *fabric.View // nil while none is open
	reader state.Reader
}

func (s *storedCells) open() state.Reader {
	if s.view == nil {
		s.view = s.fabric.View()
		s.reader = s.fabric.Streams().Tables().Reader(s.view, s.id)
	}
	return s.reader
}

func (s *storedCells) Get(key []byte) ([]byte, bool, error) { return s.open().Get(key) }

func (s *storedCells) Scan(from, to []byte, reverse bool, visit func(key, value []byte) bool) error {
	return s.open().Scan(from, to, reverse, visit)
}
